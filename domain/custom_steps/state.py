"""The state of an order's custom steps, rebuilt from their events.

A *call* runs the step's code. A *signal* is the outcome that a person or another system reports.

| Status | Meaning |
|---|---|
| `planned` | The run has not started |
| `running` | The call has started, and has no result yet |
| `waiting` | The run waits for a signal, because the step has no code or its call returned `pending` |
| `done` | The call or a signal reported success |
| `skipped` | An operator skipped the step, or its deadline passed and `on_timeout` is `continue` |
| `refused` | The call or a signal refused the order |
| `timed_out` | The deadline passed, and `on_timeout` is `hold` or `cancel`. A late result of the call still counts |
| `undoing` | A cancellation, a change of the order or a retry withdrew the run, and its `undo` has not finished |
| `cancelled` | A cancellation withdrew the run, and no `undo` remains. After a change or a retry, a new run is `planned` |
"""

from collections.abc import Mapping
from typing import Literal, assert_never

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.custom_steps import events
from orderwright.domain.personal import Note

Status = Literal["planned", "running", "waiting", "done", "skipped", "refused", "timed_out", "undoing", "cancelled"]


class Run(Struct, frozen=True, kw_only=True):
    """The current run of one step, for the order or for one parcel."""

    number: int = 1
    """The run's number, counted from 1. Each run has its own idempotency key."""
    status: Status = "planned"
    started: events.CustomStepStarted | None = None
    calling: bool = False
    """Whether the call has started and its result is not recorded. A signal can end the run before that."""
    signaled_early: bool = False
    """Whether the run was reported as done before it started, so that it makes its call but does not wait."""
    repeats: bool = False
    """Whether another run follows the undo."""
    must_rerun: bool = False
    """Whether an operator had a finished run undone, so the next one starts even if its parcel leaves meanwhile."""
    undo_skipped: bool = False
    """Whether the undo was skipped. It is not called again, but a call may still be in progress."""
    reason: str = ""
    """Why the call refused the order."""
    refusal: Note = ""
    """Why a signal refused the order. The text is encrypted."""
    data: Note = ""
    """The JSON that the call returned or that a signal reported."""
    inputs: Mapping[str, Note] = field(default_factory=dict)
    """The data that the steps at earlier points had when the run started, by step name."""


class CustomSteps(Struct, frozen=True, kw_only=True):
    """The planned steps, and their runs by (name, parcel). Signals can create a run before its step is planned."""

    planned: tuple[events.PlannedStep, ...] = ()
    runs: Mapping[tuple[str, int], Run] = field(default_factory=dict)

    def run(self, name: str, parcel: int) -> Run:
        """Return the run. A signal that arrived before the order had parcels applies to the first run of each."""
        return self.runs.get((name, parcel)) or self.runs.get((name, 0)) or Run()


def evolve(steps: CustomSteps, event: events.CustomStepEvent) -> CustomSteps:
    if isinstance(event, events.CustomStepsPlanned):
        return replace(steps, planned=steps.planned + event.steps)
    run = _evolve_run(steps.run(event.name, event.parcel), event)
    if isinstance(event, events.CustomStepStarted):
        run = replace(run, inputs=_earlier_data(steps, event))
    return replace(steps, runs={**steps.runs, (event.name, event.parcel): run})


def _earlier_data(steps: CustomSteps, started: events.CustomStepStarted) -> dict[str, Note]:
    """Return the data of the steps at earlier points, by name."""
    points = {step.name: events.POINTS.index(step.before) for step in steps.planned}
    own_point = points.get(started.name, 0)
    data_by_name = {}
    for step in steps.planned:
        # A step before `dispatch` has data for each parcel, so a step of the whole order does not get it.
        if points[step.name] >= own_point or step.before == "dispatch":
            continue
        if data := steps.run(step.name, 0).data:
            data_by_name[step.name] = data
    return data_by_name


def _evolve_run(run: Run, event: events.RunEvent) -> Run:  # noqa: PLR0911 - one case per event
    match event:
        case events.CustomStepStarted():
            run = replace(run, started=event, calling=event.calls)
            if event.calls:
                return replace(run, status="running")
            return replace(run, status="done" if run.signaled_early else "waiting")
        case events.CustomStepReturned():
            return _after_undo(run) if run.undo_skipped else _apply_result(run, event)
        case events.CustomStepSignaled():
            return _apply_signal(run, event)
        case events.CustomStepTimedOut():
            return replace(run, status="skipped" if event.action == "continue" else "timed_out")
        case events.CustomStepWithdrawn():
            if event.cause == "retried" and event.needs_undo and run.status in {"done", "skipped"}:
                run = replace(run, must_rerun=True)
            run = replace(run, status="undoing", calling=False, repeats=event.cause != "cancelled")
            return run if event.needs_undo else _after_undo(run)
        case events.CustomStepUndone():
            return _after_undo(run)
        case _:
            assert_never(event)


def _apply_result(run: Run, event: events.CustomStepReturned) -> Run:
    """Apply the call's result, unless a signal has already ended the run."""
    run = replace(run, calling=False, data=run.data or event.note)
    if run.status not in {"running", "timed_out"} or event.outcome == "unknown":
        return run
    if event.outcome != "pending":
        return replace(run, status=event.outcome, reason=event.reason)
    if run.signaled_early:
        return replace(run, status="done")
    return replace(run, status="waiting") if run.status == "running" else run


def _apply_signal(run: Run, event: events.CustomStepSignaled) -> Run:
    if run.status == "undoing":  # only a skip is recorded
        return replace(run, undo_skipped=True) if event.awaits_undo else _after_undo(run)
    if event.outcome != "done":
        refusal = event.note if event.outcome == "refused" else ""
        return replace(run, status=event.outcome, reason="", refusal=refusal)
    if run.started is None:
        return replace(run, status="planned", signaled_early=True, data=event.note)
    return replace(run, status="done", data=event.note or run.data)


def _after_undo(run: Run) -> Run:
    """End a withdrawn run, and plan the next one if the step repeats."""
    if run.repeats:
        return Run(number=run.number + 1, must_rerun=run.must_rerun)
    return replace(run, status="cancelled", undo_skipped=False)
