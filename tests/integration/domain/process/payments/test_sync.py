"""Test that orders reflect payment changes that customers, staff and banks make in Stripe.

No webhook arrives unless a test calls `notify`.
"""

from contextlib import closing, suppress
from datetime import timedelta
from urllib.error import HTTPError

import msgspec
import pytest

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.back_office.payments.commands import ChangePaymentToken, CollectPayment, SyncPayment
from orderwright.application.back_office.payments.refund_commands import RefundOrder
from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.domain.errors import CommandRefused, OutcomeUnknown, Poison
from orderwright.domain.outside import CapturePayment, ReadPayments, RefundPayment
from orderwright.domain.process.accounts.balance import balance, gateway_account
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.process.payments.refund_limits import refund_limit
from tests.kit.orders import CUPS, POT, eur
from tests.kit.servers.stripe import MULTICAPTURE
from tests.kit.shop.stripe_order import AUTOMATIC, CUPS_AND_SHIPPING, TOTAL, OneOrder, cancel, capture, refund


@pytest.fixture
def shop(stripe_account):
    with closing(OneOrder(stripe_account)) as shop:
        yield shop


def dispute(account, payment):
    return account.dispute(payment)


def confirm(account, payment, card="pm_card_visa"):
    with suppress(HTTPError):
        account.post(f"payment_intents/{payment}/confirm", {"payment_method": card})


@pytest.mark.parametrize("checkout", [{}, AUTOMATIC])
def test_an_order_that_never_waits_is_never_read(shop, checkout):
    shop.submit(shop.paid(**checkout))
    shop.notify()
    shop.ship()
    shop.notify()
    assert shop.kept() == TOTAL
    assert not shop.world.requests(ReadPayments)


@pytest.mark.parametrize("action", [refund, dispute])
def test_a_refund_or_dispute_holds_unshipped_replacements_once(shop, action):
    payment, unshipped = shop.submit(shop.paid()), ("o1-R1-R1", "o1-R2")
    shop.ship()
    for line in (1, 2):
        shop.do(ResolveParcel, problem="damaged", resolution="replace", lines={line: 1})
    shop.do(ShipParcel, "o1-R1", parcel=1)
    shop.do(ResolveParcel, "o1-R1", problem="damaged", resolution="replace")
    action(shop.account, payment)
    shop.notify()
    assert not shop.view("o1-R1").order.holds
    for order_id in unshipped:
        assert (list(shop.view(order_id).order.holds), shop.picking(order_id)) == (["PAYMENT_REVIEW"], [])
        shop.do(ReleaseOrder, order_id)
    shop.do(SyncPayment)
    assert all(map(shop.picking, unshipped))


def test_a_refund_made_through_orderwright_does_not_hold_a_replacement(shop):
    shop.submit(shop.paid())
    shop.ship()
    shop.do(ResolveParcel, problem="damaged", resolution="replace", lines={1: 1})
    shop.do(RefundOrder, lines={2: 1})
    shop.do(SyncPayment)
    assert (shop.kept(), shop.picking("o1-R1")) == (CUPS_AND_SHIPPING, [1])


@pytest.mark.parametrize("wait", ["submission", "backorder", "preorder", "hold", "pick list", "webhook"])
@pytest.mark.parametrize(
    ("checkout", "action", "hold"),
    [
        (AUTOMATIC, refund, "PAYMENT_REVIEW"),
        (AUTOMATIC, dispute, "HIGH_RISK_OF_FRAUD"),
        ({}, cancel, "AWAITING_PAYMENT"),
    ],
)
def test_goods_stop_when_their_money_is_gone(shop, wait, checkout, action, hold):
    payment = shop.paid(**checkout)
    if wait != "submission":
        not_before = shop.started + timedelta(hours=1) if wait == "preorder" else None
        shop.submit(payment, () if wait == "backorder" else ("cup", "pot"), not_before=not_before)
    action(shop.account, payment)
    match wait:
        case "submission":
            shop.submit(payment)
        case "backorder":
            shop.receive("cup")
            shop.run()
        case "hold":
            shop.do(HoldOrder)
            shop.do(ReleaseOrder)
        case "webhook":
            shop.notify()
        case _:
            shop.wait(minutes=61)
    assert (list(shop.holds()), shop.picking()) == ([hold], [])
    assert len(shop.account.all("payment_intent")) == 1


