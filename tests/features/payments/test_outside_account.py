"""Test invoices, and the refunds that move between the gateway account and the outside account."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.privacy.customer_orders import obligations
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.payments.awaited_payment import invoice_question_key
from tests.kit.reports import ALL_DAYS
from tests.kit.shop.bundles import SHIPPING
from tests.kit.shop.shop import Shop

LINES = ({"sku": "cup", "quantity": 1, "amount": 1000}, {"sku": "pot", "quantity": 1, "amount": 3000})
TOTAL = 4000 + SHIPPING


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=5, pot=1)
        yield shop


def invoice(shop, **part):
    shop.order(*LINES, payment=None, settled=[{"by": "Invoice", "amount": TOTAL, **(part or {"paid_later": True})}])


def awaited_and_owed(shop):
    money = balance(shop.view("o1"))
    return money.awaited, money.owed


def pay(shop, amount=None):
    return shop.do(c.CollectPayment("o1", how="elsewhere", amount=amount))


def answer(shop, *, has_paid):
    [item] = [item for item in order_items(shop.view("o1")) if item.kind == "payment_check"]
    if has_paid:
        pay(shop, item.actions[0].amount.amount)
    else:
        shop.do(c.DismissItem("o1", item=item.actions[1].item, note="not on the bank statement"))


def take_back(shop, lines):
    shop.do(c.CreateReturn("o1", lines=lines))
    return shop.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"))


@pytest.mark.parametrize("part", [{}, {"by": "Shop (unpaid at import)"}])
@pytest.mark.parametrize("has_paid", [False, True])
def test_a_cancelled_invoice_is_owed_only_if_staff_say_that_it_was_paid(shop, part, has_paid):
    invoice(shop, **part)
    assert awaited_and_owed(shop) == (TOTAL, 0)
    assert shop.do(c.CancelOrder("o1")).effect.owed is None
    assert awaited_and_owed(shop) == (0, 0)
    answer(shop, has_paid=has_paid)
    assert awaited_and_owed(shop) == (0, TOTAL if has_paid else 0)
    assert [item.kind for item in order_items(shop.view("o1"))] == (["money_owed"] if has_paid else [])


def test_an_unmarked_invoice_counts_as_received(shop):
    invoice(shop, by="Invoice")
    shop.do(c.CancelOrder("o1"))
    assert awaited_and_owed(shop) == (0, TOTAL)


@pytest.mark.parametrize("has_paid", [False, True])
def test_a_return_lowers_the_sales_whether_it_is_repaid_or_lowers_the_invoice(shop, has_paid):
    invoice(shop)
    shop.ship(outcome="delivered")
    assert take_back(shop, {2: 1}).effect.owed is None
    assert sum(row.total for row in sales_rows(shop.store, ALL_DAYS)) * 100 == TOTAL - 3000
    if has_paid:
        pay(shop, TOTAL)
    assert awaited_and_owed(shop) == ((0, 3000) if has_paid else (TOTAL - 3000, 0))
    if has_paid:
        shop.do(c.SettleMoneyOwed("o1", item="outside-3000", note="transfer"))
    else:
        pay(shop, TOTAL - 3000)
    rows = list(sales_rows(shop.store, ALL_DAYS))
    sums = [sum(getattr(row, name) for row in rows) * 100 for name in ("total", "goods", "repaid")]
    assert sums == [TOTAL - 3000, 1000, 3000 if has_paid else 0]
    assert (awaited_and_owed(shop), order_items(shop.view("o1"))) == ((0, 0), [])


def test_a_later_refund_asks_about_the_lowered_invoice(shop):
    invoice(shop, by="Shop (unpaid at import)")
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    answer(shop, has_paid=False)
    shop.ship(outcome="delivered")
    take_back(shop, {2: 1})
    answer(shop, has_paid=True)
    assert awaited_and_owed(shop) == (0, 3000)


def test_an_invoice_can_be_paid_in_parts_but_not_twice(shop):
    invoice(shop)
    pay(shop, 1000)
    with pytest.raises(CommandRefused, match="at most"):
        pay(shop, TOTAL)
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    assert [pay(shop, SHIPPING).status for _ in range(2)] == ["applied", "no_change"]
    assert awaited_and_owed(shop) == (0, 0)


def test_added_goods_join_only_an_open_invoice(shop):
    invoice(shop)
    edit = c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=400)])
    shop.do(edit)
    assert pay(shop).effect.settled.amount == TOTAL + 400
    with pytest.raises(CommandRefused, match="more than the customer has approved"):
        shop.do(edit)


def test_the_refund_of_an_unpaid_import_changes_the_sales_only_once_staff_answer(shop):
    invoice(shop, by="Shop (unpaid at import)")
    shop.ship(outcome="delivered")
    take_back(shop, {2: 1})
    assert [row.total * 100 for row in sales_rows(shop.store, ALL_DAYS)] == [TOTAL]
    answer(shop, has_paid=False)
    assert [row.total * 100 for row in sales_rows(shop.store, ALL_DAYS)] == [TOTAL, -3000]


def test_the_customers_data_is_kept_until_staff_say_whether_the_invoice_was_paid(shop):
    invoice(shop)
    shop.do(c.CancelOrder("o1"))
    assert list(obligations(shop.view("o1")))
    answer(shop, has_paid=False)
    assert not list(obligations(shop.view("o1")))


@pytest.mark.parametrize(
    ("reduction", "reversal"),
    [
        (c.CancelOrder("o1", lines={2: 1}), c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=2000)])),
        (c.RefundOrder("o1", amount=2000), c.WithdrawRefund("o1", number=1)),
    ],
)
def test_staff_are_asked_again_about_an_invoice_that_rose_after_their_answer(shop, reduction, reversal):
    invoice(shop)
    shop.do(reduction)
    shop.do(c.DismissItem("o1", item=invoice_question_key(shop.view("o1")), note="not paid"))
    shop.do(reversal)
    assert not [key for key in shop.items() if key.startswith("invoice")]
    invoiced, _ = awaited_and_owed(shop)
    shop.do(c.CancelOrder("o1"))
    answer(shop, has_paid=True)
    assert awaited_and_owed(shop) == (0, invoiced)


def test_staff_can_record_an_invoice_as_paid_while_cancelled_goods_have_shipped(shop):
    invoice(shop)
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    answer(shop, has_paid=True)
    assert balance(shop.view("o1")).paid == TOTAL
    assert not [key for key in shop.items() if key.startswith("invoice")]
