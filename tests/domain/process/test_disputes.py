"""A dispute holds unshipped goods for review."""

from orderwright.domain.order import HoldPlaced, HoldReason
from orderwright.domain.payment import RecordDispute
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps.disputes import record_dispute
from tests.domain.examples import CUPS, NOON, POT, assigned, eur, units
from tests.domain.views import authorized, handed_over, having, planned

PLANNED = planned(authorized(), assigned(1, units(CUPS), units(POT)))


def report_dispute(view: OrderView, *, lost: bool | None = None) -> tuple[OrderView, list[str]]:
    dispute = RecordDispute(reference="dp_1", amount=eur(10), reason="fraudulent", lost=lost, at=NOON)
    changes = record_dispute(view, dispute, by="stripe")
    events = [event for _, stream_events in changes for event in stream_events]
    assert {event.reason for event in events if isinstance(event, HoldPlaced)} <= {HoldReason.HIGH_RISK_OF_FRAUD}
    return having(*events, view=view), [type(event).__name__ for event in events]


def test_dispute_holds_an_unshipped_order() -> None:
    view, event_types = report_dispute(PLANNED)
    assert event_types == ["Disputed", "HoldPlaced"]
    assert report_dispute(view) == (view, []), "a duplicate report must be ignored"


def test_no_hold_if_the_order_has_shipped_or_the_dispute_is_won() -> None:
    assert report_dispute(handed_over(PLANNED))[1] == ["Disputed"]
    assert report_dispute(PLANNED, lost=False)[1] == ["Disputed", "DisputeDecided"]
