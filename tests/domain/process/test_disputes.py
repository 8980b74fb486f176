"""Test that a payment dispute puts the order's unshipped goods on hold for review."""

from orderwright.domain.order import HoldPlaced, HoldReason
from orderwright.domain.outside import DisputeState, PaymentState
from orderwright.domain.payment import PaymentSynced
from orderwright.domain.process import OrderView
from orderwright.domain.process.payment_sync import compare
from tests.domain.examples import CUPS, NOON, POT, assigned, eur, units
from tests.domain.views import authorized, handed_over, planned, view_after

PLANNED = planned(authorized(), assigned(1, units(CUPS), units(POT)))


def report_dispute(view: OrderView, *, lost: bool | None = None) -> tuple[OrderView, list[str]]:
    dispute = DisputeState(reference="dp_1", amount=eur(10), reason="fraudulent", lost=lost)
    state = PaymentState(reference="pi_1", captured=eur(0), capturable=0, disputes=(dispute,))
    changes = compare(view, {"pi_1": state}, NOON)
    events = [event for _, stream_events in changes for event in stream_events if not isinstance(event, PaymentSynced)]
    assert {event.reason for event in events if isinstance(event, HoldPlaced)} <= {HoldReason.HIGH_RISK_OF_FRAUD}
    return view_after(*events, view=view), [type(event).__name__ for event in events]


def test_dispute_holds_an_unshipped_order() -> None:
    view, event_types = report_dispute(PLANNED)
    assert event_types == ["Disputed", "HoldPlaced"]
    assert report_dispute(view) == (view, []), "a duplicate report must be ignored"


def test_no_hold_if_the_order_has_shipped_or_the_dispute_is_won() -> None:
    assert report_dispute(handed_over(PLANNED))[1] == ["Disputed"]
    assert report_dispute(PLANNED, lost=False)[1] == ["Disputed", "DisputeDecided"]
