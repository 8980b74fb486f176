"""The second payment of an edit, at Stripe and after a restore. `o1` costs EUR 44.99, and the added lid EUR 7."""

from contextlib import ExitStack, closing
from datetime import UTC, date, timedelta

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.back_office.reconcile.provider_payments import ProviderReconciler
from orderwright.application.back_office.reports.payments import payment_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain import payment as payments
from orderwright.domain.errors import Incident
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.outside import AuthorizePayment, CapturePayment, Pending, Refused
from orderwright.domain.process import Policy, steps
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.edits.rules import amount_due
from orderwright.domain.process.edits.steps import conclude_surcharge
from orderwright.domain.reconciliation.exported_payments import recorded_authorizations
from orderwright.domain.values import OrderLine
from tests.kit.shop.pipeline import step_once
from tests.kit.shop.shop import Shop
from tests.kit.views import view_after

TOTAL = 4499
LID = [c.NewLine(sku="lid", quantity=1, amount=700)]


@pytest.fixture
def open_shop():
    """Open a shop whose order is on the pick list. `kind` is its payment at Stripe, or None for the simulator."""

    def open_shop(kind="checkout", *, submit=True):
        policy = Policy(sender="person", sync_payments=bool(kind), paid_before=("pi_", "cs_") if kind else ())
        shop = stack.enter_context(closing(Shop.with_backups(policy)))
        for sku in ("cup", "pot", "lid"):
            shop.receive(sku, 9)
        shop.own = shop.token(kind) if kind else "tok"
        (shop.submit if submit else shop.place)("o1", payment_token=shop.own)
        return shop

    with ExitStack() as stack:
        yield open_shop


def differences(shop):
    listing, bindings = shop.router.payments.listing, shop.router.payments._client.installation.bindings
    return list(ProviderReconciler(shop.store, bindings, listing, grace_period=timedelta(0)).compare())


def add_lid(shop, payment=None):
    shop.do(c.EditOrder("o1", add=LID, payment=payment))
    return outcome(shop)


def outcome(shop):
    edit = shop.view("o1").order.edits[-1]
    return (edit.refusal.code or edit.refusal.reason) if edit.refusal else edit.status


def finish(shop):
    """Ship everything, and return what Stripe keeps per payment. Reconciliation must find no difference."""
    shop.ship()
    assert (bool(shop.view("o1").order.closed), shop.holds(), shop.dead_letters()) == (True, [], {})
    assert not any(intent["amount_capturable"] for intent in shop.stripe.all("payment_intent"))
    assert differences(shop) == []
    return [charge["amount_captured"] - charge["amount_refunded"] for charge in shop.stripe.all("charge")]


def status(shop):
    return fold_order(shop.store.read_orders(["o1"])).payment


def unpaid_checkout(shop):
    return shop.stripe.post("payment_intents", {"amount": 700, "currency": "eur"})["id"]


@pytest.mark.parametrize(
    ("own", "kind", "amount", "expected"),
    [
        ("checkout", "saved card", 0, "applied"),
        ("prepaid", "checkout", 700, "applied"),
        ("saved card", "prepaid", 700, "applied"),
        ("checkout", "checkout", 900, "applied"),
        ("checkout", "prepaid", 900, "applied"),
        ("prepaid", "prepaid", 900, "applied"),
        ("checkout", "checkout", 500, "less_held_than_ordered"),
        ("checkout", "prepaid", 500, "payment_failed"),
    ],
)
@pytest.mark.parametrize("was_read", [True, False])
def test_the_customer_pays_for_exactly_the_goods_kept(open_shop, own, kind, amount, expected, was_read):
    shop = open_shop(own, submit=was_read)
    assert add_lid(shop, shop.token(kind, amount)) == expected
    assert sum(finish(shop)) == TOTAL + 700 * (expected == "applied")
    assert status(shop) == "paid"  # a refund here returns only an excess
    assert [key for key in shop.items() if not key.startswith("check-")] == (
        [] if expected == "applied" else ["edit-1"]
    )


