"""Test that the amount to collect follows the connected shop."""

import json
from collections import Counter

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.application.pipeline.submission import parse_order
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.cash_on_delivery import payment_on_delivery
from orderwright.imports import from_woocommerce
from tests.kit.reports import ALL_DAYS, movements
from tests.kit.shop.connected import STAFF


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF, include_unpaid=True)


def instruction(shop, order):
    payment = payment_on_delivery(shop.view(order), 1)
    return payment and payment.instruction


def test_units_that_either_side_removes_are_not_collected(shop):
    removed_there, cancelled_here = (shop.order({"CUP": 2}, method="cod") for _ in range(2))
    assert instruction(shop, removed_there) == "Collect EUR 24.80"
    shop.fake.set_quantity(removed_there, "CUP", 1)
    shop.execute(c.CancelOrder, cancelled_here, lines={1: 1})
    shop.settle()
    assert instruction(shop, removed_there) == instruction(shop, cancelled_here) == "Collect EUR 14.85"


def test_nothing_is_collected_once_the_customer_has_paid_another_way(shop, platform):
    order = shop.order({"CUP": 2}, method="cod")
    if platform == "woocommerce":
        shop.fake.orders[int(order)]["payment_method"] = "stripe"
        shop.fake.change_note(order, "")
    else:
        shop.fake.pay(order)
    shop.settle()
    assert instruction(shop, order) is None


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_pending_transfer_is_not_collected(shop):
    order = shop.order({"CUP": 2}, paid=False)
    assert instruction(shop, order) == "Imported unpaid, but not as cash on delivery"
    shop.fake.pay(order)
    shop.settle()
    assert instruction(shop, order) is None


@pytest.mark.parametrize("platform", ["shopify"])
@pytest.mark.parametrize(("field", "amount"), [("received", 1000), ("authorized", 2480), ("shipping", 0)])
def test_a_partial_payment_or_another_total_leaves_the_amount_to_a_person(shop, field, amount):
    order = shop.order({"CUP": 2}, method="cod")
    setattr(shop.fake.orders[order], field, amount)
    shop.fake.touch(shop.fake.orders[order], "orders/updated")
    shop.settle()
    assert instruction(shop, order).startswith("Check what to collect")
    if field == "received":
        shop.execute(c.CollectPayment, order, how="elsewhere", amount=amount)
        shop.settle()
        assert instruction(shop, order) == "Collect EUR 14.80"


@pytest.mark.parametrize("resolution", ["refund", "none"])
def test_a_refused_parcel_is_no_sale_and_nothing_is_owed_for_it(shop, resolution):
    order = shop.order({"CUP": 2}, method="cod")
    shop.execute(c.ShipParcel, order, tracking="1Z999")
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned")
    shop.execute(c.ResolveParcel, order, resolution=resolution, restock=True)
    shop.settle()
    assert "money_owed" not in [item.kind for item in shop.items(order)]
    rows = list(sales_rows(shop.memory.store, ALL_DAYS))
    assert [row.type for row in rows] == ["shipment", "adjustment"]
    assert sum(row.total for row in rows) == sum(row.tax for row in rows) == 0


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_refund_in_the_shop_repays_nothing_before_the_replacement_collects_its_cash(shop):
    order = shop.order(method="cod")
    shop.ship(order)
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned")
    shop.execute(c.ResolveParcel, order, lines={1: 1, 2: 1}, resolution="replace")
    shop.fake.refund(order, {"TEA": 1})
    shop.settle()
    assert net_and_debts(shop) == (0, [])
    assert "payment_check" in [item.kind for item in shop.items(order)]


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_refund_in_the_shop_keeps_its_tax(shop):
    order = shop.order(method="cod")
    shop.ship(order)
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    shop.fake.refund(order, {"TEA": 1})
    shop.settle()
    [refund] = [row for row in sales_rows(shop.memory.store, ALL_DAYS) if row.type == "refund"]
    assert (str(refund.total), str(refund.tax)) == ("-4.99", "-0.80")