@pytest.mark.parametrize(
    ("checkout", "action", "amount"),
    [(AUTOMATIC, refund, 500), (AUTOMATIC, refund, TOTAL), ({}, capture, 3000), ({}, capture, TOTAL)],
)
def test_a_cancellation_refunds_what_stripe_still_has(shop, checkout, action, amount):
    action(shop.account, shop.submit(shop.paid(**checkout)), amount)
    shop.do(CancelOrder)
    assert shop.closed("o1")
    assert shop.kept() == 0
    assert shop.summary().payment == "refunded"


@pytest.mark.parametrize("fields", [{}, {"amount": 1000, "final_capture": "false"}])
def test_an_external_capture_pays_for_the_parcel(shop, fields):
    shop.account.behave(multicapture=True)
    capture(shop.account, shop.submit(shop.paid()), **fields)
    shop.ship()
    assert (shop.kept(), shop.holds()) == (TOTAL, {})
    assert shop.summary().payment == "paid"
    with pytest.raises(CommandRefused):
        shop.do(CollectPayment)


def test_collect_charges_only_the_difference_and_a_refund_covers_both_payments(shop):
    capture(shop.account, shop.submit(shop.paid()), 3000)
    shop.ship()
    assert shop.kept() == 3000
    shop.do(CollectPayment)
    assert shop.kept() == TOTAL
    shop.do(RefundOrder)
    assert shop.kept() == 0


def test_credit_for_unshipped_goods_can_be_refunded(shop):
    capture(shop.account, shop.submit(shop.paid()))
    shop.notify()
    shop.do(RefundOrder, amount=1)
    shop.ship()
    assert shop.kept() == TOTAL - 1


def test_external_refunds_on_an_earlier_payment_count_until_they_fail(shop):
    shop.account.behave(multicapture=False)
    first = shop.submit(shop.paid(), ["cup"])
    shop.ship()
    shop.receive("pot")
    shop.run()
    shop.ship()
    external = refund(shop.account, first, 500)
    shop.notify()
    assert balance(shop.view("o1")).shortfall == 500
    shop.do(RefundOrder)
    assert shop.kept() == 0
    shop.account.set_status(external, "failed")
    shop.do(SyncPayment)
    assert shop.kept() == refund_limit(shop.view("o1")) == 500


@pytest.mark.parametrize("way_out", ["cancel", "pay again"])
@pytest.mark.parametrize("checkout", [{}, AUTOMATIC])
@pytest.mark.parametrize(("fields", "named"), [({"amount": 4000}, "EUR 40.00"), ({"currency": "usd"}, "USD 44.99")])
def test_a_mismatch_is_a_hold_that_names_both_amounts(shop, checkout, fields, named, way_out):
    shop.submit(shop.paid(**checkout, **fields))
    [note] = shop.holds().values()
    assert named in note
    assert "EUR 44.99" in note
    if way_out == "cancel":
        shop.do(CancelOrder)
    else:
        shop.do(ChangePaymentToken, token=shop.paid())
        shop.ship()
    assert shop.kept() == (0 if way_out == "cancel" else TOTAL)


def test_an_overpayment_is_held_and_then_listed_until_it_is_refunded(shop):
    shop.submit(shop.paid(TOTAL + 1, **AUTOMATIC))
    assert list(shop.holds()) == ["PAYMENT_REVIEW"]
    shop.do(ReleaseOrder)
    shop.ship()
    assert balance(shop.view("o1")).overpaid == 1
    shop.do(RefundOrder, amount=1)
    assert (shop.kept(), balance(shop.view("o1")).overpaid) == (TOTAL, 0)


