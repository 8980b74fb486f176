"""The part of `Shop` that adds custom steps and records their calls."""

from collections import defaultdict
from dataclasses import replace

from orderwright import CustomStep, StepResult
from orderwright import commands as c
from orderwright.application.back_office.custom_steps.queries import order_steps
from orderwright.domain.process import is_stuck
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller


class CustomSteps:
    """`calls` lists each call's action and key. `orders` holds the order of the last `run` and of the last `undo`."""

    def _connect_custom_steps(self):
        self.steps = {}
        self.calls = []
        self.orders = {}
        self.replies = defaultdict(list)
        self.use(replace(self.router, custom_steps=CustomStepCaller(self.steps)))

    def can_call_step(self, request):
        return self.router.custom_steps.can_call(request)

    def add_step(self, name="erp", before="allocate", result=None, **options):
        """Add a step that returns or raises the entries of `replies["run"]`, and then returns `result`."""
        functions = {"run": self._function("run", result or StepResult.pending()), "undo": self._function("undo", None)}
        self.steps[name] = CustomStep(name, before=before, **functions | options)

    def statuses(self, order_id="o1"):
        view = self.view(order_id)
        assert not is_stuck(view, self.policy)
        return [step.status for step in order_steps(view)]

    def waiting(self, order_id="o1"):
        return [step.name for step in order_steps(self.view(order_id)) if step.status == "waiting"]

    def complete(self, name="erp", order_id="o1", **options):
        self.do(c.CompleteStep(order_id, name=name, **options))

    def _function(self, action, default):
        def call(order, key):
            self.calls.append(f"{action} {key}")
            self.orders[action] = order
            reply = self.replies[action].pop(0) if self.replies[action] else default
            if isinstance(reply, BaseException):
                raise reply
            return reply() if callable(reply) else reply

        return call