def test_a_refused_edit_gets_its_money_back_at_once(open_shop):
    shop = open_shop()
    add_lid(shop, shop.token("prepaid", 500))
    assert (shop.at_stripe(), status(shop), finish(shop)) == (([0, 500], [500]), "authorized", [TOTAL, 0])


def test_a_payment_that_was_refunded_before_pays_for_nothing(open_shop):
    shop = open_shop()
    shop.stripe.post("refunds", {"payment_intent": (payment := shop.token("prepaid", 700))})
    assert (add_lid(shop, payment), finish(shop)) == ("payment_failed", [TOTAL, 0])


def test_the_payment_of_another_order_is_left_alone(open_shop):
    shop = open_shop()
    shop.submit("o2", payment_token=(other := shop.token("checkout")))
    assert add_lid(shop, other) == "payment_of_another_order"
    shop.ship("o2")
    shop.ship()
    assert shop.at_stripe() == ([TOTAL, TOTAL], [])


@pytest.mark.parametrize("was_read", [True, False])
def test_the_orders_own_payment_is_recognized_under_another_id(open_shop, was_read):
    shop = open_shop(submit=False)
    fields = {"line_items[0][price_data][currency]": "eur", "line_items[0][price_data][unit_amount]": TOTAL}
    fields |= {"mode": "payment", "payment_intent_data[capture_method]": "manual"}
    session = shop.stripe.post("checkout/sessions", fields)["id"]
    shop.stripe.complete_customer_action(session)
    shop.handler.execute(c.ChangePaymentToken("o1", token=session), actor="staff")
    if was_read:
        shop.work()
        with pytest.raises(CommandRefused, match="already uses"):
            add_lid(shop, shop.stripe.all("payment_intent")[-1]["id"])
    else:
        assert add_lid(shop, shop.stripe.all("payment_intent")[-1]["id"]) == "payment_already_used"
    assert finish(shop) == [0, TOTAL]


@pytest.mark.parametrize(("hours", "expected", "kept"), [(0, "applied", TOTAL), (2, "refused", TOTAL - 700)])
def test_a_payment_that_the_customer_completes_later_is_counted_once(open_shop, hours, expected, kept):
    shop = open_shop()
    payment = unpaid_checkout(shop)
    assert add_lid(shop, payment) == "pending"
    shop.clock.advance(timedelta(hours=hours))
    shop.work()
    shop.stripe.post(f"payment_intents/{payment}/confirm", {"payment_method": "pm_card_visa"})
    shop.do(SyncPayment("o1"))
    shop.clock.advance(timedelta(minutes=2))
    shop.work()
    assert (shop.view("o1").order.edits[0].status, finish(shop)) == (expected, [kept, 700])


def test_the_goods_do_not_wait_longer_for_a_checkout_than_for_any_payment(open_shop, monkeypatch):
    shop, pending = open_shop(), Pending(reference="pi_slow", after=timedelta(hours=1))
    monkeypatch.setattr(shop.router.payments, "authorize", lambda _request: pending)
    monkeypatch.setattr(shop.router.payments, "inquire", lambda _request: pending)
    assert add_lid(shop, unpaid_checkout(shop)) == "pending"
    shop.clock.advance(shop.policy.payment_answer)
    shop.work()
    assert (outcome(shop), finish(shop)) == ("not_paid_in_time", [TOTAL])


def test_a_payment_that_staff_capture_first_is_counted_once(open_shop):
    shop = open_shop()
    payment = shop.token("checkout", 700)
    shop.world.after_call[AuthorizePayment] = lambda: shop.stripe.post(f"payment_intents/{payment}/capture")
    assert (add_lid(shop, payment), finish(shop)) == ("applied", [TOTAL, 700])


def test_a_dispute_of_the_second_payment_holds_the_goods(open_shop):
    shop = open_shop()
    add_lid(shop, payment := shop.token("prepaid", 700))
    shop.stripe.dispute(payment)
    shop.do(SyncPayment("o1"))
    assert (shop.holds(), balance(shop.view("o1")).disputed) == (["HIGH_RISK_OF_FRAUD"], 700)