@pytest.mark.parametrize(("lines", "kept"), [({2: 1}, CUPS_AND_SHIPPING), (None, 0)])
def test_a_refunded_overpayment_is_not_refunded_again_after_a_cancellation(shop, lines, kept):
    shop.submit(shop.paid(TOTAL + 700, **AUTOMATIC))
    shop.do(RefundOrder, amount=700)
    shop.do(ReleaseOrder)
    preview = shop.handler.execute(CancelOrder("o1", lines=lines), actor="ada", dry_run=True).effect
    shop.do(CancelOrder, lines=lines)
    if lines:
        shop.ship()
    assert (shop.kept(), preview.refunded.amount) == (kept, TOTAL - kept)


@pytest.mark.parametrize(
    ("overpaid", "at_stripe", "refunded", "goodwill"),
    [(700, 0, 700, 0), (700, 0, 300, 0), (700, 0, 900, 200), (700, 700, 500, 500), (0, 0, 500, 500)],
)
def test_a_refund_between_two_parcels_returns_an_overpayment_first(shop, overpaid, at_stripe, refunded, goodwill):
    payment = shop.submit(shop.paid(TOTAL + overpaid, **AUTOMATIC))
    shop.do(ReleaseOrder)
    shop.do(ShipParcel, lines={1: 3})
    if at_stripe:
        refund(shop.account, payment, at_stripe)
        shop.notify()
    shop.do(RefundOrder, amount=refunded)
    shop.do(CancelOrder)
    assert shop.kept() == CUPS_AND_SHIPPING - goodwill


@pytest.mark.parametrize("checkout", [{}, AUTOMATIC])
def test_a_preorder_outlives_its_authorization_and_pays_only_for_what_ships(shop, checkout):
    shop.submit(shop.paid(**checkout), not_before=shop.started + timedelta(days=20))
    shop.do(CancelOrder, lines={2: 1})
    shop.wait(days=10)
    shop.notify()
    assert (shop.picking(), len(shop.account.all("payment_intent"))) == ([], 1)
    shop.wait(days=11)
    shop.ship()
    assert shop.kept() == CUPS_AND_SHIPPING


@pytest.mark.parametrize("checkout", [{}, AUTOMATIC])
@pytest.mark.parametrize("minutes", [0, 61])
def test_a_customer_can_pay_after_a_failed_attempt(shop, checkout, minutes):
    payment = shop.paid(confirm="false", **checkout)
    confirm(shop.account, payment, "pm_card_chargeDeclinedIncorrectCvc")
    shop.submit(payment)
    shop.wait(minutes=minutes)
    confirm(shop.account, payment)
    shop.wait(days=3)
    shop.ship()
    assert shop.kept() == TOTAL


def test_an_abandoned_payment_is_cancelled_with_the_order(shop):
    shop.submit(shop.paid(confirm="false"))
    shop.wait(hours=2)
    shop.wait(days=3)
    assert shop.closed("o1")
    assert [intent["status"] for intent in shop.account.all("payment_intent")] == ["canceled"]


def test_an_open_checkout_session_is_expired_with_the_order(shop):
    item = "line_items[0][price_data]"
    fields = {"mode": "payment", f"{item}[currency]": "eur", f"{item}[unit_amount]": TOTAL}
    shop.submit(shop.account.post("checkout/sessions", fields)["id"])
    shop.wait(hours=2)
    shop.do(CancelOrder)
    assert shop.closed("o1")
    assert [session["status"] for session in shop.account.all("checkout.session")] == ["expired"]


@pytest.mark.parametrize(("result", "state"), [("succeeded", "refunded"), ("failed", "refused")])
def test_a_pending_refund_blocks_nothing(shop, result, state):
    shop.account.behave(low_balance=True)
    shop.submit(shop.paid(), ["cup"])
    shop.ship()
    shop.do(RefundOrder, amount=200)
    shop.receive("pot")
    shop.run()
    shop.ship()
    assert shop.kept() == TOTAL - 200
    shop.account.set_status(shop.account.all("refund")[0]["id"], result)
    shop.wait(hours=7)
    assert [share.state for _, _, share in shop.view("o1").payment.shares()] == [state]
    assert len(shop.account.all("refund")) == 1


