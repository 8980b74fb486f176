"""Test how the problems that need an operator's attention are derived from an order's state."""

import pytest

from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import Undelivered
from orderwright.domain.process import AttentionDismissed, MoneyOwedSettled, StepSucceeded
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.payments.refunds import RefundRequest, approve_refund
from tests.kit.orders import CUPS, NOON, POT, assigned, eur, units
from tests.kit.views import authorized, captured, handed_over, parcel, planned, view_after

PLANNED = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
PAID = captured(handed_over(captured(handed_over(PLANNED), 1499), 2), 3000, 2)
LOST = Undelivered(fate="lost", at=NOON)


def listed(view):
    return {item.key: item.amount and item.amount.amount for item in order_items(view)}


def refunded(view, **what):
    changes = approve_refund(view, RefundRequest(reason=payments.RefundReason.LOST, by="ada", note="", at=NOON, **what))
    return view_after(*(event for _, events in changes for event in events), view=view)


def dismissed(view, key):
    return view_after(AttentionDismissed(item=key, by="ada", note="known", at=NOON), view=view)


@pytest.mark.parametrize(
    ("refund", "remaining"),
    [
        ({"shipping": True}, ["parcel-1", "parcel-2"]),
        ({"amount": 999}, ["parcel-1", "parcel-2"]),
        ({"amount": 3000}, ["parcel-2"]),
        ({"lines": [(2, 1)]}, ["parcel-1"]),
        ({}, []),
    ],
)
def test_a_refund_resolves_only_the_lost_parcels_that_it_covers(refund, remaining):
    view = parcel(parcel(PAID, 1, LOST), 2, LOST)
    assert list(listed(refunded(view, **refund))) == remaining


def test_a_rejected_email_is_listed_again_after_an_earlier_one_was_dismissed():
    def email(view, detail):
        return view_after(StepSucceeded(step=Step.NOTIFY, part=1, ordinal=1, detail=detail, at=NOON), view=view)

    assert listed(email(email(PAID, "message-1"), "refused (no_address)")) == {}
    view = dismissed(email(PAID, "refused (smtp_550)"), "email-1")
    assert listed(email(view, "refused (smtp_550)")) == {"email-2": None}


def test_a_dispute_is_listed_until_it_is_won():
    view = view_after(payments.Disputed(reference="dp", amount=eur(4499), reason="fraudulent", at=NOON), view=PAID)
    assert listed(view) == {"dispute-1": 4499}
    assert listed(view_after(payments.DisputeDecided(reference="dp", lost=False, at=NOON), view=view)) == {}


def test_an_overpayment_is_owed_until_it_is_refunded_or_settled_and_is_not_returned_twice():
    extra = payments.CapturedExternally(
        capture_id="o1+x1+0", payment="r2", amount=eur(500), from_authorization=0, at=NOON
    )
    view = view_after(extra, view=PAID)
    assert listed(view) == {"overpayment-500": 500}
    assert listed(refunded(view, amount=500)) == {}
    settled = view_after(
        MoneyOwedSettled(debt="overpayment", amount=eur(500), by="ada", note="cash", at=NOON), view=view
    )
    assert listed(settled) == {}
    assert refunded(settled).payment.refunds[1].amount() == 4499
    with pytest.raises(CommandRefused):
        refunded(settled, amount=4999)


def test_a_dismissed_shortfall_is_listed_again_when_it_grows():
    view = view_after(payments.RefundedExternally(payment="r1", reference="a", amount=eur(500), at=NOON), view=PAID)
    assert listed(view) == {"shortfall-500": 500}
    view = dismissed(view, "shortfall-500")
    assert listed(view) == {}
    view = view_after(payments.RefundedExternally(payment="r1", reference="b", amount=eur(500), at=NOON), view=view)
    assert listed(view) == {"shortfall-1000": 1000}


def test_a_failed_external_refund_is_money_owed():
    refund = {"payment": "r1", "reference": "a", "amount": eur(500), "at": NOON}
    view = view_after(payments.RefundedExternally(**refund), payments.ExternalRefundFailed(**refund), view=PAID)
    assert listed(view) == {"external_refund-500": 500}
    assert listed(refunded(view)) == {}
