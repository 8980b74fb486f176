"""Money that the shop holds can be refunded at any time, and nothing is refunded twice."""

from contextlib import suppress
from itertools import permutations

import pytest

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.pipeline.dead_letters import DeadLetterManager, Redrive, parse_filter
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.domain.errors import CommandRefused, Transient
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.outside import RefundPayment
from orderwright.domain.process.accounts.balance import balance, funding
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.values import OrderLine
from tests.features.recovery.dead_letters import confirm
from tests.kit.memory.dead_letters import MemoryDeadLetters
from tests.kit.orders import eur
from tests.kit.parameters import slow_after
from tests.kit.shop.checkouts import examplepay_shop, stripe_shop
from tests.kit.shop.pipeline import step_once

PRICES = {"cup": 6000, "pot": 3000, "lid": 2000}
SHIPPING = 490
TOTAL = 11_490
CANCEL_POT = c.CancelOrder("o1", lines={2: 1})


@pytest.fixture(params=[stripe_shop, examplepay_shop])
def shop(request):
    with request.param() as shop:
        shop.fill(cup=5)
        yield shop


def submit(shop, kind="prepaid", *, gift_card=0, digital="", excess=0):
    """Order a cup, which is in stock, and a pot and a lid, which are not. Return the payment."""
    lines = tuple(
        OrderLine(number=number, sku=sku, quantity=1, amount=amount, digital=sku == digital)
        for number, (sku, amount) in enumerate(PRICES.items(), 1)
    )
    token = shop.provider.token(kind, TOTAL - gift_card + excess) if gift_card < TOTAL else ""
    settled = (SettledElsewhere(by="Gift card", amount=gift_card),) if gift_card else ()
    shop.submit(lines=lines, shipping=eur(SHIPPING), total=eur(TOTAL), payment_token=token, settled=settled)
    return token


def refunds(shop):
    return sorted(amount for _, amount in shop.provider.refunds())


def finish(shop):
    """Ship the rest, and return what the shop keeps at the provider."""
    shop.ship()
    shop.fill(pot=5, lid=5)
    shop.ship()
    money = balance(shop.view("o1"))
    received = shop.provider.received()
    assert shop.view("o1").order.closed
    assert (money.received, money.refunded, money.due) == (received, sum(refunds(shop)), 0)
    return received - sum(refunds(shop))


def recommended(shop):
    return [item.actions[0].name for item in order_items(shop.view("o1"))]


@pytest.mark.slow
@pytest.mark.parametrize("reduction", [CANCEL_POT, c.EditOrder("o1", remove={2: 1})], ids=["cancellation", "edit"])
@pytest.mark.parametrize("is_held", [False, True])
def test_a_reduction_is_refunded_while_other_goods_wait(shop, reduction, is_held):
    submit(shop)
    if is_held:
        shop.do(c.HoldOrder("o1"))
    effect = shop.do(reduction).effect
    assert (effect.refunded, effect.refund_condition) == (eur(3000), "")
    assert refunds(shop) == [3000]
    if is_held:
        shop.release()
    assert finish(shop) == TOTAL - 3000
    assert shop.items() == []


def test_each_cancellation_gets_its_own_refund(shop):
    submit(shop)
    shop.do(CANCEL_POT)
    assert shop.do(c.CancelOrder("o1", lines={3: 1})).effect.refunded == eur(2000)
    assert shop.do(c.CancelOrder("o1")).effect.refunded == eur(6490)
    assert refunds(shop) == [2000, 3000, 6490]


def test_staff_cannot_refund_cancelled_goods_again(shop):
    submit(shop)
    shop.ship()
    shop.do(CANCEL_POT)
    with pytest.raises(CommandRefused, match="already approved the refund for the cancelled goods"):
        shop.do(c.RefundOrder("o1", amount=3000, reason="not_sent"))
    assert finish(shop) == TOTAL - 3000


@pytest.mark.parametrize("reason", ["not_sent", "goodwill"])
@pytest.mark.parametrize("sequence", slow_after(2, permutations(["ship", "cancel", "refund", "work"])), ids="-".join)
def test_cancelled_goods_are_refunded_once_in_any_sequence(shop, sequence, reason):
    submit(shop)
    commands = {
        "ship": c.ShipParcel("o1", parcel=1, tracking="T1"),
        "cancel": CANCEL_POT,
        "refund": c.RefundOrder("o1", amount=3000, reason=reason),
    }
    for step in sequence:
        if step == "work":
            shop.work()
        else:
            with suppress(CommandRefused):
                shop.handler.execute(commands[step], actor="staff")
    shop.work()
    assert sum(refunds(shop)) == 3000
    if "refund-2" in shop.items():
        shop.do(c.WithdrawRefund("o1", number=2))
    shop.do(c.CancelOrder("o1", lines={3: 1}))
    assert sum(refunds(shop)) == 5000
    assert shop.items() == []