def test_an_unreported_parcel_stays_in_transit_until_the_shop_shows_a_real_payment(shop, platform):
    order = shop.order({"CUP": 2}, method="cod")
    shop.execute(c.ShipParcel, order, tracking="1Z999")
    shop.settle()
    shop.advance(15 * 86_400)
    shop.settle()
    assert shop.view(order).fulfillments[1].under_way()
    if platform == "woocommerce":
        shop.fake.pay_by_card(order)
    else:
        shop.fake.pay(order)
    shop.settle()
    shop.advance(3600)
    shop.work()
    assert shop.view(order).order.closed == "delivered"


def test_the_cash_of_a_reshipped_parcel_counts_once(shop, platform):
    order = shop.order({"CUP": 2}, method="cod")
    assert movements(shop.memory.store, "net") == []
    shop.ship(order)
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned")
    replacement = shop.execute(c.ResolveParcel, order, resolution="replace").effect.replacement_id
    shop.settle()
    shop.memory.do(c.ShipParcel(replacement, tracking="1Z998"))
    shop.memory.do(c.RecordDelivery(replacement, parcel=1, outcome="delivered"))
    if platform == "shopify":
        shop.fake.pay(order)
    shop.settle()
    rows = movements(shop.memory.store, "payment_method net")
    assert [amount for _, amount in rows] == [2480]
    assert all(means.casefold().startswith("cash on delivery") for means, _ in rows)


def reship_first_of_two_parcels(shop, order):
    shop.execute(c.ShipParcel, order, lines={1: 1}, tracking="1Z1")
    shop.settle()
    shop.execute(c.ShipParcel, order, parcel=2, tracking="1Z2")
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned")
    return shop.execute(c.ResolveParcel, order, parcel=1, resolution="replace").effect.replacement_id


@pytest.mark.parametrize(
    "steps", ["delivered pay", "pay delivered", "pay lost close", "lost close pay", "pay lost reship delivered"]
)
def test_reshipped_cash_counts_once_if_the_shop_then_reports_the_payment(shop, platform, steps):
    order = shop.order({"CUP": 2}, method="cod")
    replacement = reship_first_of_two_parcels(shop, order)
    shop.settle()
    for step in steps.split():
        earlier = movements(shop.memory.store, "position net")
        if step == "pay":
            (shop.fake.pay_by_card if platform == "woocommerce" else shop.fake.pay)(order)
        elif step == "close":
            shop.memory.do(c.ResolveParcel(replacement, resolution="none"))
        elif step == "reship":
            replacement = shop.memory.do(c.ResolveParcel(replacement, resolution="replace")).effect.replacement_id
        else:
            shop.memory.do(c.ShipParcel(replacement, tracking=f"1Z{step}"))
            shop.memory.do(c.RecordDelivery(replacement, parcel=1, outcome=step))
        shop.settle()
        assert movements(shop.memory.store, "position net")[: len(earlier)] == earlier
        original, other = balance(shop.view(order)), balance(shop.memory.view(encode_id(replacement)))
        assert (original.paid, other.paid, other.due) == (
            sum(net for (net,) in movements(shop.memory.store, "net")),
            0,
            0,
        )
        assert step == "close" or original.paid + original.due == 2480
    assert net_and_debts(shop) == (2480, [])


@pytest.mark.parametrize("platform", ["shopify"])
def test_reshipped_cash_counts_on_the_original_order_if_its_amount_was_in_doubt(shop):
    order = shop.order({"CUP": 2}, method="cod")
    shop.ship(order)
    shop.settle()
    shop.fake.orders[order].received = 100
    shop.fake.touch(shop.fake.orders[order], "orders/updated")
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="returned")
    replacement = shop.execute(c.ResolveParcel, order, resolution="replace").effect.replacement_id
    shop.settle()
    shop.memory.do(c.ShipParcel(replacement, tracking="1Z3"))
    shop.memory.do(c.RecordDelivery(replacement, parcel=1, outcome="delivered"))
    shop.fake.pay(order)
    assert net_and_debts(shop) == (2480, [])


def ship_with_outcome(shop, order_id, outcome):
    shop.work()
    shop.memory.do(c.ShipParcel(order_id, tracking=f"1Z{shop.memory.store.head()}"))
    shop.memory.do(c.RecordDelivery(order_id, parcel=1, outcome=outcome))


