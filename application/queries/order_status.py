"""Why is this order not moving? One sentence: what stops it, or what comes next, and who has it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Protocol

from orderwright.application.breakers.model import State
from orderwright.application.queries.labels import SERVICES, STEPS, format_duration, spaced
from orderwright.domain.process.runs import RunRow, Step
from orderwright.domain.process.steps.definitions import DEPENDENCY

if TYPE_CHECKING:
    from orderwright.application.breakers.control import BreakerView

PATIENCE = timedelta(minutes=1)
"""Work that is due is begun within moments where workers run and are not behind."""


class Standing(Protocol):
    """What of an order's summary decides."""

    outcome: str | None
    holds: list[str]
    stage: str
    units_backordered: int
    parcel_details: list[dict[str, Any]]


@dataclass(frozen=True, slots=True)
class BlockingReason:
    """`tone`: stuck (a person has to do something), waits, moves, or ended. `more` is what was said about the last attempt.

    `at`: the time with which the words end, as the reader's clock has it.
    """

    tone: str
    words: str
    more: str = ""
    at: datetime | None = None


def why(  # noqa: PLR0913 - each can be left out
    order: Standing,
    runs: Sequence[RunRow],
    breakers: Mapping[str, "BreakerView"],
    *,
    now: datetime,
    holder: str = "",
    stalled: str = "",
    unpaid: bool = False,
) -> BlockingReason:
    """The first that is true, beginning with what a person has to do. `unpaid`: something was sent, and no money will come for it by itself."""
    return (
        _stuck(order, runs, stalled, unpaid=unpaid)
        or _under_way(runs, holder)
        or _behind_a_breaker(runs, breakers, now)
        or _due(runs, now)
        or _waits(order, runs, now)
    )


def _stuck(order: Standing, runs: Sequence[RunRow], stalled: str, *, unpaid: bool) -> BlockingReason | None:
    if dead := next((run for run in runs if run.state == "dead"), None):
        words = f"It stands still: to {STEPS[dead.key.step]} has failed {_times(dead.attempts)}, and a person has to decide."
        return BlockingReason("stuck", words, dead.last_error or "")
    if unpaid:
        return BlockingReason("stuck", "Something was sent and is not paid: somebody has to decide about the money.")
    if order.outcome is None and order.holds:
        return BlockingReason(
            "stuck", f"It is held ({', '.join(map(spaced, order.holds)).lower()}) until somebody releases it."
        )
    return BlockingReason("stuck", "It waits for its plan, and no order gets one.", stalled) if stalled else None


def _under_way(runs: Sequence[RunRow], holder: str) -> BlockingReason | None:
    for run in runs:
        if run.state == "running":
            who = holder or "a worker"
            return BlockingReason(
                "moves", f"It moves: {who} is about to {_step(run)}, attempt {run.attempts}.", _last(run)
            )
    return None


def _behind_a_breaker(
    runs: Sequence[RunRow], breakers: Mapping[str, "BreakerView"], now: datetime
) -> BlockingReason | None:
    """Workers may have parked it there, or leave it where it is until the service is well."""
    for run in runs:
        service = DEPENDENCY.get(run.key.step, "") if run.due_at <= now else ""
        breaker = breakers.get(run.parked_on or service)
        if breaker is not None and breaker.state is not State.CLOSED:
            service = SERVICES.get(breaker.dependency, breaker.dependency)
            words = f"It waits to {_step(run)}: {service} is left alone (its breaker is {spaced(breaker.state)}), and {_runs(breaker.waiting)} for it."
            return BlockingReason("waits", words, breaker.why)
    return None


def _due(runs: Sequence[RunRow], now: datetime) -> BlockingReason | None:
    due = [run for run in runs if run.due_at <= now]
    if not due:
        return None
    run = min(due, key=lambda run: run.due_at)
    waited = now - run.due_at
    if waited > PATIENCE:
        words = f"It has waited for {format_duration(waited.total_seconds())} to {_step(run)}, and no worker has taken it on.{_tried(run)}"
        return BlockingReason("waits", words, _last(run))
    return BlockingReason(
        "moves", f"It is about to {_step(run)}: the next free worker does it.{_tried(run)}", _last(run)
    )


def _waits(order: Standing, runs: Sequence[RunRow], now: datetime) -> BlockingReason:
    picking = [parcel["number"] for parcel in order.parcel_details if parcel["state"] == "picking"]
    if order.outcome is None and picking:
        return BlockingReason("waits", f"The warehouse has to send parcel {', '.join(map(str, picking))}.")
    later = sorted((run for run in runs if run.due_at > now), key=lambda run: (run.key.step is Step.EXPIRE, run.due_at))
    if order.outcome is None and order.stage == "backordered":
        missing = order.units_backordered
        return BlockingReason(
            "waits", f"It waits for {missing} {'unit that is' if missing == 1 else 'units that are'} not in stock."
        )
    if later:
        run = later[0]
        return BlockingReason("waits", f"It will {_step(run)}.{_tried(run)} Not before", _last(run), run.due_at)
    if order.outcome is not None:
        return BlockingReason("ended", f"It has ended ({spaced(order.outcome)}): nothing will happen to it any more.")
    return BlockingReason("stuck", "Nothing would move it: whoever has a shell runs orderwright work audit.")


def _step(run: RunRow) -> str:
    return STEPS[run.key.step]


def _tried(run: RunRow) -> str:
    return f" It was tried {_times(run.attempts)}." if run.attempts else ""


def _last(run: RunRow) -> str:
    return run.last_error or ""


def _runs(count: int) -> str:
    return "1 run waits" if count == 1 else f"{count} runs wait"


def _times(count: int) -> str:
    return "once" if count == 1 else f"{count} times"