def test_the_difference_is_refunded_once_staff_confirm_that_they_paid_a_part(shop):
    submit(shop)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1000, reason="not_sent"))
    shop.do(CANCEL_POT)
    [item] = order_items(shop.view("o1"))
    assert "already got back EUR 10.00" in item.problem
    assert refunds(shop) == [1000]
    shop.do(c.WithdrawRefund("o1", number=2))
    assert refunds(shop) == [1000, 2000]
    assert shop.take_back("o1", {1: 1}).refunded == eur(6000)


def test_an_unreported_refund_at_the_provider_counts_toward_each_cancellation(shop):
    payment = submit(shop)
    shop.provider.refund(payment, 3000)
    shop.do(CANCEL_POT)
    shop.provider.refund(payment, 2000)
    shop.do(c.CancelOrder("o1", lines={3: 1}))
    assert refunds(shop) == [2000, 3000]


def ship_everything(shop):
    shop.fill(pot=1, lid=1)
    payment = submit(shop)
    shop.ship()
    return payment


@pytest.mark.parametrize("is_same_refund", [True, False])
@pytest.mark.parametrize("is_return", [True, False])
def test_a_refund_by_staff_waits_for_a_decision_after_an_unreported_refund_at_the_provider(
    shop, is_return, is_same_refund
):
    shop.provider.refund(ship_everything(shop), 2000)
    if is_return:
        shop.take_back("o1", {3: 1})
    else:
        shop.do(c.RefundOrder("o1", lines={3: 1}))
    assert refunds(shop) == [2000]
    [item] = [item for item in order_items(shop.view("o1")) if item.key == "refund-1"]
    assert "already got back EUR 20.00" in item.problem

    if is_same_refund:
        shop.do(c.WithdrawRefund("o1", number=1))
    else:
        [job] = shop.dead_letters()
        confirm(shop, job)
    assert refunds(shop) == ([2000] if is_same_refund else [2000, 2000])
    assert (shop.items(), shop.dead_letters()) == ([] if is_return and is_same_refund else ["shortfall-2000"], {})


@pytest.mark.parametrize(("terms", "retried"), [("step=refund", 0), ("order=o1 step=refund", 1)])
def test_a_bulk_retry_skips_a_refund_that_may_repeat_another_unless_it_names_the_order(shop, terms, retried):
    shop.provider.refund(ship_everything(shop), 2000)
    shop.do(c.RefundOrder("o1", lines={3: 1}))
    manager = DeadLetterManager(
        store=shop.store,
        dead_letters=MemoryDeadLetters(shop.store),
        publisher=None,
        send_wakeups=shop.send_wakeups,
        policy=shop.policy,
        warehouses=(),
        messages=None,
    )
    staff = Operator(by="staff", reason="the outage is over")
    redrive = Redrive(source=manager, decide=lambda ids: manager.retry(ids, staff), wait=lambda _: False)
    tally = redrive.run(parse_filter(terms, now=shop.store.now()), shop.store.now())
    assert (tally.total, tally.done) == (1, retried)


def test_a_worker_repeats_a_failed_refund_at_the_provider_for_cancelled_goods_and_staff_do_not(shop):
    refund = shop.provider.refund(submit(shop), 3000)
    shop.do(CANCEL_POT)
    shop.release()
    shop.provider.fail(refund)
    shop.do(SyncPayment("o1"))
    assert refunds(shop) == [3000]
    assert shop.items() == []


@pytest.mark.parametrize(("terms", "amount"), [({"amount": 500}, 500), ({"shipping": True}, SHIPPING)])
def test_an_order_ships_after_a_refund_before_its_first_parcel(shop, terms, amount):
    submit(shop)
    shop.do(c.RefundOrder("o1", **terms))
    assert refunds(shop) == [amount]
    assert finish(shop) == TOTAL - amount
    assert shop.items() == []
    assert shop.do(c.RefundOrder("o1")).effect.refunded == eur(TOTAL - amount)
    assert sum(refunds(shop)) == TOTAL


