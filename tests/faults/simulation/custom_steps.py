"""The shop's side of its custom steps: the functions that workers call, and the people and systems that report."""

from dataclasses import replace
from datetime import timedelta
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from orderwright import CustomStep, StepOrder, StepResult
from orderwright.application.back_office.custom_steps.commands import CompleteStep, RetryStep, SkipStep
from orderwright.application.back_office.orders.commands import ChangeAddress
from orderwright.application.pipeline.commands.command import Command
from orderwright.domain.custom_steps.events import PlannedStep
from orderwright.domain.values import Address
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from tests.faults.simulation.step_checks import StepChecker
from tests.faults.simulation.users import COUNTRIES

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

OUTCOMES = ("done", "done", "pending", "pending", "pending", "refused")


class CustomSteps:
    """Implements the scenario's steps. `unavailable` makes every call fail."""

    def __init__(self, world: "World", rng: Random) -> None:
        self._world = world
        self._rng = rng
        self.unavailable = False
        self.checker = StepChecker(world)
        self.caller = CustomStepCaller({step.name: self._define(step) for step in world.scenario.custom_steps})

    # --- people and other systems ---

    def act(self, order_id: str) -> None:
        """Complete, refuse, skip or retry a random step, whatever its state. It may not even be planned yet."""
        rng, name = self._rng, self._rng.choice(self._world.scenario.custom_steps).name
        parcel = rng.choice([None, None, None, 1, 2])
        commands = [
            CompleteStep(order_id, name=name, parcel=parcel),
            CompleteStep(order_id, name=name, parcel=parcel, data={"number": rng.randrange(2)}),
            CompleteStep(order_id, name=name, parcel=parcel, refused="not approved"),
            SkipStep(order_id, name=name, parcel=parcel, note="not needed"),
            RetryStep(order_id, name=name, parcel=parcel),
        ]
        self._execute(rng.choices(commands, weights=[3, 2, 1, 1, 2])[0])

    def change_address(self, order_id: str) -> None:
        street, country = f"Street {self._rng.randrange(100)}", self._rng.choice(COUNTRIES)
        self._execute(ChangeAddress(order_id, address=Address(name="Ada", street=street, city="Oslo", country=country)))

    def process_pending(self) -> None:
        """End the waits, and handle the steps that were refused or timed out."""
        kinds = [CompleteStep, partial(SkipStep, note="done by hand"), RetryStep]
        for order_id, name, parcel, state in list(self.checker.waits()):
            kind = CompleteStep if state == "waiting" else self._rng.choice(kinds)
            self._execute(kind(order_id, name=name, parcel=parcel or None))

    def _execute(self, command: Command) -> None:
        self._world.users.execute(f"sends {command}", command)

    # --- the steps' functions ---

    def _define(self, step: PlannedStep) -> CustomStep:
        return CustomStep(
            step.name,
            before=step.before,
            run=partial(self._call, step.name, "run") if step.has_run else None,
            undo=partial(self._call, step.name, "undo") if step.has_undo else None,
            when=lambda order: self._world.services.is_sampled(0.8, step.name, order.order_id, order.country),
            timeout=timedelta(seconds=step.timeout_s) if step.timeout_s else None,
            on_timeout=step.on_timeout,
            on_refused=step.on_refused,
            remind=partial(self._remind, step.name) if step.remind_after_s else None,
            remind_after=[timedelta(seconds=delay) for delay in step.remind_after_s],
            personal_data=step.personal_data,
        )

    def _call(self, name: str, action: str, order: StepOrder, key: str) -> object:
        """Answer a call. The result depends only on the key, as that of an idempotent service does."""
        world, services = self._world, self._world.services
        world.trace.note(action, key)
        with self.checker.calling(name, action, order, key):
            if self._fails("service error", key) or (self.unavailable and world.faults_enabled):
                raise ConnectionError
            if world.faults_enabled and services.is_sampled(world.scenario.persistent_error_share, action, key):
                raise ConnectionError
            outcome = OUTCOMES[int(services.number("outcome", key) * len(OUTCOMES))]
            if (action, outcome) == ("run", "pending"):
                self._answer_later(CompleteStep(order.order_id, name=name, step_key=key))
            if self._fails("response late", key):
                world.scheduler.run_others(self._rng.choice([0.1, 2.0, 15.0]))
            if self._fails("response lost", key):
                raise TimeoutError
        if world.faults_enabled and services.is_sampled(world.scenario.poison, action, key):
            return StepResult.refused("too late") if action == "undo" else None
        results = {"done": StepResult.done({"key": key}), "pending": StepResult.pending()}
        return results.get(outcome, StepResult.refused("unknown customer")) if action == "run" else None

    def _remind(self, name: str, order: StepOrder, key: str) -> None:
        self._world.trace.note("remind", key)
        with self._world.oracle.reporting_errors():
            self.checker.check_reminder(name, order, key)
        if self._fails("service error", key):
            raise ConnectionError

    def _fails(self, kind: str, key: str) -> bool:
        """Inject a fault. Steps also fail in scenarios in which no other service does."""
        world = self._world
        if fails := world.should_inject(kind) or (world.faults_enabled and self._rng.random() < 0.1):
            world.trace.fault(kind, "step", key)
        return fails

    def _answer_later(self, report: CompleteStep) -> None:
        """Send the report never, once or twice, and sometimes before the worker has stored the call's result."""
        if self._rng.random() < 0.5:
            report = replace(report, data={"answer": report.step_key})
        for _ in range(self._rng.randrange(3)):
            delay_s = self._rng.choice([0.0, 0.05, 1.0, 10.0])
            self._world.scheduler.after(delay_s, "users", "", lambda: self._execute(report))
