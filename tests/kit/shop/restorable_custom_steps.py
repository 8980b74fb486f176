"""The in-memory pipeline of `tests.kit.shop.restorable`, which has backups and the fake Stripe, with custom steps."""

from collections import defaultdict
from dataclasses import replace

from msgspec import structs

from orderwright import commands as c
from orderwright.application.custom_steps.queries import order_steps
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.kit.shop.custom_steps import StepShop
from tests.kit.shop.restorable import RestorableShop


class RestorableStepShop(RestorableShop, StepShop):
    """A shop with 30 cups and 10 pots."""

    def __init__(self, policy, **behavior):
        super().__init__(structs.replace(policy, has_custom_steps=True), **behavior)
        self.steps, self.calls, self.orders = {}, [], {}
        self.replies = defaultdict(list)
        self.use(replace(self.router, custom_steps=CustomStepCaller(self.steps)))
        self.receive("cup", 30)
        self.receive("pot", 10)

    def waiting(self, order_id="o1"):
        return [step.name for step in order_steps(self.view(order_id)) if step.status == "waiting"]

    def complete(self, name="erp", order_id="o1", **options):
        self.do(c.CompleteStep(order_id, name=name, **options))
