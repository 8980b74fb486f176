"""Check the calls and events of custom steps, with the independent checker's model and its invariants K43 and K44."""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from orderwright import StepOrder
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.infrastructure.serialization.codec import encode
from tests.kit.checker.custom_step_model import WAITING_STATES, StepModel, step_violations
from tests.kit.checker.custom_steps import cancelled_steps_are_undone, orders_wait_for_steps
from tests.kit.checker.evidence import Event, Evidence, Row

if TYPE_CHECKING:
    from tests.faults.simulation.processes import Worker
    from tests.faults.simulation.world import World


class StepChecker:
    """Reports violations to the oracle. `orders` holds the state of each order's steps."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self.orders: dict[str, StepModel] = defaultdict(StepModel)
        self._rows: list[Row] = []
        self._received: dict[str, StepOrder] = {}
        self._started: dict[str, datetime] = {}
        self._called: set[tuple[str, str]] = set()
        self._running: list[tuple[str, Worker, int, int]] = []

    def check_commit(self, events: Sequence[RecordedEvent]) -> None:
        """Check that each recorded result follows a call, and that the changed orders can still progress."""
        changed = {}
        for recorded in events:
            name, schema, data = encode(recorded.event)
            row = {
                "position": recorded.position,
                "stream": recorded.stream,
                "version": recorded.version,
                "meta": {},
                "recorded_at": "",
            }
            self._rows.append(row | {"type": name, "schema": schema, "data": json.loads(data)})
            if (event := Event(**self._rows[-1])).category != "stock":
                self._check_result(event)
                if event.type == "CustomStepStarted":
                    self._started[event.data["key"]] = recorded.event.at
                self.orders[event.order_id].apply(event)
                changed[event.order_id] = None
        with_jobs = {row.key.order_id for row in self._world.database.store._work.rows()}
        waiting = {order_id for order_id, *_ in self.waits()}
        for order_id in changed:
            order = self._world.oracle.orders[order_id]
            if not (order.closed or order.holds or order.unpaid or order_id in waiting | with_jobs):
                self._world.oracle.report(order_id, "is open without a job, a hold or a wait")

    def waits(self) -> Iterator[tuple[str, str, int, str]]:
        """Yield the order ID, name, parcel and state of each run that waits for a person or another system."""
        for order_id, steps in self.orders.items():
            order = self._world.oracle.orders[order_id]
            for name, step in () if order.closed else steps.planned.items():
                for parcel in range(1, len(order.parcels) + 1) if step["before"] == "dispatch" else [0]:
                    if (state := steps.run(name, parcel).state) in WAITING_STATES:
                        yield order_id, name, parcel, state

    def _check_result(self, event: Event) -> None:
        action = {"CustomStepReturned": "run", "CustomStepUndone": "undo"}.get(event.type)
        if action and event.data.get("outcome") != "unknown":
            started = self.orders[event.order_id].run(event.data["name"], event.data["parcel"]).started
            if started is None or (action, started["key"]) not in self._called:
                self._world.oracle.report(event.order_id, f"{event.type} without a call")

    @contextmanager
    def calling(self, name: str, action: str, order: StepOrder, key: str) -> Iterator[None]:
        """Check a call of `run` or `undo`, which lasts for the block."""
        worker = self._world.current_process()
        owner = worker.lease._current
        call = (key, worker, worker.incarnation, owner.id if owner else 0)
        with self._world.oracle.reporting_errors():
            for problem in self._call_problems(name, action, order, key, has_lease=self._holds_lease(*call[1:])):
                self._world.oracle.report(key, f"`{action}` {problem}")
        self._called.add((action, key))
        self._running.append(call)
        try:
            yield
        finally:
            self._running.remove(call)

    def check_reminder(self, name: str, order: StepOrder, key: str) -> None:
        """Check that a reminder belongs to a recorded start of the step, and is due."""
        start, _, number = key.rpartition(":remind:")
        delay_s = self.orders[order.order_id].planned[name]["remind_after_s"][int(number) - 1]
        if start not in self._started:
            self._world.oracle.report(key, "`remind` does not have the key of a recorded start")
        elif self._world.database.time() < self._started[start] + timedelta(seconds=delay_s):
            self._world.oracle.report(key, "`remind` is called early")

    def _call_problems(self, name: str, action: str, order: StepOrder, key: str, *, has_lease: bool) -> Iterator[str]:
        run = self.orders[order.order_id].run(name, order.parcel or 0)
        if run.started is None or run.started["key"] != key:
            # A worker that pauses after its last check of the lease can call late, as the manual says.
            is_late = key in self._started if action == "run" else (action, key) in self._called
            if has_lease or not is_late:
                yield "does not have the key of a recorded start"
        elif (action == "undo") != (run.state in ("undoing", "cancelled")):
            yield f"is called while the step is {run.state}"
        if action == "run" and ("undo", key) in self._called:
            yield "follows its undo"
        # A call ends with its process. One that outlasts the lease can overlap another, as the manual says.
        if any(other == key and self._holds_lease(*caller) for other, *caller in self._running):
            yield "overlaps another call"
        step = key.rpartition(":")[0]
        others = [(other, caller) for other, *caller in self._running if other != key and other.startswith(f"{step}:")]
        if any(self._holds_lease(*caller) for _, caller in others):
            yield "overlaps a call of the step's earlier run"
        order = replace(order, results={step: data for step, data in order.results.items() if step != name})
        if order != (first := self._received.setdefault(key, order)):
            yield f"gets {order} with {order.results}, but an earlier call got {first} with {first.results}"

    def _holds_lease(self, worker: "Worker", incarnation: int, lease_id: int) -> bool:
        """Ask the database, because a blocked worker with a slow clock can believe that its lease is still valid."""
        database, is_alive = self._world.database, worker.alive and worker.incarnation == incarnation
        return is_alive and database.store._leases.get(lease_id, database.time()) > database.time()

    def final_findings(self) -> Iterator[tuple[str, str]]:
        evidence = Evidence({"events": self._rows})
        for order_id, events in evidence.orders.items():
            yield from ((order_id, problem) for problem in step_violations(events))
        yield from orders_wait_for_steps(evidence)
        yield from cancelled_steps_are_undone(evidence)
