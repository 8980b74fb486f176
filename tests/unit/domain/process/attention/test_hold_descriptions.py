"""Test the cause and the advice that an operator gets for each kind of hold."""

import pytest
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.order import HoldReason
from orderwright.domain.order.events import HOLD_RULE_ACTOR
from orderwright.domain.process import RecoveryChecked
from orderwright.domain.process.attention.hold_descriptions import hold_advice, hold_cause, hold_label
from orderwright.domain.process.core.attention_item import ActionName, Condition
from orderwright.domain.process.core.shop_connection import STATUS_HOLD, ShopConflictDetected, ShopOrderRead
from tests.kit.orders import CUPS, NOON, POT, an_order, assigned, eur, units
from tests.kit.views import APPROVED, authorized, captured, handed_over, labelled, parcel, planned, view_after

PLANNED = planned(authorized(), assigned(1, units(CUPS), units(POT)))
SHIPPED = captured(handed_over(PLANNED), 4499)
RELEASE = (ActionName.RELEASE_HOLD, None)
RELEASE_REGARDLESS = (ActionName.RELEASE_HOLD, Condition.SHIP_REGARDLESS)
CANCEL = (ActionName.CANCEL_ORDER, None)
REPORT_IF_LEFT = (ActionName.REPORT_SHIPPED, Condition.PARCEL_LEFT)
REPEAT_LOST_EDIT = (ActionName.REPEAT_EDIT, Condition.EDITED_AFTER_BACKUP)


def held(view, reason, *, name="", note="", by="staff"):
    return view_after(orders.HoldPlaced(reason=reason, name=name, note=note, by=by, at=NOON), view=view)


def words(view, name):
    return hold_advice(view, name)[0]


def offered(view, name):
    """Return the name and the condition of each advised action, with the recommended one first."""
    return [(action.name, action.when) for action in hold_advice(view, name)[1]]


def declined(code):
    started = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(4499), at=NOON)
    decline = payments.AuthorizationDeclined(key="o1:auth:1", code=code, kind="soft", at=NOON)
    return held(view_after(an_order(), APPROVED, started, decline), HoldReason.AWAITING_PAYMENT)


def label_rejected(code):
    started = fulfillments.LabelStarted(key="o1+1:label:1", ordinal=1, at=NOON)
    return parcel(PLANNED, 1, started, fulfillments.LabelFailed(key="o1+1:label:1", code=code, at=NOON))


def read_from_shop(status, reason=""):
    read = ShopOrderRead(
        shop="main",
        status=status,
        reason=reason,
        lines=(),
        created_at=NOON,
        modified_at=NOON,
        shop_sends_emails=False,
        at=NOON,
    )
    return view_after(read, view=PLANNED)


def restored(view, **findings):
    return view_after(RecoveryChecked(restored_at=NOON, at=NOON, **findings), view=view)


@pytest.mark.parametrize(
    ("name", "label"),
    [("", "high risk of fraud"), ("audit", "audit: high risk of fraud"), ("fraud-warning", "fraud warning")],
)
def test_a_label_gives_the_name_only_if_the_hold_has_one(name, label):
    [hold] = held(PLANNED, HoldReason.HIGH_RISK_OF_FRAUD, name=name).order.holds.values()
    assert hold_label(hold) == label


@pytest.mark.parametrize("reason", HoldReason)
def test_no_description_quotes_a_staff_note(reason):
    view = held(PLANNED, reason, note="private remark")
    assert "private remark" not in hold_cause(view, reason) + words(view, reason)


def test_a_hold_of_the_shops_rule_gives_the_rules_reason():
    view = held(PLANNED, HoldReason.BUSINESS_RULE, note="first order abroad", by=HOLD_RULE_ACTOR)
    assert hold_cause(view, "BUSINESS_RULE") == "first order abroad"


@pytest.mark.parametrize(
    ("code", "cause"),
    [
        ("insufficient_funds", "the payment was declined (insufficient funds)"),
        ("payment_of_another_order", "its payment belongs to another order"),
    ],
)
def test_a_decline_gives_its_cause_and_recommends_another_payment_method(code, cause):
    view = declined(code)
    assert hold_cause(view, "AWAITING_PAYMENT") == f"{cause}, and EUR 44.99 is due"
    record = (ActionName.RECORD_PAID_ELSEWHERE, Condition.PAID_ELSEWHERE)
    assert offered(view, "AWAITING_PAYMENT") == [(ActionName.CHANGE_PAYMENT_METHOD, None), CANCEL, RELEASE, record]