def test_a_goodwill_refund_does_not_cover_goods_that_are_cancelled_later(shop):
    submit(shop)
    shop.do(c.RefundOrder("o1", amount=500))
    shop.do(CANCEL_POT)
    assert refunds(shop) == [500, 3000]
    shop.do(c.CancelOrder("o1"))
    assert finish(shop) == 0
    assert shop.items() == []


@pytest.mark.parametrize("gift_card", [0, TOTAL])
def test_refunded_shipping_is_not_refunded_again_when_only_a_download_remains(shop, gift_card):
    submit(shop, digital="lid", gift_card=gift_card)
    shop.do(c.RefundOrder("o1", shipping=True))
    effect = shop.do(c.CancelOrder("o1")).effect
    money = balance(shop.view("o1"))
    assert money.net_paid - money.owed == 2000
    assert (effect.refunded or effect.owed) == eur(9000)


@pytest.mark.parametrize("lid_stays", [True, False])
@pytest.mark.parametrize("gift_card", slow_after(2, [0, 200, 2000, 2200, 5000, TOTAL]))
def test_shipping_that_staff_repay_outside_the_gateway_is_not_refunded_again(shop, gift_card, lid_stays):
    submit(shop, digital="lid" if lid_stays else "", gift_card=gift_card)
    shop.do(c.RefundOrder("o1", shipping=True, outside_gateway=True))
    shop.do(c.CancelOrder("o1"))
    money = balance(shop.view("o1"))
    assert money.net_paid - money.owed == (2000 if lid_stays else 0)
    assert money.owed_outside >= SHIPPING


@pytest.mark.parametrize("gift_card", [0, TOTAL])
def test_staff_cannot_refund_the_shipping_that_a_cancellation_has_returned(shop, gift_card):
    submit(shop, digital="lid", gift_card=gift_card)
    shop.do(c.CancelOrder("o1"))
    with pytest.raises(CommandRefused, match="no shipping fee to refund"):
        shop.do(c.RefundOrder("o1", shipping=True))


def test_the_shipping_cannot_be_refunded_from_the_capture_of_a_download(shop):
    submit(shop, "saved card", digital="lid")
    with pytest.raises(CommandRefused, match="not charged yet"):
        shop.do(c.RefundOrder("o1", shipping=True))
    shop.ship()
    shop.do(c.RefundOrder("o1", shipping=True))
    assert refunds(shop) == [SHIPPING]


def test_a_full_refund_of_the_shipped_goods_does_not_repeat_the_shipping(shop):
    submit(shop)
    shop.do(c.RefundOrder("o1", shipping=True))
    shop.ship()
    assert shop.do(c.RefundOrder("o1")).effect.refunded == eur(6000)


@pytest.mark.parametrize("terms", [{}, {"lines": {2: 1}}, {"amount": 3000, "reason": "not_sent"}])
def test_goods_that_will_ship_are_refunded_only_by_cancelling_them(shop, terms):
    submit(shop)
    with pytest.raises(CommandRefused, match="cancel them"):
        shop.do(c.RefundOrder("o1", **terms))


def test_a_refund_of_the_whole_payment_holds_the_unshipped_goods(shop):
    submit(shop)
    shop.do(c.RefundOrder("o1", amount=TOTAL))
    assert recommended(shop) == ["cancel_order"]
    shop.do(c.CancelOrder("o1"))
    assert refunds(shop) == [TOTAL]
    assert shop.items() == []


@pytest.mark.parametrize(("amount", "action"), [(500, "release_hold"), (2000, "cancel_order")])
def test_only_a_refund_at_the_provider_that_can_be_for_goods_recommends_a_cancellation(shop, amount, action):
    shop.provider.refund(submit(shop), amount)
    shop.do(SyncPayment("o1"))
    assert recommended(shop) == [action]


def test_the_rest_is_cancelled_after_staff_refund_the_shipped_goods_for_a_fraud_warning(shop):
    payment = submit(shop)
    shop.ship()
    shop.provider.warn_of_fraud(payment)
    shop.do(SyncPayment("o1"))
    shop.do(c.RefundOrder("o1"))
    assert refunds(shop) == [6490]
    assert recommended(shop)[-1] == "cancel_order"
    shop.do(c.CancelOrder("o1"))
    assert finish(shop) == 0