@pytest.mark.parametrize(("case_type", "lost"), [("resolution", True), ("block", False), (None, None)])
def test_a_prevented_dispute_stops_the_goods_unless_it_was_blocked(shop, case_type, lost):
    payment = shop.submit(shop.paid(**AUTOMATIC))
    prevented = shop.account.dispute(payment, status="prevented", case_type=case_type)
    shop.notify()
    assert shop.view("o1").payment.disputes[prevented].lost is lost
    assert (list(shop.holds()), shop.picking()) == (([], [1]) if lost is False else (["HIGH_RISK_OF_FRAUD"], []))
    if lost is not False:
        shop.do(ReleaseOrder)
    shop.do(SyncPayment)
    assert not shop.holds()
    assert shop.picking()


def test_a_cancelled_order_is_not_refunded_after_a_prevented_dispute_returned_the_money(shop):
    shop.account.dispute(shop.submit(shop.paid(**AUTOMATIC)), status="prevented", case_type="resolution")
    shop.notify()
    shop.do(CancelOrder)
    assert not shop.world.requests(RefundPayment)
    assert gateway_account(shop.view("o1")).held == 0


@pytest.mark.parametrize("listing", ["never", "at once", "later"])
@pytest.mark.parametrize("amount", [500, TOTAL])
def test_a_resolved_dispute_counts_once_whether_or_not_stripe_lists_a_refund(shop, listing, amount):
    payment = shop.submit(shop.paid(**AUTOMATIC))
    resolved = shop.account.dispute(payment, status="prevented", case_type="resolution", amount=amount)
    if listing == "later":
        shop.notify()
    if listing != "never":
        shop.account.set_status(resolved, "refunded")
    shop.notify()
    shop.do(SyncPayment)
    view = shop.view("o1")
    assert balance(view).net_paid == TOTAL - amount
    assert shop.event_types("o1").count("DisputeDecided") == 1 + (listing == "later")
    shop.do(CancelOrder)
    assert sum(request.amount.amount for request, _ in shop.world.requests(RefundPayment)) == TOTAL - amount
    assert gateway_account(shop.view("o1")).held == 0


@pytest.mark.parametrize(("age_minutes", "amount", "missing"), [(1, 500, 500), (60, 500, 1000), (1, 300, 800)])
def test_only_a_recent_refund_of_the_disputed_amount_is_the_resolution(shop, age_minutes, amount, missing):
    payment = shop.submit(shop.paid(**AUTOMATIC))
    shop.ship()
    refund(shop.account, payment, amount)
    shop.notify()
    shop.wait(minutes=age_minutes)
    shop.account.dispute(payment, status="prevented", case_type="resolution", amount=500)
    shop.notify()
    assert balance(shop.view("o1")).shortfall == missing


def test_a_cancelled_order_is_refunded_only_if_the_shop_wins_the_dispute(shop):
    chargeback = dispute(shop.account, shop.submit(shop.paid(**AUTOMATIC)))
    shop.do(CancelOrder)
    with pytest.raises(CommandRefused, match="disputed"):
        shop.do(RefundOrder)
    for status, kept in [("lost", TOTAL), ("won", 0)]:
        shop.account.set_status(chargeback, status)
        shop.do(SyncPayment)
        assert shop.kept() == kept


@pytest.mark.parametrize("operation", [CapturePayment, RefundPayment])
def test_our_own_operation_with_an_unknown_outcome_is_not_external(shop, operation):
    def lose_response():
        raise OutcomeUnknown("timeout")

    shop.world.after_call[operation] = lose_response
    shop.submit(shop.paid())
    shop.ship()
    if operation is RefundPayment:
        shop.do(RefundOrder, amount=200)
    shop.do(SyncPayment)
    assert shop.view("o1").payment.open.unknown
    shop.wait(minutes=1)
    assert shop.kept() == (TOTAL - 200 if operation is RefundPayment else TOTAL)
    assert not [name for name in shop.event_types("o1") if "External" in name]