@pytest.mark.parametrize("code", [outside.INVOICE_NOT_READABLE, outside.INVOICE_NOT_SUPPORTED])
def test_a_customer_who_may_have_paid_is_not_asked_to_pay_again(code):
    view = declined(code)
    assert hold_cause(view, "AWAITING_PAYMENT").startswith("the customer may have paid")
    assert offered(view, "AWAITING_PAYMENT") == [RELEASE]


def test_the_advice_does_not_ask_an_erased_customer_for_a_payment_method():
    view = replace(declined("insufficient_funds"), is_erased=True)
    assert (
        words(view, "AWAITING_PAYMENT")
        == "Resolve the payment, or cancel the order. If the customer has paid another way, record that payment."
    )


def test_a_payment_review_says_what_a_release_charges():
    view = held(PLANNED, HoldReason.PAYMENT_REVIEW)
    assert hold_cause(view, "PAYMENT_REVIEW") == "EUR 44.99 ordered, EUR 0.00 paid"
    assert words(view, "PAYMENT_REVIEW").endswith("Releasing it ships the goods and charges EUR 44.99.")


def test_goods_whose_payment_was_refunded_ship_only_as_an_exception():
    capture = payments.CapturedExternally(
        capture_id="o1+e1+0", payment="r1", amount=eur(4499), from_authorization=4499, at=NOON
    )
    refund = payments.RefundedExternally(payment="r1", reference="re1", amount=eur(1000), at=NOON)
    view = held(view_after(capture, refund, view=PLANNED), HoldReason.PAYMENT_REVIEW)
    assert hold_cause(view, "PAYMENT_REVIEW").endswith("EUR 44.99 paid, EUR 10.00 refunded at the provider")
    assert words(view, "PAYMENT_REVIEW") == "Cancel the order, or release it to ship goods worth EUR 10.00 unpaid."
    assert offered(view, "PAYMENT_REVIEW") == [CANCEL, RELEASE_REGARDLESS]


def test_an_open_dispute_recommends_a_cancellation():
    dispute = payments.Disputed(reference="dp1", amount=eur(4499), reason="fraudulent", at=NOON)
    view = held(view_after(dispute, view=PLANNED), HoldReason.HIGH_RISK_OF_FRAUD)
    assert offered(view, "HIGH_RISK_OF_FRAUD") == [CANCEL, RELEASE_REGARDLESS]


def test_an_open_fraud_review_is_decided_at_the_provider():
    alert = payments.FraudAlertOpened(payment="r1", reference="prv1", kind="review", reason="rule", at=NOON)
    view = held(view_after(alert, view=PLANNED), HoldReason.PAYMENT_REVIEW, name="fraud-review")
    assert hold_cause(view, "fraud-review") == "the payment provider's fraud review is open"
    assert offered(view, "fraud-review") == [RELEASE_REGARDLESS]


def test_a_refused_address_recommends_its_correction():
    view = held(label_rejected("unknown_street"), HoldReason.INCORRECT_ADDRESS)
    assert hold_cause(view, "INCORRECT_ADDRESS") == "the carrier refused the label of parcel 1 (unknown street)"
    assert offered(view, "INCORRECT_ADDRESS") == [(ActionName.CHANGE_ADDRESS, None), CANCEL, RELEASE_REGARDLESS]


def test_a_named_hold_recommends_a_release_because_a_new_address_would_not_end_it():
    view = held(PLANNED, HoldReason.INCORRECT_ADDRESS, name="call-back")
    assert offered(view, "call-back") == [RELEASE, CANCEL]


def test_a_release_names_the_hold_if_another_has_the_same_reason():
    one = held(PLANNED, HoldReason.OTHER)
    two = held(one, HoldReason.OTHER, name="OTHER-2")
    assert hold_advice(one, "OTHER")[1][0].command == "orderwright orders release o1 --reason OTHER"
    assert hold_advice(two, "OTHER")[1][0].command == "orderwright orders release o1 --name OTHER"
    assert hold_advice(two, "OTHER-2")[1][0].command == "orderwright orders release o1 --name OTHER-2"


