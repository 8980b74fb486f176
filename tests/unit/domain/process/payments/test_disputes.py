"""Test that a payment dispute puts the order's unshipped goods on hold for review."""

from itertools import product

import pytest

from orderwright.domain.order import HoldPlaced, HoldReason
from orderwright.domain.outside import DisputeState, PaymentState
from orderwright.domain.payment import PaymentSynced
from orderwright.domain.process import OrderView
from orderwright.domain.process.payments.sync import compare
from tests.kit.orders import CUPS, NOON, POT, assigned, eur, units
from tests.kit.views import authorized, handed_over, planned, view_after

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


@pytest.mark.parametrize("statuses", list(product([None, True, False], repeat=3)), ids=str)
def test_the_latest_status_of_a_dispute_counts(statuses: tuple[bool | None, ...]) -> None:
    view = PLANNED
    for lost in statuses:
        view, _ = report_dispute(view, lost=lost)
        assert (view.payment.has_open_dispute(), view.payment.taken_back()) == (lost is None, 10 if lost else 0)
        assert report_dispute(view, lost=lost) == (view, [])
    assert bool(view.order.holds) == (set(statuses) != {False})


def test_no_hold_if_the_order_has_shipped_or_the_dispute_is_won() -> None:
    assert report_dispute(handed_over(PLANNED))[1] == ["Disputed"]
    assert report_dispute(PLANNED, lost=False)[1] == ["Disputed", "DisputeDecided"]
