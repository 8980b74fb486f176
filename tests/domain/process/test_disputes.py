"""A dispute holds unshipped goods for review."""

from orderwright.domain.order import HoldPlaced, HoldReason
from orderwright.domain.payment import RecordDispute
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps.disputes import record_dispute
from tests.domain.examples import CUPS, NOON, POT, assigned, eur, units
from tests.domain.views import authorized, handed_over, having, planned

PLANNED = planned(authorized(), assigned(1, units(CUPS), units(POT)))


def heard(view: OrderView, *, lost: bool | None = None) -> tuple[OrderView, list[str]]:
    dispute = RecordDispute(reference="dp_1", amount=eur(10), reason="fraudulent", lost=lost, at=NOON)
    changes = record_dispute(view, dispute, by="stripe")
    events = [event for _, some in changes for event in some]
    assert {event.reason for event in events if isinstance(event, HoldPlaced)} <= {HoldReason.HIGH_RISK_OF_FRAUD}
    return having(*events, view=view), [type(event).__name__ for event in events]


def test_goods_that_have_not_left_do_not_leave_before_a_person_has_looked_at_it() -> None:
    view, told = heard(PLANNED)
    assert told == ["Disputed", "HoldPlaced"]
    assert heard(view) == (view, []), "heard of twice, it is one"


def test_there_is_nothing_to_hold_once_all_has_left_or_the_dispute_is_won() -> None:
    assert heard(handed_over(PLANNED))[1] == ["Disputed"]
    assert heard(PLANNED, lost=False)[1] == ["Disputed", "DisputeDecided"]
