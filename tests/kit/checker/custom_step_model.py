"""Reference model and state machine of an order's custom steps."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace

from tests.kit.checker.evidence import Event, Row, parse_timestamp

WAITING_STATES = ("waiting", "refused", "timed_out")
"""The states in which a run needs no job, because a person or another system acts next."""
_UNFINISHED = ("new", "running", *WAITING_STATES)


@dataclass(slots=True)
class StepRun:
    """The current run of one step, for the order or for one parcel.

    Attributes:
        state: new, running, waiting, refused, timed_out, done, skipped, undoing or cancelled.
        started: The data of the `CustomStepStarted` event.
        calling: The call has no recorded result yet.
        early: The step was reported as done before it started.
        cause: Why the run was withdrawn.
        undo_skipped: An operator skipped the undo, and the worker has not yet confirmed that no call is in progress.
    """

    number: int = 1
    state: str = "new"
    started: Row | None = None
    calling: bool = False
    early: bool = False
    cause: str = ""
    undo_skipped: bool = False


@dataclass(slots=True)
class StepModel:
    """The planned steps by name, and their runs by name and parcel."""

    planned: dict[str, Row] = field(default_factory=dict)
    runs: dict[tuple[str, int], StepRun] = field(default_factory=dict)

    def run(self, name: str, parcel: int) -> StepRun:
        """Return the run. A signal that arrived before the order had parcels applies to each parcel."""
        return self.runs.get((name, parcel)) or replace(self.runs.get((name, 0), StepRun()))

    def apply(self, event: Event) -> None:
        """Apply any event of the order."""
        data = event.data
        if event.type == "CustomStepsPlanned":
            self.planned |= {step["name"]: step for step in data["steps"]}
        elif event.type.startswith("CustomStep"):
            self.runs[data["name"], data["parcel"]] = _next_run(self.run(data["name"], data["parcel"]), event)


def fold_steps(events: Iterable[Event]) -> StepModel:
    """Replay the events of an order and return the state of its custom steps."""
    model = StepModel()
    for event in events:
        model.apply(event)
    return model


def step_violations(events: Iterable[Event]) -> Iterator[str]:
    """Yield every custom step event of a process stream that is illegal in the state of its run."""
    model, was_restored = StepModel(), False
    for event in events:
        was_restored |= event.type == "RecoveryChecked"
        if event.type == "CustomStepsPlanned":
            names = [*model.planned, *(step["name"] for step in event.data["steps"])]
            yield from (f"the step {name} was planned twice" for name in set(names) if names.count(name) > 1)
        elif event.type.startswith("CustomStep"):
            name, parcel = event.data["name"], event.data["parcel"]
            run = model.run(name, parcel)
            if not _is_legal(event, run, model.planned.get(name), was_restored=was_restored):
                yield f"{event.type} (version {event.version}) is illegal for the step {name}/{parcel}, which is {run}"
        model.apply(event)


def _is_legal(event: Event, run: StepRun, step: Row | None, *, was_restored: bool) -> bool:  # noqa: PLR0911 - one case per event
    data = event.data
    if event.type == "CustomStepSignaled":
        return run.state in _UNFINISHED or (run.state, data["outcome"]) == ("undoing", "skipped")
    if step is None or (step["before"] == "dispatch") != bool(data["parcel"]):
        return False
    match event.type:
        case "CustomStepStarted":
            subject = event.subject + (f"+{data['parcel']}" if data["parcel"] else "")
            expected = (f"{subject}:step:{step['name']}:{run.number}", step.get("has_run", False), "timeout_s" in step)
            return run.state == "new" and (data["key"], data["calls"], "deadline" in data) == expected
        case "CustomStepReturned" if run.undo_skipped:
            return (run.state, data["outcome"]) == ("undoing", "unknown")
        case "CustomStepReturned":
            return run.calling and (data["outcome"] != "unknown" or run.state not in ("running", "timed_out"))
        case "CustomStepTimedOut":
            deadline = (run.started or {}).get("deadline")
            is_due = deadline is not None and parse_timestamp(deadline) <= parse_timestamp(data["at"])
            action = step.get("on_timeout", "hold")
            actions = (action, "hold") if action == "cancel" or was_restored else (action,)
            return run.state in ("running", "waiting") and is_due and data["action"] in actions
        case "CustomStepWithdrawn":
            is_active = run.started is not None and run.state not in ("undoing", "cancelled")
            is_repeat = run.state in ("done", "skipped") and "by" in data and "note" in data
            applies = (is_repeat or run.state in ("refused", "timed_out")) if data["cause"] == "retried" else is_active
            return applies and data["needs_undo"] == (is_active and step.get("has_undo", False))
        case _:
            return event.type == "CustomStepUndone" and run.state == "undoing"


def _next_run(run: StepRun, event: Event) -> StepRun:  # noqa: PLR0911 - one case per transition
    data, accepted = event.data, "done" if run.early else "waiting"
    match event.type.removeprefix("CustomStep"), data.get("outcome"):
        case "Started", _:
            return replace(run, state="running" if data["calls"] else accepted, started=data, calling=data["calls"])
        case "Returned", "done" | "refused" if run.state in ("running", "timed_out"):
            return replace(run, state=data["outcome"], calling=False)
        case "Returned", "pending" if run.state == "running" or (run.state == "timed_out" and run.early):
            return replace(run, state=accepted, calling=False)
        case "Returned", _ if not run.undo_skipped:
            return replace(run, calling=False)
        case "TimedOut", _:
            return replace(run, state="skipped" if data["action"] == "continue" else "timed_out")
        case "Withdrawn", _ if data["needs_undo"]:
            return replace(run, state="undoing", calling=False, cause=data["cause"])
        case "Signaled", "done" if run.started is None:
            return replace(run, state="new", early=True)
        case "Signaled", _ if run.state != "undoing":
            return replace(run, state=data["outcome"])
        case "Signaled", _ if data.get("awaits_undo"):
            return replace(run, undo_skipped=True)
        case _ if data.get("cause", run.cause) == "cancelled":
            return replace(run, state="cancelled", calling=False)
        case _:
            return StepRun(number=run.number + 1)
