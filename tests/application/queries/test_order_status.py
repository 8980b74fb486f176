"""Why is this order not moving? What a person must do comes first, then who has it, then what it waits for."""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from orderwright.application.breakers.control import BreakerView
from orderwright.application.breakers.model import State
from orderwright.application.queries.order_status import why
from orderwright.domain.process.runs import RunKey, RunRow, Step

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
OPEN = BreakerView(
    dependency="carrier",
    state=State.OPEN,
    since=NOW,
    why="status 503",
    forced=False,
    forced_until=None,
    failure_rate=1.0,
    permits_out=0,
    waiting=7,
    next_probe=None,
    held_until=None,
    normal_rate=1.0,
    release_rate=None,
)


@dataclass
class Standing:
    outcome: str | None = None
    holds: list[str] = field(default_factory=list)
    stage: str = "planned"
    units_backordered: int = 0
    parcel_details: list[dict[str, Any]] = field(default_factory=list)


LABEL = RunRow(RunKey("o1", Step.LABEL, 1), "ready", 0, NOW, NOW, None, None, None)


def said(*runs: RunRow, order: Standing | None = None, breaker: BreakerView = OPEN) -> tuple[str, str]:
    found = why(order or Standing(), runs, {breaker.dependency: breaker}, now=NOW)
    return found.tone, found.words


def test_what_nobody_has_taken_on_waits_for_the_service_that_is_left_alone() -> None:
    waits = "It waits to buy a shipping label: the carrier is left alone (its breaker is open), and 7 runs wait for it."
    assert said(LABEL) == ("waits", waits)
    assert said(LABEL._replace(due_at=NOW + timedelta(hours=1), parked_on="carrier")) == ("waits", waits)
    well = replace(OPEN, state=State.CLOSED)
    assert said(LABEL, breaker=well) == ("moves", "It is about to buy a shipping label: the next free worker does it.")


def test_what_is_due_later_does_not_wait_for_a_service() -> None:
    later = NOW + timedelta(hours=1)
    found = why(Standing(), [LABEL._replace(due_at=later)], {"carrier": OPEN}, now=NOW)
    assert (found.tone, found.words, found.at) == ("waits", "It will buy a shipping label. Not before", later)


def test_what_was_sent_and_is_not_paid_is_for_a_person_to_decide() -> None:
    found = why(Standing(), [LABEL], {}, now=NOW, unpaid=True)
    assert (found.tone, found.words.partition(":")[0]) == ("stuck", "Something was sent and is not paid")


def test_a_person_is_needed_before_anything_else() -> None:
    dead = LABEL._replace(state="dead", attempts=3)
    assert said(LABEL, dead)[1].startswith("It stands still: to buy a shipping label has failed 3 times")
    assert said(LABEL, order=Standing(holds=["OTHER"]))[0] == "stuck"