def test_a_recorded_dispute_does_not_hide_the_dispute_of_the_other_payment_from_reconciliation(open_shop):
    shop = open_shop("prepaid")
    add_lid(shop, second := shop.token("prepaid", 700))
    shop.stripe.dispute(shop.own)
    shop.do(SyncPayment("o1"))
    assert differences(shop) == []
    shop.stripe.dispute(second)
    assert ("disputed there", second) in [(item.kind, item.subject) for item in differences(shop)]
    shop.do(SyncPayment("o1"))
    assert differences(shop) == []


@pytest.mark.parametrize(("kind", "status"), [("prepaid", "captured"), ("checkout", "authorized")])
def test_during_a_fraud_hold_a_checkout_payment_is_recorded_but_not_captured(open_shop, kind, status):
    shop = open_shop()
    shop.do(c.HoldOrder("o1", reason="HIGH_RISK_OF_FRAUD"))
    add_lid(shop, shop.token(kind, 700))
    assert shop.view("o1").payment.surcharges[1].status == status
    assert differences(shop) == []
    shop.do(c.ReleaseOrder("o1"))
    assert finish(shop) == [TOTAL, 700]


def test_refunds_returns_and_the_report_span_both_payments(open_shop):
    shop = open_shop()
    add_lid(shop, shop.token("prepaid", 700))
    shop.ship()
    assert shop.take_back("o1", {3: 1}).refunded.amount == 700
    assert shop.do(c.RefundOrder("o1", amount=200)).effect.refunded.amount == 200
    assert shop.do(c.RefundOrder("o1", lines={2: 1}, earlier_refunds="ignore")).effect.refunded.amount == 3000
    assert finish(shop) == [TOTAL - 3200, 0]
    assert (
        sum(row.net for row in payment_rows(shop.store, Period(date(2000, 1, 1), date(2100, 1, 1), UTC))) * 100
        == TOTAL - 3200
    )


def test_a_cancellation_does_not_wait_for_the_customer(open_shop):
    shop = open_shop()
    add_lid(shop, unpaid_checkout(shop))
    shop.do(c.CancelOrder("o1"))
    assert shop.stripe.get(f"payment_intents/{shop.own}")["status"] == "canceled"
    shop.clock.advance(timedelta(minutes=2))
    shop.work()
    assert (outcome(shop), finish(shop)) == ("too_late", [0])
    assert {intent["status"] for intent in shop.stripe.all("payment_intent")} == {"canceled"}


def test_a_review_of_the_second_payment_holds_the_goods_until_it_is_approved(open_shop):
    shop = open_shop()
    review = shop.stripe.flag(payment := shop.token("prepaid", 700))
    assert (add_lid(shop, payment), shop.holds()) == ("applied", ["fraud-review"])
    shop.stripe.approve(review)
    shop.do(SyncPayment("o1"))
    assert finish(shop) == [TOTAL, 700]


def test_money_that_staff_have_refunded_covers_no_edit(open_shop):
    shop = open_shop("prepaid", submit=False)
    shop.do(c.HoldOrder("o1"))
    shop.do(c.EditOrder("o1", remove={1: 3}))
    assert shop.items() == ["hold-1"]
    shop.stripe.post("refunds", {"payment_intent": shop.own, "amount": 1000})
    shop.do(SyncPayment("o1"))
    with pytest.raises(CommandRefused, match="costs EUR 7.00 more"):
        add_lid(shop)


def test_an_edit_never_charges_more_than_staff_approved(open_shop):
    shop = open_shop()
    shop.do(c.HoldOrder("o1"))
    shop.do(c.EditOrder("o1", remove={1: 1}))
    shop.stripe.post(f"payment_intents/{shop.own}/cancel")
    shop.handler.execute(SyncPayment("o1"), actor="staff")
    approved = shop.do(c.EditOrder("o1", add=LID, payment=shop.token("saved card"))).effect.surcharge
    assert (approved.amount, outcome(shop), charges(shop)) == (366, "payment_changed", [])