def test_an_edit_cannot_use_money_that_was_refunded(shop):
    submit(shop)
    shop.do(CANCEL_POT)
    edit = c.EditOrder(
        "o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], payment=shop.provider.token("prepaid", 700)
    )
    assert shop.do(edit).effect.surcharge == eur(700)
    assert finish(shop) == TOTAL - 3000 + 700


def test_the_authorization_pays_for_goods_that_are_added_after_the_credit_was_refunded(shop):
    submit(shop, "checkout")
    shop.do(
        c.EditOrder(
            "o1", add=[c.NewLine(sku="pot", quantity=1, amount=9000)], payment=shop.provider.token("prepaid", 9000)
        )
    )
    shop.do(c.CancelOrder("o1", lines={2: 1, 3: 1, 4: 1}))
    assert refunds(shop) == [9000 - 6490]
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=5000)]))
    assert finish(shop) == 6490 + 5000


def test_a_cancelled_order_is_refunded_while_an_edit_waits_for_its_payment(shop):
    submit(shop)
    unpaid = shop.provider.token("unpaid", 700)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], payment=unpaid))
    shop.do(c.CancelOrder("o1"))
    assert shop.view("o1").order.editing
    assert refunds(shop) == [TOTAL]


def test_an_edit_stops_waiting_for_an_unpaid_checkout(shop):
    submit(shop)
    unpaid = shop.provider.token("unpaid", 700)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], payment=unpaid))
    shop.advance(days=4)
    assert not shop.view("o1").order.editing
    assert finish(shop) == TOTAL


def test_an_edit_cannot_use_the_payment_of_its_order_again(shop):
    payment = submit(shop)
    with suppress(CommandRefused):  # only a worker can recognize an encrypted token
        shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], payment=payment))
    assert finish(shop) == TOTAL
    assert balance(shop.view("o1")).goods == TOTAL


def test_a_refund_avoids_the_payment_that_was_lost_in_a_dispute(shop):
    first = submit(shop)
    second = shop.provider.token("prepaid", 2000)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=2000)], payment=second))
    shop.provider.lose_dispute(second)
    shop.do(c.CancelOrder("o1"))
    assert shop.provider.refunds() == [(first, TOTAL)]
    assert shop.items() == []


def test_the_refund_of_a_return_does_not_hide_an_overpayment(shop):
    shop.fill(pot=1)
    shop.submit(payment_token=shop.provider.token("prepaid", 4499 + 600))
    shop.release()
    shop.ship()
    shop.take_back("o1", {2: 1})
    assert shop.items() == ["overpayment-600"]


@pytest.mark.parametrize("repaid", [0, 200])
@pytest.mark.parametrize(
    ("change", "refunded"),
    [(None, 0), (CANCEL_POT, 3000), (c.EditOrder("o1", remove={2: 1}), 3000), (c.CancelOrder("o1"), TOTAL)],
    ids=["no change", "partial cancellation", "edit", "cancellation"],
)
def test_an_overpayment_that_the_shop_keeps_is_never_refunded(shop, repaid, change, refunded):
    submit(shop, excess=600)
    shop.release()
    shop.do(c.SettleMoneyOwed("o1", item="overpayment-600", amount=repaid, keep_rest=True, note="a fee"))
    assert shop.items() == []
    if change:
        shop.do(change)
    assert finish(shop) == TOTAL + 600 - refunded
    money = balance(shop.view("o1"))
    assert (money.paid, money.returned, money.owed) == (TOTAL + 600, repaid + refunded, 0)
    assert shop.items() == []


@pytest.mark.parametrize(("keep_rest", "refunded"), [(True, []), (False, [490])])
def test_a_won_dispute_refunds_only_what_is_neither_repaid_nor_kept(keep_rest, refunded):
    with stripe_shop() as shop:
        dispute = shop.stripe.dispute(submit(shop))
        shop.do(SyncPayment("o1"))
        shop.do(c.CancelOrder("o1"))
        shop.do(c.SettleMoneyOwed("o1", item=f"overpayment-{TOTAL}", amount=11_000, keep_rest=keep_rest, note="paid"))
        shop.stripe.set_status(dispute, "won")
        shop.do(SyncPayment("o1"))
        assert refunds(shop) == refunded
        money = balance(shop.view("o1"))
        assert (money.returned, money.owed, shop.items()) == (11_000 + sum(refunded), 0, [])