@pytest.mark.parametrize(
    ("code", "cause"),
    [
        (outside.MISSING_DATA + "a weight", "parcel 1 needs a weight"),
        (outside.LABEL_UNAVAILABLE + "no rate", "parcel 1 got no label (no rate)"),
    ],
)
def test_a_label_problem_names_the_parcel_and_offers_to_enter_its_details(code, cause):
    view = held(label_rejected(code), HoldReason.SHIPPING_LABEL)
    assert hold_cause(view, "SHIPPING_LABEL") == cause
    assert offered(view, "SHIPPING_LABEL") == [RELEASE, (ActionName.SET_PARCEL_DETAILS, None)]


def test_a_voided_label_offers_a_report_of_the_shipment():
    voided = parcel(labelled(PLANNED), 1, fulfillments.LabelVoided(tracking="T1", at=NOON))
    view = held(voided, HoldReason.SHIPPING_LABEL)
    assert hold_cause(view, "SHIPPING_LABEL") == "the label of parcel 1 was voided at the provider"
    assert offered(view, "SHIPPING_LABEL") == [RELEASE, REPORT_IF_LEFT]


def test_a_lack_of_warehouses_names_those_that_cannot_ship():
    excluded = replace(PLANNED.order, excluded=(("EAST", "cup"), ("WEST", "")))
    view = held(replace(PLANNED, order=excluded), HoldReason.NO_WAREHOUSE)
    cause = "EAST lacks cup, WEST refused the parcel (rejected), and no other warehouse has the goods"
    assert hold_cause(view, "NO_WAREHOUSE") == cause


@pytest.mark.parametrize("reason", HoldReason)
def test_no_cancellation_is_offered_once_all_goods_have_shipped(reason):
    names = [name for name, _ in offered(held(SHIPPED, reason), reason)]
    assert names[0] is ActionName.RELEASE_HOLD
    assert ActionName.CANCEL_ORDER not in names


@pytest.mark.parametrize(("status", "actions"), [("blocked", [RELEASE_REGARDLESS]), ("cancelled", [CANCEL])])
def test_the_status_in_a_shop_decides_the_advice(status, actions):
    view = held(read_from_shop(status, f"{status} in the shop"), HoldReason.SHOP_CHANGE, name=STATUS_HOLD)
    assert hold_cause(view, STATUS_HOLD) == f"the order is {status} in the shop"
    assert offered(view, STATUS_HOLD) == actions


def test_the_hold_for_a_conflict_with_a_shop_describes_the_conflict():
    conflict = ShopConflictDetected(description="the total changed", hold="shop-1", at=NOON)
    view = held(view_after(conflict, view=read_from_shop("open")), HoldReason.SHOP_CHANGE, name="shop-1")
    assert hold_cause(view, "shop-1") == "the total changed"


def test_the_hold_after_a_restore_lists_the_doubts_and_offers_a_report_before_a_cancellation():
    view = held(restored(PLANNED, doubts=("first doubt", "second doubt")), HoldReason.RECOVERY)
    cancel_again = (ActionName.CANCEL_ORDER, Condition.CANCELLED_AFTER_BACKUP)
    assert hold_cause(view, "RECOVERY") == "first doubt; second doubt"
    assert offered(view, "RECOVERY") == [RELEASE, REPEAT_LOST_EDIT, REPORT_IF_LEFT, cancel_again]


@pytest.mark.parametrize(("view", "needs_tracking"), [(PLANNED, True), (labelled(PLANNED), False)])
def test_a_shipment_that_a_restore_lost_must_be_reported(view, needs_tracking):
    view = held(restored(view, shipped=(1,)), HoldReason.RECOVERY)
    report = hold_advice(view, "RECOVERY")[1][0]
    assert offered(view, "RECOVERY") == [REPORT_IF_LEFT, REPEAT_LOST_EDIT]
    assert (report.parcel, report.needs_tracking) == (1, needs_tracking)


def test_no_other_hold_offers_to_cancel_an_order_whose_shipment_a_restore_lost():
    view = held(restored(PLANNED, shipped=(1,)), HoldReason.OTHER)
    assert words(view, "OTHER").startswith("Parcel 1 has shipped after the backup")
    assert offered(view, "OTHER") == [RELEASE]
