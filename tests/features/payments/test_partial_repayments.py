"""A shop that takes its own payments records what it really repaid. The order costs EUR 38.23, of which 4.90 is shipping."""

from contextlib import closing, suppress
from random import Random

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import KeyConflict
from orderwright.domain.errors import CommandRefused
from orderwright.domain.outside import Refused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.text import values_of
from tests.kit.parameters import slow_after
from tests.kit.plugins.seeds import run_seed
from tests.kit.reports import movements, sales
from tests.kit.shop.shop import Shop
from tests.kit.shop.storefront import TOTAL, place_paid_order, webhooks


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=9)
        place_paid_order(shop)
        yield shop


def settle(shop, item=None, key="", **arguments):
    item = item or money_owed(shop.view("o1"))[0].key
    return shop.do(c.SettleMoneyOwed("o1", item=item, note="refunded in the storefront", **arguments), key=key)


def returned_and_owed(shop):
    money = balance(shop.view("o1"))
    return money.returned, money.owed


def announced(shop):
    return [int(facts["amount"]) for template, facts in shop.emails() if template == "refunded"]


def reported(shop):
    return sum(amount for (amount,) in movements(shop.store, "returned"))


def test_the_rest_stays_owed_until_it_is_paid(shop):
    shop.do(c.CancelOrder("o1"))
    result = settle(shop, amount=3333)
    assert (result.effect.settled.amount, result.effect.kept) == (3333, None)
    assert "4.90" in result.notice
    assert returned_and_owed(shop) == (3333, 490)
    assert settle(shop).effect.settled.amount == 490
    assert returned_and_owed(shop) == (TOTAL, 0)
    assert announced(shop) == [3333, 490]


@pytest.mark.parametrize("steps", [[(3333, True)], [(3333, False), (0, True)], [(3000, False), (333, True)]])
def test_kept_money_is_neither_owed_nor_repaid(shop, steps):
    shop.do(c.CancelOrder("o1"))
    for amount, keep_rest in steps:
        result = settle(shop, amount=amount, keep_rest=keep_rest)
    assert result.effect.kept.amount == 490
    assert returned_and_owed(shop) == (3333, 0)
    assert shop.items() == []
    assert sum(announced(shop)) == reported(shop) == 3333
    assert sum(repaid for (repaid,) in sales(shop.store, "repaid")) == 3333


def test_an_amount_that_is_all_that_is_owed_is_an_ordinary_repayment_and_leaves_no_rest_to_keep(shop):
    shop.do(c.CancelOrder("o1"))
    with pytest.raises(CommandRefused) as refusal:
        settle(shop, amount=TOTAL, keep_rest=True)
    assert (refusal.value.field, returned_and_owed(shop)) == ("keep_rest", (0, TOTAL))
    result = settle(shop, amount=TOTAL)
    assert (result.events, result.effect.kept, result.notice) == (("MoneyOwedSettled",), None, "")
    assert returned_and_owed(shop) == (TOTAL, 0)


def test_too_much_and_a_stale_key_are_refused_with_the_open_amount(shop):
    shop.do(c.CancelOrder("o1"))
    [first] = shop.items()
    settle(shop, first, amount=100)
    for arguments, field in [({"amount": TOTAL}, "amount"), ({"item": first, "amount": 100}, "item")]:
        with pytest.raises(CommandRefused) as refusal:
            settle(shop, **arguments)
        assert refusal.value.field == field
        assert [value.amount for value in refusal.value.values] == [TOTAL - 100]
    assert returned_and_owed(shop) == (100, TOTAL - 100)


@pytest.mark.parametrize("first", [{"amount": 3333}, {"amount": 3333, "keep_rest": True}, {}])
def test_an_idempotency_key_repeats_only_the_same_request(shop, first):
    shop.do(c.CancelOrder("o1"))
    [item] = shop.items()
    settle(shop, item, "k", **first)
    assert settle(shop, item, "k", **first).status == "duplicate"
    for other in [{"amount": 3333}, {"amount": 3333, "keep_rest": True}, {"amount": 1}, {}]:
        if other != first:
            with pytest.raises(KeyConflict):
                settle(shop, item, "k", **other)


@pytest.mark.parametrize("arguments", [{"amount": 0}, {"amount": -1}, {"amount": 1.5}, {"keep_rest": True}])
def test_an_amount_must_say_what_was_paid(arguments):
    with pytest.raises(CommandRefused) as refusal:
        c.SettleMoneyOwed("o1", item="outside-1", note="paid", **arguments)
    assert refusal.value.field == "amount"


def test_only_the_repaid_part_of_a_refund_lowers_the_sales(shop):
    shop.ship()
    shop.take_back("o1", {1: 1})
    settle(shop, amount=911, keep_rest=True)
    shop.take_back("o1", {1: 1})
    settle(shop)
    rows = [("shipment", TOTAL, 0), ("refund", -911, 911), ("refund", -1111, 1111)]
    assert sales(shop.store, "type total repaid") == rows