def import_cash_order(shop):
    order = shop.fake.checkout({"CUP": 2}, method="cod")
    document = from_woocommerce(json.dumps(shop.fake.orders[int(order)]), include_unpaid=True).order
    shop.memory.intake.accept([parse_order(json.dumps(document).encode())])
    shop.work()
    return order


def reship(shop, order_id, **options):
    return shop.memory.do(c.ResolveParcel(order_id, resolution="replace", **options)).effect.replacement_id


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("source", ["connector", "export"])
@pytest.mark.parametrize(
    "steps",
    [
        "delivered pay",
        "pay delivered",
        "pay lost close",
        "lost close pay",
        "pay lost reship delivered",
        "lost reship delivered pay",
        "pay cancel",
        "cancel pay",
        "found cancel pay",
        "delivered found pay",
    ],
)
def test_the_reshipped_cash_of_an_imported_order_counts_once_if_the_shop_shows_it(connect_in_memory, source, steps):
    shop = connect_in_memory(start=False, settings=STAFF, include_unpaid=True)
    order = import_cash_order(shop)
    ship_with_outcome(shop, order, "lost")
    replacement = reship(shop, order)
    done = Counter()
    for step in steps.split():
        earlier = movements(shop.memory.store, "position net")
        if step == "pay" and source == "connector":
            shop.fake.pay_by_card(order)
            shop.sync(since=shop.start)
            assert shop.view(order).process.shop.reports_payment()
        elif step == "pay":
            shop.memory.do(FlagShopChange(order, change="edited", revision="paid"))
        elif step == "close":
            shop.memory.do(c.ResolveParcel(replacement, resolution="none"))
        elif step == "reship":
            replacement = reship(shop, replacement)
        elif step == "cancel":
            shop.memory.do(c.CancelOrder(replacement))
        elif step == "found":
            shop.memory.do(c.RecordDelivery(order, parcel=1, outcome="delivered", correct=True))
        else:
            ship_with_outcome(shop, replacement, step)
        assert movements(shop.memory.store, "position net")[: len(earlier)] == earlier
        done[step] += 1
        payments = max(done["pay"], done["delivered"] + done["found"])
        assert sum(net for (net,) in movements(shop.memory.store, "net")) == payments * 2480


@pytest.mark.parametrize("outcome", ["cancelled", "lost", "delivered"])
def test_a_payment_in_the_shop_counts_while_a_replacement_has_yet_to_collect_the_cash(shop, platform, outcome):
    order = shop.order({"CUP": 2}, method="cod")
    ship_with_outcome(shop, shop.id(order), "lost")
    shop.settle()
    replacement = reship(shop, shop.id(order))
    shop.settle()
    (shop.fake.pay_by_card if platform == "woocommerce" else shop.fake.pay)(order)
    assert net_and_debts(shop) == (2480, [])
    assert [item.kind for item in shop.items(order)] == ["shop_change"]
    if outcome == "cancelled":
        shop.memory.do(c.CancelOrder(replacement))
        shop.memory.do(c.ResolveCancelledReplacement(replacement, resolution="refund", shipping=True))
    else:
        ship_with_outcome(shop, replacement, outcome)
    if outcome == "lost":
        shop.memory.do(c.ResolveParcel(replacement, resolution="refund", shipping=True))
    assert net_and_debts(shop) == (2480, [] if outcome == "delivered" else [2480])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_the_replacement_of_a_found_parcel_does_not_pay_for_another_parcel(connect_in_memory):
    shop = connect_in_memory(start=False, settings=STAFF, include_unpaid=True)
    order = import_cash_order(shop)
    for parcel in (1, 2):
        shop.memory.do(c.ShipParcel(order, parcel=parcel, lines={1: 1}, tracking=f"1Z{parcel}"))
    first, _ = (reship(shop, order, parcel=parcel, problem="lost") for parcel in (1, 2))
    ship_with_outcome(shop, first, "delivered")
    shop.memory.do(c.RecordDelivery(order, parcel=1, outcome="delivered", correct=True))
    shop.memory.do(FlagShopChange(order, change="edited", revision="paid"))
    assert movements(shop.memory.store, "net") == [(1485,), (1485,), (995,)]


