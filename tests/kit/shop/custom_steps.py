"""The in-memory pipeline of `tests.kit.shop.returns`, with custom steps whose calls are recorded."""

from collections import defaultdict
from dataclasses import replace
from datetime import timedelta

from orderwright import CustomStep, StepResult
from orderwright.application.custom_steps.queries import order_steps
from orderwright.domain.process import Policy, is_stuck
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.kit.shop.returns import WAREHOUSES, ReturnsShop


class StepShop(ReturnsShop):
    def __init__(self):
        super().__init__()
        self.policy = Policy(sender="person", has_custom_steps=True)
        self.handler = replace(self.handler, policy=self.policy)
        self.close()
        self.workers.clear()
        self.worker(lease=timedelta(days=9999), warehouses=tuple(Warehouse(id=name) for name in WAREHOUSES))
        self.steps, self.calls, self.orders = {}, [], {}
        self.replies = defaultdict(list)
        gateways = replace(self.world.services.gateways(), custom_steps=CustomStepCaller(self.steps))
        self.world._outside = DecryptingGateway(gateways, self.world.key_store)

    def add_step(self, name="erp", before="allocate", result=None, **options):
        """Add a step that returns or raises the entries of `replies["run"]`, and then returns `result`."""
        functions = {"run": self._function("run", result or StepResult.pending()), "undo": self._function("undo", None)}
        self.steps[name] = CustomStep(name, before=before, **functions | options)

    def advance(self, **duration):
        self.store.clock.advance(timedelta(**duration))
        self.work()

    def statuses(self, order_id="o1"):
        view = self.view(order_id)
        assert not is_stuck(view, self.policy)
        return [step.status for step in order_steps(view)]

    def dead_letters(self):
        return [job.last_error for job in self.store.runs() if job.state == "dead"]

    def _function(self, action, default):
        def call(order, key):
            self.calls.append(f"{action} {key}")
            self.orders[action] = order
            reply = self.replies[action].pop(0) if self.replies[action] else default
            if isinstance(reply, BaseException):
                raise reply
            return reply() if callable(reply) else reply

        return call
