"""Test the rows of the sales report, with amounts that are worked out in each test."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.reports.movements import movement_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.domain.order.editing import NewLine, Swap
from tests.kit.payments.scenario import run
from tests.kit.reports import ALL_DAYS, sales
from tests.kit.shop.shop import STAFF_SHIP, Shop

CUPS = {"sku": "cup", "quantity": 2, "amount": 2380, "tax": 380}
POT = {"sku": "pot", "quantity": 1, "amount": 5350, "tax": 350, "discount": 500}
WITH_VAT = {"shipping": 490, "shipping_tax": 78, "total": 8220}
PARTS = "type goods shipping discount tax other total"


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=10, pot=10, lid=10)
        yield shop


@pytest.fixture
def prepaid():
    with closing(Shop.with_backups(replace(STAFF_SHIP, paid_before=("pi_",)))) as shop:
        shop.fill(cup=10)
        shop.order(CUPS, POT, **WITH_VAT, payment={"token": shop.token("prepaid", 8220)})
        yield shop


def line(sku, amount, quantity=1, **fields):
    return {"sku": sku, "quantity": quantity, "amount": amount, **fields}


def test_the_movements_less_the_sales_are_paid_but_not_shipped(prepaid):
    prepaid.ship()
    prepaid.take_back("o1", {1: 1})
    net = sum(row.net for row in movement_rows(prepaid.store, ALL_DAYS))
    sold = sum(row.total for row in sales_rows(prepaid.store, ALL_DAYS))
    assert (net - sold) * 100 == POT["amount"]


def test_each_parcel_and_return_has_its_stated_tax(prepaid):
    prepaid.ship()
    prepaid.fill(pot=1)
    prepaid.ship()
    prepaid.take_back("o1", {1: 1}, fee=200)
    assert sales(prepaid.store, PARTS) == [
        ("shipment", 2000, 412, 0, 458, 0, 2870),
        ("shipment", 5500, 0, 500, 350, 0, 5350),
        ("refund", -1000, 0, 0, -190, 200, -990),
    ]
    assert set(sales(prepaid.store, "country currency payment_method")) == {("NO", "EUR", "gateway")}


@pytest.mark.parametrize(
    ("line_tax", "fields", "expected"),
    [
        (0, {}, (None, 1490)),
        (0, {"tax_in_total": 0}, (0, 0)),
        (0, {"tax_in_total": 238}, (238, 0)),
        (160, {}, (160, 490)),
        (160, {"tax_in_total": 150}, (150, 0)),
    ],
)
def test_only_stated_tax_is_reported(shop, line_tax, fields, expected):
    shop.order(line("cup", 1000, tax=line_tax), shipping=490, total=1490, **fields)
    shop.ship()
    assert sales(shop.store, "tax tax_unknown_for") == [expected]


@pytest.mark.parametrize(("added_tax", "refunded_tax"), [(1000, 1000), (0, 500)])
def test_a_return_refunds_the_tax_of_its_line(shop, added_tax, refunded_tax):
    shop.order(line("cup", 10000, added_tax=added_tax), line("pot", 10000), shipping=0, tax=1000, total=21000)
    shop.ship()
    shop.take_back("o1", {1: 1})
    assert sales(shop.store, "goods tax refunded") == [(20000, 1000, 0), (-10000, -refunded_tax, 10000 + refunded_tax)]


def test_a_discount_on_shipping_does_not_reduce_the_refund_of_goods(shop):
    shop.order(line("cup", 8000, 2), shipping=600, discount=600, shipping_discount=600, total=8000)
    shop.ship()
    shop.take_back("o1", {1: 1})
    assert sales(shop.store, "goods shipping discount refunded") == [(8000, 600, 600, 0), (-4000, 0, 0, 4000)]
    assert shop.view("o1").placed.customs_values() == {1: 8000}


def test_a_bundle_and_a_swap_keep_their_part_of_the_orders_tax_and_discount(shop):
    charges = {"shipping": 500, "shipping_tax": 50, "fees": [{"name": "Wrapping", "amount": 300}]}
    shop.order(line("set", 5000), line("cup", 5000, 3), tax=950, discount=1000, total=10750, **charges)
    shop.do(c.EditOrder("o1", swap=[Swap(line=2, sku="lid", quantity=1)]))
    shop.ship()
    shop.take_back("o1", {3: 1})  # the pot, which is three fifths of the bundle
    *shipments, refund = sales(shop.store, "goods shipping fees discount tax total")
    assert [sum(column) for column in zip(*shipments, strict=True)] == [10000, 500, 300, 1000, 950, 10750]
    assert refund == (-3000, 0, 0, -300, -270, -2970)


def test_the_tax_of_an_added_line_is_unknown_unless_the_edit_states_it(shop):
    shop.order(CUPS, POT, **WITH_VAT)
    added = [NewLine(sku="lid", quantity=1, amount=1190, tax=190), NewLine(sku="lid", quantity=1, amount=700)]
    shop.do(c.EditOrder("o1", remove={2: 1}, add=added))
    shop.ship()
    assert sales(shop.store, "total tax tax_unknown_for") == [(4760, 648, 700)]


def test_each_part_of_a_refund_with_a_gift_card_counts_when_it_is_paid(shop):
    gift_card = [{"by": "Gift card", "amount": 5000}]
    shop.order(line("cup", 6000, tax=600), shipping=0, total=6000, settled=gift_card)
    shop.ship()
    shop.take_back("o1", {1: 1})
    shop.do(c.SettleMoneyOwed("o1", item=shop.items()[0], note="credited"))
    assert sales(shop.store, "payment_method total tax paid_elsewhere refunded repaid") == [
        ("Gift card + gateway", 6000, 600, 5000, 0, 0),
        ("gateway", -1000, -100, 0, 1000, 0),
        ("Gift card", -5000, -500, 0, 0, 5000),
    ]


def test_the_refund_of_prepaid_goods_that_never_shipped_reduces_no_sales(prepaid):
    prepaid.ship()
    prepaid.do(c.CancelOrder("o1"))
    assert sales(prepaid.store, "type goods total refunded") == [
        ("shipment", 2000, 2870, 0),
        ("prepayment_refund", 0, 0, 5350),
    ]


def test_a_replacement_is_no_sale_and_its_return_reduces_the_original(shop):
    shop.order(CUPS, POT, **WITH_VAT)
    shop.ship()
    shop.take_back("o1", {2: 1}, "replace")
    shop.ship("o1-R1")
    shop.take_back("o1-R1", {2: 1})
    assert sales(shop.store, f"order_id original_order_id {PARTS}")[1:] == [
        ("o1-R1", "o1", "replacement", 0, 0, 0, None, 0, 0),
        ("o1", "", "refund", -5500, 0, -500, -350, 0, -5350),
    ]


@pytest.mark.parametrize(
    ("how", "expected"), [("elsewhere", ("adjustment", 0, 8220)), ("written_off", ("write_off", -8220, 0))]
)
def test_an_unpaid_parcel_gets_a_row_when_staff_settle_it(shop, how, expected):
    shop.order(CUPS, POT, **WITH_VAT)
    shop.reject_captures()
    shop.ship()
    shop.do(c.CollectPayment("o1", how=how))
    assert sales(shop.store, "type total paid_elsewhere") == [("shipment", 8220, 0), expected]


def test_a_later_return_itemizes_a_refund_without_changing_the_closed_month(shop):
    shop.order(CUPS, POT, **WITH_VAT)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1190))
    month = Period(ALL_DAYS.first, shop.store.now().date(), ALL_DAYS.zone)
    closed = list(sales_rows(shop.store, month))
    shop.advance(days=1)
    shop.take_back("o1", {1: 1}, earlier_refunds="deduct")
    assert list(sales_rows(shop.store, month)) == closed
    assert sales(shop.store, PARTS)[1:] == [
        ("refund", 0, 0, 0, None, -1190, -1190),
        ("adjustment", -1000, 0, 0, -190, 1190, 0),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("actions", "expected"),
    [
        ("ship; stripe_refund 500; poll", [("refund", -500)]),
        ("ship; refund 500; settle_refund failed; poll", [("refund", -500), ("refund_failed", 500)]),
        ("ship; stripe_refund 500; poll; settle_refund failed; poll", [("refund", -500), ("refund_failed", 500)]),
        ("ship; dispute 800; decide lost; poll", [("chargeback", -800)]),
        ("ship; dispute 800; decide won; poll", []),
        ("dispute; decide lost; poll", [("chargeback", 0)]),
        ("stripe_refund 500; poll; release; ship", [("prepayment_refund", 0), ("adjustment", -500)]),
    ],
)
def test_changes_at_the_provider_have_rows(actions, expected):
    rows = sales(run(f"automatic: submit; {actions}").store, "type total")
    assert [row for row in rows if row[0] != "shipment"] == expected


def test_an_amount_that_the_gateway_cannot_collect_is_no_sale(shop):
    shop.submit(amount_step=100)
    shop.ship()
    assert sales(shop.store, "goods shipping other total") == [(4000, 499, -99, 4400)]


def test_refunds_before_shipping_reduce_the_sales_only_when_the_goods_ship(prepaid):
    prepaid.do(c.RefundOrder("o1", shipping=True))
    prepaid.do(c.RefundOrder("o1", amount=500))
    prepaid.do(c.CancelOrder("o1", lines={2: 1}))
    assert sales(prepaid.store, "type total refunded") == [("prepayment_refund", 0, n) for n in (490, 500, 5350)]
    prepaid.ship()
    assert sales(prepaid.store, PARTS)[3:] == [
        ("shipment", 2000, 412, 0, 458, 0, 2870),
        ("adjustment", 0, -412, 0, -78, -500, -990),
    ]


def test_the_payment_for_an_edit_does_not_undo_an_earlier_refund(shop):
    shop.order(line("cup", 2000), line("vase", 3000), shipping=0, total=5000)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=500))
    shop.do(c.EditOrder("o1", add=[NewLine(sku="vase", quantity=1, amount=3000)], paid_by="Transfer"))
    shop.take_back("o1", {1: 1}, fee=1000, earlier_refunds="ignore")
    shop.do(c.SettleMoneyOwed("o1", item="outside-1000", note="transferred"))
    assert sales(shop.store, "type total") == [("shipment", 2000), ("refund", -500), ("refund", -1000)]


def test_refunded_order_fees_have_their_column(shop):
    shop.order(line("cup", 2000), shipping=490, fees=[{"name": "Wrapping", "amount": 300}], total=2790)
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", parcel=1, resolution="refund", order_fees=True))
    assert sales(shop.store, "goods shipping fees other")[1:] == [(-2000, 0, -300, 0)]