def test_disputed_money_covers_no_edit(open_shop):
    shop = open_shop("prepaid")
    shop.stripe.dispute(shop.own)
    shop.do(SyncPayment("o1"))
    shop.do(c.EditOrder("o1", remove={1: 3}))
    with pytest.raises(CommandRefused, match="costs EUR 7.00 more"):
        add_lid(shop)


def test_the_previews_of_later_commands_span_both_payments(open_shop):
    shop = open_shop()
    add_lid(shop, shop.token("saved card"))
    shipped = shop.do(c.ShipParcel("o1", tracking="T", lines={1: 1})).effect
    assert (shipped.deferred.amount, shipped.prepaid.amount) == (132, 700)
    assert (shop.do(c.CancelOrder("o1")).effect.captured.amount, shop.at_stripe()) == (132, ([132, 700], []))
    assert (shop.do(c.RefundOrder("o1")).effect.refunded.amount, sorted(shop.at_stripe()[1])) == (832, [132, 700])


def test_the_preview_of_a_cancellation_shows_the_void_and_the_refund(open_shop):
    shop = open_shop()
    add_lid(shop, shop.token("saved card"))
    effect = shop.do(c.CancelOrder("o1")).effect
    assert (effect.released.amount, effect.refunded.amount, finish(shop), status(shop)) == (
        TOTAL,
        700,
        [0, 0],
        "refunded",
    )


def test_an_export_is_compared_with_each_payments_own_captures(open_shop):
    shop = open_shop()
    add_lid(shop, shop.token("saved card"))
    shop.ship()
    events = [recorded.event for recorded in shop.store.read({"payment-o1": 0})]
    assert [recorded.captured() for recorded in recorded_authorizations(events)] == [TOTAL, 700]


@pytest.mark.parametrize("call", [AuthorizePayment, CapturePayment])
@pytest.mark.parametrize("happened", [True, False])
def test_an_operator_resolves_a_dead_lettered_payment_after_a_cancellation(open_shop, monkeypatch, call, happened):
    shop = open_shop(None)
    gateway, name = shop.router.payments, "authorize" if call is AuthorizePayment else "capture"
    original, references = getattr(gateway, name), [""]

    def fail(request):
        references[0] = original(request).reference if happened else ""
        raise Incident("no valid response")

    with monkeypatch.context() as patch:
        patch.setattr(gateway, name, fail)
        add_lid(shop, "tok_second")
    shop.do(c.CancelOrder("o1"))
    assert (shop.amounts("voids"), shop.view("o1").order.closed) == ([TOTAL], None)

    class Resolve(c.HoldOrder):
        def decide(self, view, context):
            [dead] = [job.key for job in shop.store.runs() if job.state == "dead"]
            return steps.resolve_manually(view, dead, happened, references[0], context).changes

        def effect(self, _change):
            return c.Effect()

    shop.do(Resolve("o1"))
    view = shop.view("o1")
    assert (view.order.closed, balance(view).net_paid, shop.differences()) == ("cancelled", 0, [])
    assert sum(shop.amounts("authorizations")) == sum(shop.amounts("voids")) + sum(shop.amounts("refunds"))


def charges(shop):
    return [
        amount for amount in (shop.at_stripe()[0] if shop.policy.paid_before else shop.amounts("captures")) if amount
    ]


@pytest.mark.parametrize("kind", [None, "checkout"])
def test_a_lost_edit_holds_the_order_and_its_payment_covers_the_repetition(open_shop, kind):
    shop = open_shop(kind)
    backup, payment = shop.back_up(), shop.token("saved card") if kind else "tok_second"
    add_lid(shop, payment)
    shop.restore(backup)
    result, detail = shop.recover()["o1"]
    assert (result, "edited after the backup" in detail, "EUR 7.00 captured for edit 1" in detail) == (
        "review",
        True,
        True,
    )
    with pytest.raises(CommandRefused, match="omit the second payment"):
        add_lid(shop, payment)
    assert add_lid(shop) == "applied"
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="lid", quantity=1, amount=900)], payment=payment))
    shop.release()
    shop.ship()
    assert (sorted(charges(shop)), shop.repeated_keys(), shop.dead_letters()) == ([700, 900, TOTAL], [], {})
    assert kind or shop.differences() == []