def reshipped_order(shop, outcome, **options):
    order = shop.order({"CUP": 2}, method="cod")
    ship_with_outcome(shop, shop.id(order), "lost")
    shop.settle()
    ship_with_outcome(shop, reship(shop, shop.id(order), **options), outcome)
    shop.settle()
    return order


@pytest.mark.parametrize("platform", ["shopify"])
def test_marking_the_order_as_paid_keeps_what_its_replacement_has_collected(shop):
    order = reshipped_order(shop, "delivered", lines={1: 1})
    shop.fake.pay(order)
    shop.settle()
    shop.execute(c.ResolveParcel, order, resolution="refund")
    assert net_and_debts(shop) == (1485, [])


@pytest.mark.parametrize("platform", ["shopify"])
def test_marking_a_reshipped_order_as_paid_keeps_a_recorded_excess(shop):
    order = reshipped_order(shop, "delivered")
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=500, excess=500)
    shop.fake.pay(order)
    assert net_and_debts(shop) == (2980, [500])


@pytest.mark.parametrize("platform", ["shopify"])
def test_staff_hear_of_a_payment_in_the_shop_before_they_replace_a_lost_replacement(shop):
    order = reshipped_order(shop, "lost")
    shop.fake.pay(order)
    assert net_and_debts(shop) == (2480, [])
    assert "shop_change" in [item.kind for item in shop.items(order)]


def net_and_debts(shop):
    shop.settle()
    debts = [item.amount.amount for item in shop.items() if item.kind == "money_owed"]
    return sum(net for (net,) in movements(shop.memory.store, "net")), debts


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("outcome", ["returned", "lost"])
def test_the_cash_counts_only_if_the_parcel_arrives(shop, outcome):
    order = shop.order({"CUP": 2}, method="cod")
    shop.ship(order)
    shop.settle()
    shop.execute(c.RefundOrder, order, lines={1: 1})
    shop.execute(c.RecordDelivery, order, parcel=1, outcome=outcome)
    assert net_and_debts(shop) == (0, [])
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered", correct=True)
    assert net_and_debts(shop) == (2480, [995])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_only_the_delivered_one_of_two_parcels_is_received_and_can_be_owed(shop):
    order = shop.order({"CUP": 2}, method="cod")
    shop.execute(c.ShipParcel, order, lines={1: 1}, tracking="1Z1")
    shop.settle()
    shop.execute(c.ShipParcel, order, parcel=2, tracking="1Z2")
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    shop.execute(c.RecordDelivery, order, parcel=2, outcome="returned")
    shop.execute(c.ResolveParcel, order, parcel=2, resolution="refund")
    assert net_and_debts(shop) == (1485, [])
    assert sum(row.total for row in sales_rows(shop.memory.store, ALL_DAYS)) * 100 == 1485
    shop.execute(c.RefundOrder, order, lines={1: 1})
    assert net_and_debts(shop) == (1485, [995])


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("outcome", ["returned", "lost"])
def test_an_undelivered_order_that_the_shop_cancels_has_no_movements(shop, outcome):
    order = shop.order({"CUP": 2}, method="cod")
    shop.execute(c.ShipParcel, order, tracking="1Z999")
    shop.settle()
    shop.execute(c.RecordDelivery, order, parcel=1, outcome=outcome)
    shop.fake.cancel(order)
    shop.settle()
    assert movements(shop.memory.store, "type net") == []


def test_the_parcel_of_an_invoice_names_its_payment_method(connect_in_memory, platform):
    shop = connect_in_memory(settings=STAFF, pay_later_methods=["bacs", "bank deposit"])
    order = shop.fake.checkout({"CUP": 2}, paid=False)
    if platform == "woocommerce":
        shop.fake.set_status(order, "processing")
    shop.settle()
    method = shop.view(order).process.shop.last_read.payment_method
    assert instruction(shop, order) == f"The customer pays later by {method}"