def test_money_that_was_kept_after_a_cancellation_hides_no_later_refund(shop):
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    settle(shop, amount=0, keep_rest=True)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=555))
    settle(shop)
    assert sales(shop.store, "type total repaid") == [("shipment", TOTAL - 1111, 0), ("refund", -555, 555)]


def test_a_withdrawal_takes_only_what_is_neither_repaid_nor_kept(shop):
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=555))
    settle(shop, amount=55)
    assert shop.do(c.WithdrawRefund("o1", number=1)).effect.withdrawn.amount == 500
    shop.do(c.RefundOrder("o1", amount=300))
    settle(shop, amount=100, keep_rest=True)
    with pytest.raises(CommandRefused):
        shop.do(c.WithdrawRefund("o1", number=2))
    assert returned_and_owed(shop) == (155, 0)


def test_an_overpayment_is_kept_only_as_an_excess_because_its_payment_can_be_reversed():
    with closing(Shop()) as shop:
        place_paid_order(shop, paid_later=True)
        shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL + 100, excess=100))
        with pytest.raises(CommandRefused) as refusal:
            settle(shop, amount=60, keep_rest=True)
        assert refusal.value.field == "keep_rest"
        settle(shop, amount=60)
        shop.do(c.KeepExcess("o1", amount=40))
        assert returned_and_owed(shop) == (60, 0)


def test_a_payment_cannot_be_reversed_after_the_shop_has_kept_a_part_of_it():
    with closing(Shop()) as shop:
        place_paid_order(shop, paid_later=True)
        shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL))
        shop.do(c.CancelOrder("o1"))
        settle(shop, amount=0, keep_rest=True)
        with pytest.raises(CommandRefused):
            shop.do(c.ReversePayment("o1"))
        assert balance(shop.view("o1")).awaited == 0


def test_staff_hear_of_kept_money_before_they_charge_for_cancelled_goods_that_shipped(shop):
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    settle(shop, amount=0, keep_rest=True)
    shop.ship(lines={1: 3})
    [item] = order_items(shop.view("o1"))
    assert [value.amount for value in values_of(item.action)] == [1111]


def test_staff_hear_of_kept_money_before_they_deduct_an_earlier_refund(shop):
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1111))
    settle(shop, amount=111, keep_rest=True)
    with pytest.raises(CommandRefused) as refusal:
        shop.take_back("o1", {1: 1})
    assert [value.amount for value in refusal.value.values] == [1111, 1000]


def test_a_failed_refund_is_settled_only_in_full():
    with closing(Shop()) as shop:
        shop.fill(cup=1)
        shop.order({"sku": "cup", "quantity": 1, "amount": 1000})
        shop.ship()
        shop.world.services.payments.refund = lambda _request: Refused(code="card_closed")
        shop.do(c.RefundOrder("o1", amount=500))
        with pytest.raises(CommandRefused) as refusal:
            settle(shop, amount=400)
        assert refusal.value.field == "amount"
        assert settle(shop, amount=500).applied


@pytest.mark.parametrize("number", slow_after(20, range(200)))
def test_every_record_shows_what_was_paid_and_the_last_webhook_what_is_owed(shop, number):
    rng = Random(f"{run_seed()} {number}")
    paid = []
    used_keys = set()

    def repay():
        for item in money_owed(shop.view("o1")):
            assert item.key not in used_keys
            used_keys.add(item.key)
            amount = rng.choice([item.amount.amount, rng.randint(1, item.amount.amount)])
            settle(shop, item.key, amount=amount, keep_rest=rng.random() < 0.4 and amount < item.amount.amount)
            paid.append(amount)

    actions = [
        repay,
        repay,
        shop.ship,
        lambda: shop.do(c.CancelOrder("o1", lines={1: 1})),
        lambda: shop.do(c.RefundOrder("o1", amount=rng.choice([555, 1111]))),
        lambda: shop.do(c.WithdrawRefund("o1", number=rng.randint(1, 2))),
        lambda: shop.take_back("o1", {1: 1}, earlier_refunds=rng.choice(["deduct", "ignore"])),
    ]
    for action in rng.choices(actions, k=14):
        with suppress(CommandRefused):
            action()

    returned, owed = returned_and_owed(shop)
    assert announced(shop) == paid
    assert returned == reported(shop) == sum(repaid for (repaid,) in sales(shop.store, "repaid")) == sum(paid)
    assert returned + owed <= TOTAL
    messages = webhooks(shop, "payment.owed")
    assert [0, *(data["amount"] for _, data in messages)][-1] == owed
    assert webhooks(shop, "payment.owed", page_size=1) == messages