@pytest.mark.parametrize("then", ["release", "cancel"])
def test_the_payment_of_a_lost_edit_is_not_kept_if_nobody_repeats_it(open_shop, then):
    shop = open_shop(None)
    backup = shop.back_up()
    add_lid(shop, "tok_second")
    shop.restore(backup)
    shop.recover()
    shop.do(c.ReleaseOrder("o1") if then == "release" else c.CancelOrder("o1"))
    shop.ship()
    assert sum(charges(shop)) - sum(shop.amounts("refunds")) == (TOTAL if then == "release" else 0)


@pytest.mark.parametrize("kind", [None, "saved card"])
@pytest.mark.parametrize("order_id", ["o2", "注" * 40], ids=["short ID", "hashed keys"])
def test_a_worker_finds_the_payment_of_a_lost_edit_after_a_failover(open_shop, kind, order_id):
    shop = open_shop(kind)
    shop.submit(stored_id := encode_id(order_id), payment_token=shop.own)
    backup = shop.back_up()
    shop.do(c.EditOrder(order_id, add=LID, payment=shop.own))
    shop.restore(backup, after=timedelta(minutes=1))
    shop.do(c.EditOrder(order_id, add=[c.NewLine(sku="lid", quantity=1, amount=900)], payment=shop.own))
    assert (charges(shop), shop.holds(stored_id), shop.dead_letters()) == ([700], ["RECOVERY"], {})


def test_a_lost_refund_of_a_refused_edit_does_not_lower_the_price(open_shop):
    shop = open_shop()
    backup = shop.back_up()
    add_lid(shop, shop.token("prepaid", 500))
    shop.restore(backup)
    shop.recover()
    for name in shop.holds():
        shop.do(c.ReleaseOrder("o1", name=name))
    assert finish(shop) == [TOTAL, 0]


@pytest.mark.slow
@pytest.mark.parametrize("kind", [None, "checkout"])
@pytest.mark.parametrize("ships", [False, True])
def test_a_backup_from_any_moment_of_an_edit_charges_each_amount_once(open_shop, kind, ships):
    shop = open_shop(kind)
    start = shop.store.head()
    add_lid(shop, shop.token("saved card") if kind else "tok_second")
    heads = [head for head in shop.commit_positions() if head > start]
    if ships:
        shop.ship()
    original, before = shop.store, charges(shop)
    for head in heads:
        shop.store = original
        shop.restore((head, shop.clock.now), after=timedelta(hours=25))
        shop.recover()
        shop.work()
        if shop.holds():
            shop.release()
        view = shop.view("o1")
        assert (outcome(shop), charges(shop), shop.dead_letters()) == ("applied", before, {}), head
        assert (balance(view).net_paid, bool(view.handed_over())) == (sum(before), ships), head


def test_the_time_limit_for_a_checkout_does_not_apply_to_a_slow_capture(open_shop, monkeypatch):
    shop = open_shop()
    shop.restart(payment_answer=timedelta(hours=1))
    pending = Pending(reference="pi_slow", after=timedelta(hours=1))
    with monkeypatch.context() as patch:
        patch.setattr(shop.router.payments, "capture", lambda _request: pending)
        patch.setattr(shop.router.payments, "inquire", lambda _request: pending)
        add_lid(shop, shop.token("checkout", 700))
        shop.advance(hours=2)
        assert (outcome(shop), shop.dead_letters()) == ("pending", {})
    shop.advance(hours=1)
    assert (outcome(shop), finish(shop)) == ("applied", [TOTAL, 700])