def test_a_change_during_a_read_causes_another_read(shop):
    def refund_and_notify():
        refund(shop.account, payment)
        shop.handler.execute(SyncPayment("o1"), actor="stripe")

    payment = shop.submit(shop.paid(**AUTOMATIC))
    shop.world.after_call[ReadPayments] = refund_and_notify
    shop.do(SyncPayment)
    assert shop.kept() == 0


def test_a_dead_lettered_sync_does_not_stop_the_capture_of_a_shipped_parcel(shop):
    shop.submit(shop.paid())
    shop.world.faults[ReadPayments] = [Poison("unreadable")] * 9
    shop.do(SyncPayment)
    shop.ship()
    assert shop.view("o1").payment.captured_total() == TOTAL
    assert [run.key.step for run in shop.store.runs() if run.state == "dead"] == ["sync"]


@pytest.mark.parametrize("checkout", [{}, AUTOMATIC])
@pytest.mark.parametrize("returned", [500, 4000])
def test_a_wrong_payment_that_staff_returned_is_no_credit(shop, checkout, returned):
    refund(shop.account, shop.submit(shop.paid(4000, **AUTOMATIC)), returned)
    shop.do(ChangePaymentToken, token=shop.paid(499 + returned, **checkout))
    shop.ship()
    assert shop.kept() == TOTAL


@pytest.mark.parametrize(("first", "second"), [(4000, TOTAL), (4000, 100)])
def test_a_cancellation_refunds_both_checkout_payments(shop, first, second):
    shop.submit(shop.paid(first, **AUTOMATIC))
    shop.do(ChangePaymentToken, token=shop.paid(second, **AUTOMATIC))
    assert shop.picking() == []
    shop.do(CancelOrder)
    assert shop.kept() == 0


def test_a_saved_card_that_replaces_a_preorders_checkout_waits_for_the_release_date(shop):
    shop.submit(shop.paid(4000), not_before=shop.started + timedelta(days=2))
    shop.do(ChangePaymentToken, token=f"{shop.account.customer()}/pm_card_visa")
    assert shop.view("o1").payment.authorizations == 1
    shop.wait(days=2)
    assert shop.view("o1").payment.authorizations == 2


@pytest.mark.parametrize("can_sync", [True, False])
def test_a_preorders_checkout_is_verified_early_only_if_the_gateway_can_sync(shop, can_sync):
    shop.policy = msgspec.structs.replace(shop.policy, sync_payments=can_sync)
    shop.wait(minutes=1)  # restarts the worker with that policy
    shop.submit(shop.paid(), not_before=shop.store.now() + timedelta(days=2))
    assert bool(shop.view("o1").payment.authorized) == can_sync
    assert [intent["amount_received"] for intent in shop.account.all("payment_intent")] == [0]
    assert not shop.picking()


def test_credit_for_cancelled_goods_is_refunded_between_two_parcels(shop):
    capture(shop.account, shop.submit(shop.paid()))
    shop.notify()
    shop.do(ShipParcel, lines={2: 1})
    shop.do(CancelOrder, lines={1: 1})
    assert (shop.kept(), money_owed(shop.view("o1"))) == (TOTAL - 334, [])
    shop.ship()
    assert (shop.kept(), money_owed(shop.view("o1"))) == (TOTAL - 334, [])


def test_the_last_capture_before_a_free_parcel_releases_what_the_checkout_authorized_too_much(shop):
    shop.account.behave(multicapture=True)
    lines = (CUPS, msgspec.structs.replace(POT, amount=0))
    shop.submit(shop.paid(**MULTICAPTURE), ["cup"], lines=lines, total=eur(CUPS_AND_SHIPPING))
    shop.ship()
    assert shop.kept() == CUPS_AND_SHIPPING
