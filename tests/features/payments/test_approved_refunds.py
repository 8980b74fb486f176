"""Every refund has one limit, one way to withdraw it and one question about earlier refunds, in both accounts."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.back_office.reports.sales_journal import entries
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.earlier_refunds import unitemized
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.values import OrderLine
from tests.kit.orders import eur
from tests.kit.shop.checkouts import stripe_shop

CUP = 2380
POT = 2140
TOTAL = 2 * CUP + POT + 595


@pytest.fixture
def shop():
    with stripe_shop() as shop:
        yield shop


def order(shop, *, outside=0, pots=1, ship=True):
    """Order two cups and a pot, and return the payment at the provider."""
    shop.fill(cup=2, **({"pot": pots} if pots else {}))
    lines = (
        OrderLine(number=1, sku="cup", quantity=2, amount=2 * CUP),
        OrderLine(number=2, sku="pot", quantity=1, amount=POT),
    )
    token = shop.provider.token("prepaid", TOTAL - outside) if outside < TOTAL else ""
    settled = (SettledElsewhere(by="PayPal", amount=outside),) if outside else ()
    shop.submit(lines=lines, shipping=eur(595), total=eur(TOTAL), payment_token=token, settled=settled)
    if ship:
        shop.ship()
    return token


def refund(shop, **terms):
    return shop.do(c.RefundOrder("o1", **terms)).effect


def decide(shop, item, answer):
    return shop.do(c.DecideRefund("o1", item=item, earlier_refunds=answer)).effect


def repay(shop):
    [item] = shop.items()
    shop.do(c.SettleMoneyOwed("o1", item=item, note="credited"))


def at_provider(shop):
    return sum(amount for _, amount in shop.provider.refunds())


def owed(shop):
    return balance(shop.view("o1")).owed


def sales(shop):
    return sum(entry.amounts.total for _, _, entry in entries("o1", shop.store.read_orders(["o1"])))


@pytest.mark.parametrize("ship", [True, False])
@pytest.mark.parametrize("by_card", [0, 200])
def test_a_refund_by_amount_is_owed_as_far_as_the_gateway_cannot_pay_it(shop, by_card, ship):
    order(shop, outside=TOTAL - by_card, ship=ship)
    assert refund(shop, amount=500).owed == eur(500 - by_card)
    assert (at_provider(shop), owed(shop)) == (by_card, 500 - by_card)
    with pytest.raises(CommandRefused, match="only EUR 69.95"):
        refund(shop, amount=TOTAL - 499)
    repay(shop)
    shop.ship()
    assert sales(shop) == TOTAL - 500
    with pytest.raises(CommandRefused, match="EUR 5.00"):
        shop.take_back("o1", {2: 1})


def test_a_refund_of_the_whole_outside_payment_holds_the_goods_and_is_owed_once(shop):
    order(shop, outside=TOTAL, ship=False)
    refund(shop, amount=TOTAL)
    assert shop.view("o1").order.holds
    shop.do(c.CancelOrder("o1"))
    assert owed(shop) == TOTAL


def test_store_credit_lowers_the_sales_and_is_not_refunded_again(shop):
    order(shop)
    assert shop.take_back("o1", {2: 1}, outside_gateway=True).owed == eur(POT)
    assert (at_provider(shop), owed(shop)) == (0, POT)
    repay(shop)
    assert sales(shop) == TOTAL - POT
    with pytest.raises(CommandRefused, match="0 paid unit"):
        refund(shop, lines={2: 1})
    assert refund(shop).refunded == eur(TOTAL - POT)


@pytest.mark.parametrize("by_card", [0, 200])
def test_an_unpaid_refund_is_withdrawn_whole(shop, by_card):
    order(shop, outside=TOTAL - by_card)
    assert shop.handler.execute(c.RefundOrder("o1", lines={2: 1}), actor="staff").effect.refund_number == 1
    assert shop.do(c.WithdrawRefund("o1", number=1)).effect.withdrawn == eur(POT)
    assert not shop.do(c.WithdrawRefund("o1", number=1)).applied
    assert (at_provider(shop), owed(shop), shop.items(), sales(shop)) == (0, 0, [], TOTAL)
    assert refund(shop, lines={2: 1}).refund_number == 2


def test_a_repaid_refund_cannot_be_withdrawn_but_a_later_one_can(shop):
    order(shop, outside=TOTAL)
    refund(shop, lines={1: 1})
    repay(shop)
    refund(shop, lines={1: 1})
    with pytest.raises(CommandRefused, match="already paid"):
        shop.do(c.WithdrawRefund("o1", number=1))
    shop.do(c.WithdrawRefund("o1", number=2))
    assert (owed(shop), sales(shop)) == (0, TOTAL - CUP)


def test_refunds_in_both_accounts_share_one_sequence_of_numbers(shop):
    order(shop)
    numbers = [refund(shop, amount=100 + n, outside_gateway=n != 2).refund_number for n in (1, 2, 3)]
    assert numbers == [1, 2, 3]
    assert shop.do(c.WithdrawRefund("o1", number=3)).effect.withdrawn == eur(103)


@pytest.mark.parametrize("earlier", [1800, POT])
@pytest.mark.parametrize("answer", ["deduct", "ignore"])
@pytest.mark.parametrize("source", ["provider", "gateway", "outside"])
def test_a_refund_of_goods_asks_about_money_that_named_none(shop, source, answer, earlier):
    payment = order(shop, outside=TOTAL if source == "outside" else 0)
    if source == "provider":
        shop.provider.refund(payment, earlier)
        shop.do(SyncPayment("o1"))
    else:
        refund(shop, amount=earlier)
    with pytest.raises(CommandRefused) as refusal:
        refund(shop, lines={2: 1})
    assert refusal.value.code == "earlier_refund"

    command = c.RefundOrder("o1", lines={2: 1}, earlier_refunds=answer)
    assert [shop.handler.execute(command, actor="staff", key="k").status for _ in "12"] == ["applied", "duplicate"]
    shop.work()
    assert at_provider(shop) + owed(shop) == POT + (earlier if answer == "ignore" else 0)
    with pytest.raises(CommandRefused, match="0 paid unit"):
        shop.do(command)
    if answer == "deduct":
        refund(shop, lines={1: 1})
        assert at_provider(shop) + owed(shop) == POT + CUP


@pytest.mark.parametrize(("answer", "total"), [(None, 500 + POT), ("deduct", POT)])
def test_a_small_goodwill_refund_needs_no_answer_but_can_be_deducted(shop, answer, total):
    order(shop)
    refund(shop, amount=500)
    refund(shop, lines={2: 1}, earlier_refunds=answer)
    assert at_provider(shop) == total


def test_a_withdrawal_undoes_a_deduction(shop):
    order(shop)
    refund(shop, amount=POT)
    number = refund(shop, lines={2: 1}, earlier_refunds="deduct").refund_number
    shop.do(c.WithdrawRefund("o1", number=number))
    assert refund(shop, lines={1: 1}, earlier_refunds="deduct").refunded == eur(CUP - POT)


@pytest.mark.parametrize("earlier", [CUP, 1000])
@pytest.mark.parametrize("answer", ["deduct", "ignore", "withdraw"])
def test_a_return_that_waits_for_a_refund_at_the_provider_has_one_item(shop, answer, earlier):
    shop.provider.refund(order(shop), earlier)
    shop.take_back("o1", {1: 2})
    assert shop.items() == ["refund-1"]
    effect = (
        shop.do(c.WithdrawRefund("o1", number=1)).effect if answer == "withdraw" else decide(shop, "refund-1", answer)
    )
    total = 2 * CUP + (earlier if answer == "ignore" else 0)
    assert (effect.refunded, at_provider(shop), sales(shop)) == (eur(total - earlier), total, TOTAL - total)
    assert shop.items() == ([f"shortfall-{earlier}"] if answer == "ignore" else [])
    assert not shop.dead_letters()
    with pytest.raises(CommandRefused, match="0 paid unit"):
        refund(shop, lines={1: 1})


def test_a_dismissed_shortfall_is_listed_when_it_occurs_again(shop):
    payment = order(shop)
    dismiss = c.DismissItem("o1", item=f"shortfall-{CUP}", note="intended")
    refund_at_provider(shop, payment, CUP)
    assert shop.do(dismiss).applied
    shop.take_back("o1", {1: 1}, earlier_refunds="deduct")
    assert not shop.do(dismiss).applied
    refund_at_provider(shop, payment, CUP)
    assert shop.items() == [dismiss.item]
    assert shop.do(dismiss).applied
    assert (shop.items(), at_provider(shop)) == ([], 2 * CUP)


def test_a_shortfall_stays_dismissed_during_an_unrelated_refund(shop):
    refund_at_provider(shop, order(shop), 500)
    shop.do(c.DismissItem("o1", item="shortfall-500", note="intended"))
    shop.take_back("o1", {1: 1}, earlier_refunds="ignore")
    assert (shop.items(), at_provider(shop)) == ([], 500 + CUP)


def test_a_dismissal_does_not_apply_the_other_rules_to_each_past_state(shop, monkeypatch):
    refund_at_provider(shop, order(shop), 500)
    shop.do(c.DismissItem("o1", item="shortfall-500", note="intended"))
    refund(shop, amount=100, earlier_refunds="ignore")
    states = []

    def other_rule(view):
        states.append(view.versions)
        return []

    monkeypatch.setattr("orderwright.domain.process.payments.attention.dispute_items", other_rule)
    assert shop.items() == []
    assert states[0] == states[-1] == shop.view("o1").versions
    assert len(states) == 2


def test_the_notice_says_which_refund_waits(shop):
    shop.provider.refund(order(shop), 500)
    refund(shop, lines={2: 1})
    notice = shop.do(c.RefundOrder("o1", amount=100)).notice
    assert notice == "Refund 2 needs no decision. The earlier refund 1 is still in the needs-attention list."
    assert at_provider(shop) == 600
    assert str(decide(shop, "refund-1", "deduct")) == "refund EUR 16.40 instead of EUR 21.40"


def test_the_withdrawal_of_a_waiting_refund_without_a_return_pays_nothing(shop):
    shop.provider.refund(order(shop), 500)
    refund(shop, lines={1: 2})
    shop.do(c.WithdrawRefund("o1", number=1))
    assert at_provider(shop) == 500


def test_a_deduction_that_is_repeated_after_a_restore_pays_the_difference_once(shop):
    shop.provider.refund(order(shop), 500)
    refund(shop, lines={2: 1})
    backup = shop.back_up()
    decide(shop, "refund-1", "deduct")
    shop.restore(backup)
    shop.work()
    with pytest.raises(CommandRefused, match="no open question"):
        decide(shop, "refund-1", "deduct")
    shop.do(c.WithdrawRefund("o1", number=1))
    assert at_provider(shop) == POT


@pytest.mark.parametrize(("answer", "total"), [("deduct", POT), ("ignore", POT + 2000)])
@pytest.mark.parametrize("item", ["refund-2", "deducted-2000"])
def test_a_cancellation_asks_the_same_question(shop, item, answer, total):
    payment = order(shop, pots=0)
    if item == "refund-2":
        refund(shop, amount=2000)
    else:
        shop.provider.refund(payment, 2000)
    shop.do(c.CancelOrder("o1"))
    assert shop.items() == [item]
    decide(shop, item, answer)
    assert (at_provider(shop), shop.items(), shop.dead_letters()) == (total, [], {})


@pytest.mark.parametrize("outside", [0, TOTAL])
def test_an_amount_close_to_the_price_of_cancelled_goods_needs_an_answer_after_the_last_parcel(shop, outside):
    order(shop, outside=outside, pots=0)
    shop.do(c.CancelOrder("o1"))
    with pytest.raises(CommandRefused, match="already approved"):
        refund(shop, amount=2400, reason="not_sent")
    refund(shop, amount=2400, reason="not_sent", earlier_refunds="ignore")
    assert at_provider(shop) + owed(shop) == POT + 2400


def test_a_refund_that_is_settled_after_one_at_the_provider_counts_once(shop):
    shop.provider.refund(order(shop), TOTAL)
    refund(shop)
    shop.do(c.SettleMoneyOwed("o1", item="refund-1", note="refunded at the provider"))
    assert fold_order(shop.store.read_orders(["o1"])).refunded == TOTAL


@pytest.mark.slow
@pytest.mark.parametrize(("answer", "total"), [("deduct", POT), ("ignore", POT + 2000)])
@pytest.mark.parametrize(
    ("outside", "is_store_credit", "is_repaid", "item"),
    [
        (TOTAL, False, False, "cancelled-1"),
        (TOTAL, False, True, "cancelled-1"),
        (TOTAL - 2000, False, False, "cancelled-1"),
        (TOTAL - 800, False, False, "cancelled-1"),
        (5000, False, False, "refund-2"),
        (0, True, True, "refund-2"),
    ],
)
def test_a_cancellation_asks_once_whichever_account_pays(
    shop, *, outside, is_store_credit, is_repaid, item, answer, total
):
    order(shop, outside=outside, pots=0)
    refund(shop, amount=2000, outside_gateway=is_store_credit)
    if is_repaid:
        repay(shop)
    shop.do(c.CancelOrder("o1"))
    assert item in shop.items()
    assert sum(each.amount.amount for each in money_owed(shop.view("o1"))) == owed(shop)
    assert all(each.action.startswith("First decide") for each in money_owed(shop.view("o1")) if each.debt == "outside")
    decide(shop, item, answer)
    if owed(shop):
        repay(shop)
    assert (balance(shop.view("o1")).returned, sales(shop), shop.items()) == (total, TOTAL - total, [])
    assert unitemized(shop.view("o1")) == total - POT


def test_a_refund_of_goods_that_a_return_has_deducted_cannot_be_withdrawn(shop):
    order(shop, outside=TOTAL)
    refund(shop, lines={2: 1})
    shop.take_back("o1", {2: 1}, earlier_refunds="deduct")
    with pytest.raises(CommandRefused, match="has deducted refund 1"):
        shop.do(c.WithdrawRefund("o1", number=1))


def test_what_a_withdrawn_return_had_deducted_can_be_deducted_again(shop):
    order(shop, outside=TOTAL)
    refund(shop, amount=500)
    shop.take_back("o1", {2: 1}, earlier_refunds="deduct")
    shop.do(c.WithdrawRefund("o1", number=2))
    refund(shop, lines={2: 1}, earlier_refunds="deduct")
    assert owed(shop) == POT


def refund_at_provider(shop, payment, amount):
    shop.provider.refund(payment, amount)
    shop.do(SyncPayment("o1"))


@pytest.mark.parametrize("is_return", [True, False])
@pytest.mark.parametrize(
    ("later", "answer", "rest"),
    [(POT, "deduct", 0), (500, "deduct", POT - 500), (POT, "ignore", POT), (6000, "ignore", TOTAL - 6000)],
)
def test_unpaid_store_credit_asks_about_a_later_refund_at_the_provider(shop, is_return, later, answer, rest):
    payment = order(shop)
    if is_return:
        shop.take_back("o1", {2: 1}, outside_gateway=True)
    else:
        refund(shop, lines={2: 1}, outside_gateway=True)
    refund_at_provider(shop, payment, later)
    assert money_owed(shop.view("o1"))[0].action.startswith("First decide")
    assert decide(shop, f"credit-1-{later}", answer).owed == (eur(rest) if rest else None)
    assert (at_provider(shop), owed(shop)) == (later, rest)
    others = [key for key in shop.items() if not key.startswith("outside-")]
    assert others == ([f"shortfall-{later}"] if answer == "ignore" else [])
    if answer == "deduct":
        if rest:
            repay(shop)
        assert (sales(shop), unitemized(shop.view("o1"))) == (TOTAL - POT, 0)
    with pytest.raises(CommandRefused, match="0 paid unit"):
        refund(shop, lines={2: 1})


def test_store_credit_asks_once_about_each_refund_at_the_provider(shop):
    payment = order(shop)
    refund_at_provider(shop, payment, 100)
    refund(shop, lines={2: 1}, outside_gateway=True, earlier_refunds="ignore")
    refund_at_provider(shop, payment, 200)
    decide(shop, "credit-1-200", "ignore")
    refund_at_provider(shop, payment, 400)
    decide(shop, "credit-1-600", "deduct")
    assert owed(shop) == POT - 400


@pytest.mark.parametrize("earlier", [595, 500, POT + 595])
def test_a_refund_of_the_shipping_needs_an_answer_after_a_similar_amount(shop, earlier):
    refund_at_provider(shop, order(shop), earlier)
    with pytest.raises(CommandRefused, match="choose 'deduct'"):
        refund(shop, shipping=True)
    refund(shop, shipping=True, earlier_refunds="deduct")
    assert at_provider(shop) == max(earlier, 595)


@pytest.mark.parametrize("earlier", [100, POT])
def test_a_refund_of_the_shipping_needs_no_answer_after_another_amount(shop, earlier):
    refund_at_provider(shop, order(shop), earlier)
    assert refund(shop, shipping=True).refunded == eur(595)


@pytest.mark.parametrize(
    ("outside", "earlier", "answer", "total"),
    [
        (0, 2 * CUP, "deduct", 2 * CUP),
        (0, 4000, "deduct", 2 * CUP),
        (0, 4000, "ignore", TOTAL),
        (0, TOTAL, "ignore", TOTAL),
        (2000, 1000, "ignore", 2 * CUP + 1000),
    ],
)
def test_a_refund_that_the_provider_rejects_as_too_large_asks_the_same_question(shop, outside, earlier, answer, total):
    shop.provider.refund(order(shop, outside=outside), earlier)
    shop.take_back("o1", {1: 2})
    assert [action.earlier_refunds for action in money_owed(shop.view("o1"))[0].actions[:2]] == ["deduct", "ignore"]
    effect = decide(shop, "refund-1", answer)
    assert sum(part.amount for part in (effect.refunded, effect.owed) if part) == total - earlier
    assert (at_provider(shop) + owed(shop), shop.dead_letters()) == (total, {})
    if answer == "deduct":
        assert (sales(shop), shop.items()) == (TOTAL - total, [])
    with pytest.raises(CommandRefused, match="0 paid unit"):
        refund(shop, lines={1: 1})


@pytest.mark.parametrize(("answer", "total"), [("deduct", 5000), ("ignore", TOTAL)])
def test_a_rejected_refund_by_amount_asks_the_same_question(shop, answer, total):
    shop.provider.refund(order(shop), 4000)
    refund(shop, amount=5000)
    decide(shop, "refund-1", answer)
    assert (at_provider(shop), owed(shop), shop.dead_letters()) == (total, 0, {})


def test_a_refund_of_all_shipped_goods_is_not_taken_for_that_of_a_later_cancellation(shop):
    order(shop, outside=TOTAL, pots=0)
    refund(shop, lines={1: 1}, shipping=True)
    refund(shop)
    shop.do(c.CancelOrder("o1"))
    assert shop.items() == [f"outside-{TOTAL}"]