def test_a_refund_of_everything_leaves_out_the_payment_of_an_edit_that_is_about_to_be_applied(open_shop):
    shop = open_shop(None)
    shop.ship(lines={2: 1})
    worker = shop.worker(warehouses=shop.warehouses, steps=frozenset(Step) - {Step.CANCEL})  # that step applies edits
    with shop.delaying("o1"):
        add_lid(shop, "tok_second")
        for _ in range(20):
            shop.wake(worker, "o1")
            step_once(worker)
        assert (outcome(shop), shop.amounts("captures")) == ("pending", [3499, 700])
        assert shop.do(c.RefundOrder("o1"), dry_run=True).effect.refunded.amount == 3499


def test_an_expiring_authorization_covers_no_edit(open_shop):
    shop = open_shop(None)
    shop.do(c.EditOrder("o1", remove={1: 3}))
    shop.handler.execute(c.EditOrder("o1", add=LID), actor="staff")
    view = shop.view("o1")
    expiring = view_after(*payments.decide(payments.RecordExpiring(at=shop.store.now()), view.payment), view=view)
    assert (amount_due(view, view.order.editing), amount_due(expiring, view.order.editing)) == (0, 700)


def test_a_restore_does_not_take_the_recorded_payment_of_an_edit_for_a_lost_one(open_shop):
    shop = open_shop(None)
    add_lid(shop, "tok_second")
    shop.restore(shop.back_up())
    shop.recover()
    shop.work()
    assert (shop.holds(), shop.view("o1").payment.reserved_keys) == ([], frozenset())
    shop.ship()
    assert charges(shop) == [700, TOTAL]


def test_every_idempotency_key_of_the_payment_of_an_edit_names_the_order(open_shop):
    shop = open_shop(None)
    shop.reject_captures()
    add_lid(shop, "tok_second")
    keys = shop.view("o1").payment.surcharges[1].ended
    assert keys == ("o1:surcharge-1:auth:1", "o1:surcharge-1:capture:1", "o1:surcharge-1:void:1")


def test_a_late_response_does_not_change_the_captured_payment_of_an_edit(open_shop):
    shop = open_shop(None)
    add_lid(shop, "tok_second")
    view = shop.view("o1")
    capture = JobKey("o1", Step.SURCHARGE, part=1, ordinal=view.payment.surcharges[1].calls)
    result = conclude_surcharge(view, capture, Refused(code="late"), steps.Context(now=shop.store.now()))
    assert result.changes == ()


def test_a_swap_to_a_download_is_charged_after_a_capture_has_used_up_the_authorization(open_shop):
    shop = open_shop("saved card")
    lines = (
        OrderLine(number=1, sku="ebook", quantity=1, amount=1000, digital=True),
        OrderLine(number=2, sku="vase", quantity=2, amount=3000),
    )
    shop.submit("o2", lines=lines, payment_token=shop.token("saved card"))
    shop.do(c.EditOrder("o2", swap=[c.Swap(line=2, sku="ebook", quantity=1)]))
    assert shop.dead_letters() == {}
    received, _ = shop.at_stripe()
    assert sum(received) == 1000 + 1500


@pytest.mark.parametrize("is_repaid", [False, True])
def test_a_pending_edit_uses_the_price_of_cancelled_goods_only_until_staff_repay_it(open_shop, is_repaid):
    shop = open_shop(None, submit=False)
    shop.submit("o2", settled=(SettledElsewhere(by="Marketplace", amount=TOTAL),), payment_token="")
    shop.do(c.HoldOrder("o2", reason="HIGH_RISK_OF_FRAUD"))
    shop.do(c.EditOrder("o2", add=LID, payment="tok"))
    shop.do(c.CancelOrder("o2", lines={1: 1}))
    if is_repaid:
        shop.do(c.SettleMoneyOwed("o2", item="outside-334", note="by transfer"))
    shop.do(c.ReleaseOrder("o2", reason="HIGH_RISK_OF_FRAUD"))
    view = shop.view("o2")
    money = balance(view)
    assert view.order.edits[0].status == ("refused" if is_repaid else "applied")
    assert money.net_paid == money.goods == TOTAL - 334 + (0 if is_repaid else 700)
