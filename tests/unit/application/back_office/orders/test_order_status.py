"""Order status messages and their priority."""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from orderwright.application.back_office.orders.order_status import describe_status
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.breakers.operator_actions import BreakerView
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.payment import Payment
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.jobs import JobKey, JobRow, Step
from orderwright.domain.process.stock.promise_dates import Promise
from orderwright.domain.streams import fulfillment_id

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
class FakeOrder:
    outcome: str | None = None
    holds: list[str] = field(default_factory=list)
    stage: str = "planned"
    units_backordered: int = 0
    awaited: int = 0
    parcel_details: list[dict[str, Any]] = field(default_factory=list)


VIEW = OrderView(order_id="o1")
LABEL = JobRow(JobKey("o1", Step.LABEL, 1), "ready", 0, NOW, NOW, None, None, None)


def status_of(*runs: JobRow, order: FakeOrder | None = None, breaker: BreakerView = OPEN) -> tuple[str, str]:
    status = describe_status(order or FakeOrder(), VIEW, Promise(), runs, {breaker.dependency: breaker}, now=NOW)
    return status.tone, status.message


def test_unclaimed_or_parked_job_reports_the_open_breaker() -> None:
    expected = "Waiting to buy a shipping label: the circuit breaker for the carrier is open (7 jobs waiting)."
    assert status_of(LABEL) == ("waits", expected)
    assert status_of(LABEL._replace(due_at=NOW + timedelta(hours=1), parked_on="carrier")) == ("waits", expected)
    closed = replace(OPEN, state=State.CLOSED)
    assert status_of(LABEL, breaker=closed) == (
        "moves",
        "Queued: the next free worker will buy a shipping label.",
    )


def test_scheduled_job_ignores_the_breaker() -> None:
    later = NOW + timedelta(hours=1)
    status = describe_status(FakeOrder(), VIEW, Promise(), [LABEL._replace(due_at=later)], {"carrier": OPEN}, now=NOW)
    assert (status.tone, status.message, status.at) == ("moves", "Next step: buy a shipping label. Planned for", later)


def test_a_parcel_is_in_transit_unless_its_tracking_fails_or_is_overdue() -> None:
    order = FakeOrder(parcel_details=[{"number": 1, "state": "handed_over"}])
    track = LABEL._replace(key=LABEL.key._replace(step=Step.DELIVER, part=1), due_at=NOW + timedelta(hours=1))
    closed = replace(OPEN, state=State.CLOSED)
    for job in (track, track._replace(due_at=NOW), track._replace(due_at=NOW, state="running")):
        assert status_of(job, order=order, breaker=closed) == ("moves", "In transit: parcel 1.")
    for job in (track._replace(last_error="timeout"), track._replace(due_at=NOW - timedelta(hours=1))):
        assert status_of(job, order=order, breaker=closed)[0] == "waits"


def test_an_order_waits_for_the_warehouse_while_its_pick_is_polled() -> None:
    order = FakeOrder(parcel_details=[{"number": 1, "state": "picking"}])
    poll = LABEL._replace(key=JobKey("o1", Step.SHIP, 1))
    for job in (poll, poll._replace(state="running")):
        assert status_of(job, order=order) == ("moves", "Waiting for the warehouse to ship parcel 1.")


def test_an_order_is_partially_delivered_only_if_a_parcel_did_not_arrive() -> None:
    for state, outcome in (
        ("stood_down", "delivered, except for the cancelled units"),
        ("lost", "partially delivered"),
    ):
        parcels = [{"number": 1, "state": "delivered"}, {"number": 2, "state": state}]
        order = FakeOrder(outcome="partially_delivered", parcel_details=parcels)
        assert status_of(order=order)[1] == f"Finished ({outcome}): no further steps."


def test_unpaid_shipment_needs_an_operator() -> None:
    payment = Payment(capture_failed={fulfillment_id("o1", 1): "declined"})
    view = OrderView(order_id="o1", payment=payment, fulfillments={1: Fulfillment()})
    status = describe_status(FakeOrder(), view, Promise(), [LABEL], {}, now=NOW)
    assert (status.tone, status.message.partition(":")[0]) == ("stuck", "Shipped but not paid")


def test_dead_letters_and_holds_take_priority() -> None:
    dead = LABEL._replace(state="dead", attempts=3)
    assert status_of(LABEL, dead)[1].startswith("Blocked: failed 3 times to buy a shipping label")
    assert status_of(LABEL, order=FakeOrder(holds=["OTHER"]))[0] == "stuck"