@pytest.mark.parametrize(("repaid", "items"), [(0, []), (11_000, ["shortfall-11000"])])
def test_a_lost_dispute_returns_only_the_repaid_money_twice_and_not_the_kept_money(repaid, items):
    with stripe_shop() as shop:
        dispute = shop.stripe.dispute(submit(shop))
        shop.do(SyncPayment("o1"))
        shop.do(c.CancelOrder("o1"))
        shop.do(c.SettleMoneyOwed("o1", item=f"overpayment-{TOTAL}", amount=repaid, keep_rest=True, note="a fee"))
        shop.stripe.set_status(dispute, "lost")
        shop.do(SyncPayment("o1"))
        money = balance(shop.view("o1"))
        assert (money.returned, money.owed, refunds(shop)) == (TOTAL + repaid, 0, [])
        assert shop.items() == items


@pytest.mark.parametrize(("lost", "unpaid"), [(600, 0), (3000, 2400)])
def test_kept_money_covers_a_lost_dispute_before_goods_count_as_unpaid(lost, unpaid):
    with stripe_shop() as shop:
        payment = submit(shop, excess=600)
        shop.do(c.SettleMoneyOwed("o1", item="overpayment-600", amount=0, keep_rest=True, note="a fee"))
        shop.stripe.set_status(shop.stripe.dispute(payment, amount=lost), "lost")
        shop.do(SyncPayment("o1"))
        assert funding(shop.view("o1"), TOTAL).unpaid == unpaid


def test_a_cancellation_frees_the_gateway_first_and_then_the_gift_card(shop):
    submit(shop, gift_card=TOTAL - 1000)
    shop.do(CANCEL_POT)
    money = balance(shop.view("o1"))
    assert (money.paid, money.refunded, money.owed, money.goods) == (TOTAL, 1000, 2000, TOTAL - 3000)
    shop.do(c.SettleMoneyOwed("o1", item="outside-2000", note="credited"))
    money = balance(shop.view("o1"))
    assert (money.net_paid, money.owed) == (money.goods, 0)


def test_a_cancellation_that_is_repeated_after_a_restore_refunds_nothing_more(shop):
    submit(shop)
    backup = shop.back_up()
    shop.do(CANCEL_POT)
    shop.restore(backup)
    shop.do(CANCEL_POT)
    shop.release()
    assert finish(shop) == TOTAL - 3000


@pytest.mark.slow
@pytest.mark.parametrize(
    ("amounts", "cancellations"),
    [([5000], [{2: 1}, {3: 1}]), ([3000, 2000], [{2: 1, 3: 1}]), ([3000], [{2: 1, 3: 1}]), ([2521], [{2: 1, 3: 1}])],
)
def test_staff_are_asked_if_their_refunds_are_near_the_price_of_any_cancelled_goods(shop, amounts, cancellations):
    submit(shop)
    for amount in amounts:
        shop.do(c.RefundOrder("o1", amount=amount))
    for lines in cancellations:
        assert shop.do(c.CancelOrder("o1", lines=lines)).effect.refund_condition.startswith("once you confirm")
        assert refunds(shop) == sorted(amounts)
        shop.do(c.WithdrawRefund("o1", number=len(shop.view("o1").payment.refunds)))
    assert finish(shop) == TOTAL - 5000
    assert shop.items() == []


def test_staff_cannot_refund_a_part_of_the_cancelled_goods_again(shop):
    submit(shop)
    shop.ship()
    shop.do(c.CancelOrder("o1"))
    with pytest.raises(CommandRefused, match="already approved"):
        shop.do(c.RefundOrder("o1", amount=3000, reason="not_sent"))


def test_a_refund_for_returned_goods_cannot_use_the_money_for_unshipped_ones(shop):
    submit(shop)
    shop.ship()
    shop.take_back("o1", {1: 1})
    with pytest.raises(CommandRefused, match="only EUR 4.90"):
        shop.do(c.RefundOrder("o1", amount=4000, reason="returned"))


def test_several_refunds_that_return_the_whole_payment_hold_the_unshipped_goods(shop):
    submit(shop)
    shop.do(c.RefundOrder("o1", amount=5000))
    shop.ship()
    shop.do(c.RefundOrder("o1"))
    assert recommended(shop) == ["cancel_order"]


def test_a_refund_is_not_sent_again_after_staff_have_paid_it_at_the_provider(shop):
    payment = submit(shop)
    shop.world.faults[RefundPayment] = [Transient("the provider is unavailable")]
    send = shop.world.faults[RefundPayment]
    shop.handler.execute(CANCEL_POT, actor="staff")
    while send:
        shop.wake(shop.workers[0], "o1")
        step_once(shop.workers[0])
    shop.provider.refund(payment, 3000)
    shop.do(SyncPayment("o1"))
    shop.advance(hours=1)
    assert refunds(shop) == [3000]
    assert "refund-1" in shop.items()


def test_staff_are_asked_about_a_coupon_at_the_provider_that_reduces_the_refund_for_cancelled_goods(shop):
    shop.provider.refund(submit(shop), 500)
    shop.do(CANCEL_POT)
    shop.release()
    assert refunds(shop) == [500, 2500]
    assert shop.items() == ["deducted-500"]
    shop.do(c.RefundOrder("o1", amount=500))
    shop.do(c.DismissItem("o1", item="deducted-500", note="refunded"))
    assert finish(shop) == TOTAL - 3500
    assert shop.items() == []


@pytest.mark.parametrize("was_read", [False, True])
def test_a_restore_finds_the_refund_of_an_order_that_was_cancelled_before_its_authorization(shop, was_read):
    shop.slow.add("o1")
    submit(shop)
    if was_read:
        shop.do(c.HoldOrder("o1"))
        shop.slow.clear()
        shop.do(SyncPayment("o1"))
    backup = shop.back_up()
    shop.do(c.CancelOrder("o1"))
    shop.slow.clear()
    shop.work()
    assert refunds(shop) == [TOTAL]
    shop.restore(backup)
    if was_read:
        shop.do(c.ReleaseOrder("o1"))
    shop.work()
    assert shop.view("o1").order.holds
    assert not any(parcel.picking for parcel in shop.view("o1").fulfillments.values())
    assert balance(shop.view("o1")).refunded == TOTAL
    shop.do(c.CancelOrder("o1"))
    assert shop.view("o1").order.closed
    assert shop.items() == []
    money = balance(shop.view("o1"))
    assert (money.received, money.refunded, refunds(shop)) == (TOTAL, TOTAL, [TOTAL])


def test_goods_that_ship_after_a_restore_has_lost_their_cancellation_are_a_shortfall(shop):
    submit(shop)
    backup = shop.back_up()
    shop.do(CANCEL_POT)
    shop.restore(backup)
    shop.work()
    assert "EUR 30.00 of their price has gone back" in order_items(shop.view("o1"))[0].action
    shop.release()
    finish(shop)
    assert shop.items() == ["shortfall-3000"]


def test_the_advice_deducts_the_refund_of_a_lost_parcel_whose_shipment_was_reported_late(shop):
    shop.provider.refund(submit(shop), 6000)
    shop.do(SyncPayment("o1"))
    shop.release(confirm=True)
    shop.ship(outcome="lost")
    [item] = [item for item in order_items(shop.view("o1")) if item.kind == "undelivered"]
    assert item.actions[0].earlier_refunds == "deduct"


@pytest.mark.slow
@pytest.mark.parametrize(("amount", "is_finished"), [(2521, False), (3000, False), (3000, True)])
def test_a_refund_that_resembles_the_automatic_one_waits_and_cannot_be_recorded_as_paid(shop, amount, is_finished):
    submit(shop)
    shop.do(CANCEL_POT)
    if is_finished:
        finish(shop)
    assert "waits in the needs-attention list" in shop.do(c.RefundOrder("o1", amount=amount)).notice
    with pytest.raises(CommandRefused, match="withdraw the refund"):
        shop.do(c.SettleMoneyOwed("o1", item="refund-2", note="refunded earlier"))
    assert refunds(shop) == [3000]
    shop.do(c.WithdrawRefund("o1", number=2))
    shop.do(c.RefundOrder("o1", amount=amount, reason="other"))
    assert sum(refunds(shop)) == 3000 + amount


def test_goodwill_that_exceeds_the_gateways_share_after_a_cancellation_is_owed_outside(shop):
    submit(shop, gift_card=TOTAL - 2490)
    shop.do(c.RefundOrder("o1", amount=1000, reason="other"))
    effect = shop.do(CANCEL_POT).effect
    assert (effect.refunded, effect.owed) == (eur(1490), eur(1510))
    assert balance(shop.view("o1")).owed_outside == 1510
    shop.do(c.CancelOrder("o1"))
    assert (refunds(shop), balance(shop.view("o1")).owed) == ([1000, 1490], TOTAL - 2490)
