"""Test that a shop's status is no evidence of a later payment, and that each real payment counts once."""

from datetime import date

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.order_response import build_order
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from tests.kit.reports import ALL_DAYS, movements
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
TOTAL = 2979
CUP = 995
TEA = 499


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF, pay_later_methods=["bacs", "bank deposit"])


@pytest.fixture
def invoice(shop, platform):
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    if platform == "woocommerce":
        shop.fake.set_status(order, "processing")
    shop.settle()
    return order


def ship(shop, order):
    shop.ship(order, tracking="1Z999")
    shop.settle()
    shop.advance(60)


def record(shop, order, amount):
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=amount)


def causes(shop, order):
    return [conflict.cause for conflict in shop.view(order).process.shop.conflicts]


def money(shop, order):
    """Return the movements, the open amount and the money owed."""
    shop.settle()
    account = balance(shop.view(order))
    return [net for (net,) in movements(shop.memory.store, "net")], account.awaited, account.owed


def sales(shop):
    return sum(row.total for row in sales_rows(shop.memory.store, ALL_DAYS)) * 100


def public_amounts(shop, order):
    events = shop.memory.store.read_orders([shop.view(order).order_id])
    amounts = build_order(events, lambda *_: "").balance
    assert amounts.paid_elsewhere == amounts.paid
    return amounts.paid, amounts.due, amounts.awaited


def test_the_open_part_of_an_invoice_is_due_and_not_paid(shop, invoice):
    assert public_amounts(shop, invoice) == (0, TOTAL, TOTAL)
    ship(shop, invoice)
    record(shop, invoice, 1000)
    assert public_amounts(shop, invoice) == (1000, TOTAL - 1000, TOTAL - 1000)
    record(shop, invoice, TOTAL - 1000)
    assert public_amounts(shop, invoice) == (TOTAL, 0, 0)


def test_an_invoice_is_open_until_staff_record_it_and_a_refund_lowers_it(shop, invoice):
    ship(shop, invoice)
    assert money(shop, invoice) == ([], TOTAL, 0)
    shop.execute(c.RefundOrder, invoice, lines={1: 1})
    assert money(shop, invoice) == ([], TOTAL - CUP, 0)
    record(shop, invoice, TOTAL - CUP)
    assert money(shop, invoice) == ([TOTAL - CUP], 0, 0)
    assert (shop.items(), sales(shop)) == ([], TOTAL - CUP)


def test_staff_reverse_a_payment_and_keep_the_excess_of_the_real_one(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    shop.execute(c.ReversePayment, invoice)
    assert money(shop, invoice) == ([TOTAL, -TOTAL], TOTAL, 0)
    shop.execute(c.CollectPayment, invoice, how="elsewhere", amount=3000, excess=21)
    shop.execute(c.KeepExcess, invoice, amount=21)
    assert money(shop, invoice) == ([TOTAL, -TOTAL, 3000], 0, 0)
    assert (shop.items(), sales(shop)) == ([], TOTAL)


@only_woocommerce
@pytest.mark.parametrize("recorded", [1000, TOTAL])
def test_a_reversal_does_not_reopen_an_invoice_that_was_paid_online(shop, invoice, recorded):
    ship(shop, invoice)
    record(shop, invoice, recorded)
    shop.fake.pay_by_card(invoice)
    shop.settle()
    with pytest.raises(CommandRefused):
        shop.execute(c.ReversePayment, invoice)
    assert money(shop, invoice)[1:] == (0, 0)


@pytest.mark.parametrize("recorded", [0, 1000, TOTAL])
def test_a_payment_that_the_shop_reports_counts_once(shop, invoice, platform, recorded):
    ship(shop, invoice)
    if recorded:
        record(shop, invoice, recorded)
    is_online = platform == "woocommerce"
    (shop.fake.pay_by_card if is_online else shop.fake.pay)(invoice)
    rows, awaited, owed = money(shop, invoice)
    assert (sum(rows), awaited, owed) == (TOTAL, 0, 0)
    assert [item.kind for item in shop.items()] == (["shop_change"] if recorded and is_online else [])


@only_woocommerce
@pytest.mark.parametrize("is_approved_here", [False, True])
@pytest.mark.parametrize(
    ("paid", "rows", "awaited"), [(0, [], TOTAL - CUP), (2000, [2000, -16], 0), (TOTAL, [TOTAL, -CUP], 0)]
)
def test_a_refund_in_the_shop_repays_only_what_was_paid(shop, invoice, is_approved_here, paid, rows, awaited):
    ship(shop, invoice)
    if paid:
        record(shop, invoice, paid)
    if is_approved_here:
        shop.execute(c.RefundOrder, invoice, lines={1: 1})
        shop.settle()
    shop.fake.refund(invoice, {"CUP": 1}, manually=True)
    assert money(shop, invoice) == (rows, awaited, 0)
    assert sales(shop) == TOTAL - CUP


@only_woocommerce
def test_refunds_for_different_goods_on_both_sides_add_up(shop, invoice):
    ship(shop, invoice)
    shop.execute(c.RefundOrder, invoice, lines={1: 1})
    shop.fake.refund(invoice, {"TEA": 1}, manually=True)
    assert money(shop, invoice) == ([], TOTAL - CUP - TEA, 0)


@only_woocommerce
@pytest.mark.parametrize("paid", [0, TOTAL])
def test_a_refund_of_unshipped_goods_counts_once(shop, invoice, paid):
    if paid:
        record(shop, invoice, paid)
    shop.fake.refund(invoice, {"CUP": 1}, manually=True)
    assert money(shop, invoice) == (([TOTAL, -CUP], 0, 0) if paid else ([], TOTAL - CUP, 0))


@pytest.mark.parametrize("paid", [0, 1000, TOTAL])
def test_a_cancellation_in_the_shop_owes_what_was_recorded(shop, invoice, paid):
    if paid:
        record(shop, invoice, paid)
    shop.fake.cancel(invoice)
    assert money(shop, invoice) == ([paid] if paid else [], 0, paid)
    shop.follow_advice(invoice, kinds={"money_owed"})
    assert money(shop, invoice) == ([paid, -paid] if paid else [], 0, 0)


@only_woocommerce
def test_an_invoice_stays_open_when_its_method_is_no_longer_listed(shop, invoice):
    shop.fake.orders[int(invoice)]["payment_method"] = "cheque"
    ship(shop, invoice)
    assert money(shop, invoice) == ([], TOTAL, 0)


@only_woocommerce
@pytest.mark.parametrize("is_marked_paid", [False, True])
def test_the_connectors_completion_is_no_payment_without_the_setting(connect_in_memory, is_marked_paid):
    shop = connect_in_memory(settings=STAFF, ship_statuses=["processing", "on-hold"])
    order = shop.order(paid=False)
    if is_marked_paid:
        shop.fake.pay(order)
    ship(shop, order)
    assert shop.fake.orders[int(order)]["date_paid"]
    assert money(shop, order) == (([TOTAL], 0, 0) if is_marked_paid else ([], TOTAL, 0))


@pytest.mark.parametrize("platform", ["shopify"])
@pytest.mark.parametrize("is_recorded", [False, True])
def test_a_partial_payment_in_the_shop_leaves_the_invoice_open(shop, invoice, is_recorded):
    ship(shop, invoice)
    shop.fake.orders[invoice].received = 1000
    shop.fake.touch(shop.fake.orders[invoice], "orders/updated")
    assert money(shop, invoice) == ([], TOTAL, 0)
    assert [item.kind for item in shop.items()] == ["shop_change"]
    if is_recorded:
        record(shop, invoice, 1000)
        assert money(shop, invoice) == ([1000], TOTAL - 1000, 0)
        assert not shop.items()
    shop.fake.pay(invoice)
    assert money(shop, invoice) == ([1000, TOTAL - 1000] if is_recorded else [TOTAL], 0, 0)
    assert not shop.items()


@only_woocommerce
@pytest.mark.parametrize("is_released", [False, True])
def test_a_paid_order_that_becomes_cash_on_delivery_is_held_and_stays_unpaid(connect_in_memory, is_released):
    def change_method(method):
        shop.fake.orders[int(order)]["payment_method"] = method
        shop.fake.change_note(order, "")
        shop.settle()

    shop = connect_in_memory(settings=STAFF, include_unpaid=True)
    order = shop.order()
    change_method("cod")
    [hold] = shop.view(order).order.holds
    if is_released:
        shop.execute(c.ReleaseOrder, order, name=hold)
        shop.settle()
        ship(shop, order)
        assert shop.fake.orders[int(order)]["status"] == "completed"
    else:
        shop.fake.cancel(order)
    assert money(shop, order) == ([TOTAL, -TOTAL], 0, 0)
    if is_released:
        change_method("stripe")
        assert money(shop, order) == ([TOTAL, -TOTAL, TOTAL], 0, 0)


@only_woocommerce
def test_staff_are_told_once_if_a_paid_order_becomes_cash_on_delivery_after_shipping(shop):
    order = shop.order()
    ship(shop, order)
    assert shop.items() == []
    shop.fake.orders[int(order)]["payment_method"] = "cod"
    for _ in range(2):
        shop.fake.change_note(order, "")
        assert money(shop, order) == ([TOTAL], 0, 0)
        assert [item.kind for item in shop.items()] == ["shop_change"]
    assert len(shop.view(order).process.shop.conflicts) == 1


@only_woocommerce
def test_staff_are_told_if_a_paid_order_becomes_cash_on_delivery_and_completed_at_once(shop):
    order = shop.order()
    shop.fake.orders[int(order)]["payment_method"] = "cod"
    shop.fake.set_status(order, "completed")
    shop.settle()
    conflicts = shop.view(order).process.shop.conflicts
    assert sum("cash on delivery" in conflict.description for conflict in conflicts) == 1


@pytest.mark.parametrize("platform", ["shopify"])
@pytest.mark.parametrize("is_cash", [False, True])
def test_a_partial_payment_never_counts_as_whole(connect_in_memory, is_cash):
    shop = connect_in_memory(settings=STAFF, include_unpaid=True)
    order = shop.order(method="cod") if is_cash else shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    shop.settle()
    shop.fake.orders[order].received = 1000
    shop.fake.touch(shop.fake.orders[order], "orders/updated")
    assert money(shop, order) == ([], TOTAL, 0)
    assert "shop_change" in [item.kind for item in shop.items()]
    record(shop, order, 1000)
    assert money(shop, order) == ([1000], TOTAL - 1000, 0)
    shop.fake.pay(order)
    assert money(shop, order) == ([1000, TOTAL - 1000], 0, 0)


def test_cash_on_delivery_counts_when_the_parcel_arrives(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, include_unpaid=True)
    order = shop.order(method="cod")
    ship(shop, order)
    assert money(shop, order) == ([], TOTAL, 0)
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    assert money(shop, order) == ([TOTAL], 0, 0)


@pytest.mark.parametrize("platform", ["shopify"])
def test_the_shops_payment_counts_after_staff_reverse_a_mistaken_one(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    shop.fake.pay(invoice)
    shop.advance(60)
    shop.settle()
    shop.execute(c.ReversePayment, invoice)
    assert money(shop, invoice) == ([TOTAL, -TOTAL, TOTAL], 0, 0)


def return_and_repay(shop, order, line):
    shop.execute(c.CreateReturn, order, lines={line: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund")
    shop.follow_advice(order, kinds={"money_owed"})
    shop.settle()
    shop.advance(60)


@only_woocommerce
@pytest.mark.parametrize("restock", [False, True])
@pytest.mark.parametrize("paid", [TOTAL - 100, TOTAL])
def test_a_repayment_that_staff_also_enter_in_the_shop_counts_once(shop, invoice, paid, restock):
    ship(shop, invoice)
    record(shop, invoice, paid)
    return_and_repay(shop, invoice, line=2)
    emails = shop.emails()
    shop.fake.refund(invoice, {"TEA": 1}, manually=True, restock=restock)
    assert money(shop, invoice) == ([paid, TOTAL - TEA - paid], 0, 0)
    assert (shop.items(), sales(shop), shop.emails()) == ([], TOTAL - TEA, emails)


@only_woocommerce
def test_a_refund_of_other_goods_after_a_repayment_is_another_repayment(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    return_and_repay(shop, invoice, line=2)
    shop.fake.refund(invoice, {"CUP": 1}, manually=True, restock=False)
    assert (money(shop, invoice), shop.items()) == (([TOTAL, -TEA, -CUP], 0, 0), [])


@only_woocommerce
def test_staff_decide_whether_a_refund_after_a_repayment_is_for_another_unit(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    return_and_repay(shop, invoice, line=1)
    shop.fake.refund(invoice, {"CUP": 1}, manually=True)
    assert money(shop, invoice) == ([TOTAL, -CUP], 0, 0)
    assert [item.kind for item in shop.items()] == ["shop_change"]
    shop.execute(c.RefundOrder, invoice, lines={1: 1})
    [owed] = [item for item in shop.items(invoice) if item.kind == "money_owed"]
    shop.execute(c.SettleMoneyOwed, invoice, item=owed.key, note="bank transfer")
    shop.follow_advice(invoice)
    assert (money(shop, invoice), shop.items()) == (([TOTAL, -CUP, -CUP], 0, 0), [])


@only_woocommerce
def test_staff_check_a_refund_that_can_be_for_a_repaid_debt_or_an_open_one(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    return_and_repay(shop, invoice, line=1)
    shop.execute(c.RefundOrder, invoice, lines={1: 1})
    shop.fake.refund(invoice, {"CUP": 1}, manually=True, restock=False)
    assert money(shop, invoice) == ([TOTAL, -CUP, -CUP], 0, 0)
    assert [item.kind for item in shop.items()] == ["shop_change"]


@only_woocommerce
@pytest.mark.parametrize(("method", "paid"), [("bacs", 0), ("bacs", 2500), ("bacs", TOTAL), ("cod", TOTAL)])
def test_the_shops_refund_of_most_of_the_price_settles_its_return(connect_in_memory, method, paid):
    shop = connect_in_memory(settings=STAFF, pay_later_methods=["bacs"], include_unpaid=True, follow_stock=True)
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, method=method, paid=False)
    shop.fake.set_status(order, "processing")
    shop.settle()
    ship(shop, order)
    if method == "cod":
        shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    elif paid:
        record(shop, order, paid)
    shop.fake.refund(order, {"CUP": 2}, manually=True)
    price = TOTAL - 2 * CUP
    assert money(shop, order) == (([paid, price - paid], 0, 0) if paid else ([], price, 0))
    assert shop.view(order).returns.by_number[1].settlement
    assert (shop.items(), sales(shop)) == ([], price)


@only_woocommerce
def test_the_transaction_id_of_an_abandoned_online_payment_pays_no_invoice(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, ship_statuses=["processing", "on-hold"])
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    shop.fake.orders[int(order)]["transaction_id"] = "abandoned"
    shop.settle()
    ship(shop, order)
    assert shop.fake.orders[int(order)]["status"] == "completed"
    assert money(shop, order) == ([], TOTAL, 0)


@only_woocommerce
def test_a_transaction_id_that_staff_enter_with_another_method_pays_the_invoice(shop, invoice):
    shop.fake.orders[int(invoice)] |= {"payment_method": "cheque", "transaction_id": "1234"}
    ship(shop, invoice)
    assert money(shop, invoice) == ([TOTAL], 0, 0)


@only_woocommerce
@pytest.mark.parametrize(("status", "rows"), [("cancelled", []), ("processing", [TOTAL]), ("engraving", [TOTAL])])
def test_a_failed_online_payment_counts_only_once_the_status_shows_its_success(shop, invoice, status, rows):
    shop.fake.statuses.add(status)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    shop.fake.set_status(invoice, "failed")
    assert money(shop, invoice) == ([], TOTAL, 0)
    shop.fake.set_status(invoice, status)
    assert money(shop, invoice) == (rows, 0, 0)


@only_woocommerce
def test_staff_record_an_online_payment_that_succeeded_just_before_the_cancellation(shop, invoice):
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    shop.fake.set_status(invoice, "pending")
    shop.settle()
    shop.fake.pay_by_card(invoice)
    shop.fake.cancel(invoice)
    assert money(shop, invoice) == ([], 0, 0)
    assert {item.kind for item in shop.items()} == {"payment_check", "shop_change"}
    record(shop, invoice, TOTAL)
    assert money(shop, invoice) == ([TOTAL], 0, TOTAL)
    shop.fake.set_status(invoice, "refunded")
    assert money(shop, invoice) == ([TOTAL, -TOTAL], 0, 0)
    assert causes(shop, invoice) == ["unproven-attempt"]


@only_woocommerce
def test_an_invoice_plugins_own_reference_is_no_online_attempt(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, pay_later_methods=["invoice"])
    order = shop.fake.checkout({"TEA": 1}, paid=False)
    shop.fake.orders[int(order)] |= {"payment_method": "invoice", "transaction_id": "INV-17"}
    for status in ("processing", "cancelled"):
        shop.fake.set_status(order, status)
        shop.settle()
    assert (money(shop, order), causes(shop, order)) == (([], 0, 0), [])


@only_woocommerce
@pytest.mark.parametrize("amount", [1000, TOTAL])
def test_staff_check_an_online_attempt_on_a_cancelled_invoice_with_a_recorded_payment(shop, invoice, amount):
    record(shop, invoice, amount)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    for status in ("pending", "cancelled", "cancelled"):
        shop.fake.set_status(invoice, status)
        shop.settle()
    assert money(shop, invoice) == ([amount], 0, amount)
    assert causes(shop, invoice) == ["unproven-attempt"]


@only_woocommerce
def test_a_mistaken_record_stays_reversible_after_a_failed_online_attempt_and_a_cancellation(shop, invoice):
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    for status in ("failed", "cancelled"):
        shop.fake.set_status(invoice, status)
        shop.settle()
    shop.execute(c.ReversePayment, invoice)
    assert money(shop, invoice) == ([TOTAL, -TOTAL], TOTAL, 0)


@only_woocommerce
def test_a_refund_that_closes_an_invoice_after_a_failed_online_payment_moves_no_money(shop, invoice):
    ship(shop, invoice)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    shop.fake.set_status(invoice, "failed")
    shop.settle()
    shop.fake.set_status(invoice, "refunded")
    assert money(shop, invoice) == ([], 0, 0)


@only_woocommerce
@pytest.mark.parametrize("recorded", [0, 1000])
def test_a_refund_through_the_gateway_shows_that_an_online_attempt_has_succeeded(shop, invoice, recorded):
    ship(shop, invoice)
    if recorded:
        record(shop, invoice, recorded)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    shop.fake.set_status(invoice, "pending")
    shop.settle()
    shop.fake.pay_by_card(invoice)
    shop.fake.refund(invoice, amount=TOTAL)
    receipts = [recorded, TOTAL - recorded] if recorded else [TOTAL]
    assert money(shop, invoice) == ([*receipts, -TOTAL], 0, 0)
    assert causes(shop, invoice) == ["paid-twice"] * bool(recorded)


@only_woocommerce
@pytest.mark.parametrize("is_shipped", [False, True])
def test_staff_still_check_an_attempt_that_the_gateway_refunds_partly_after_the_cancellation(shop, invoice, is_shipped):
    if is_shipped:
        ship(shop, invoice)
    shop.fake.orders[int(invoice)] |= {"payment_method": "stripe", "transaction_id": "attempt"}
    shop.fake.set_status(invoice, "pending")
    shop.settle()
    shop.fake.pay_by_card(invoice)
    shop.fake.cancel(invoice)
    shop.settle()
    shop.fake.refund(invoice, amount=500)
    assert money(shop, invoice)[0] == []
    assert causes(shop, invoice).count("unproven-attempt") == 1
    record(shop, invoice, TOTAL - 500)
    assert money(shop, invoice) == ([TOTAL - 500], 0, 0 if is_shipped else TOTAL - 500)


def test_a_transfer_that_pays_later_takes_a_bank_date_and_an_excess(shop, invoice):
    shop.execute(
        c.CollectPayment, invoice, how="elsewhere", amount=3000, excess=21, bank_date=date(2025, 1, 31), confirm=True
    )
    assert movements(shop.memory.store, "net bank_date") == [(3000, "2025-01-31")]


@pytest.mark.parametrize("platform", ["shopify"])
def test_an_invoice_that_staff_marked_and_recorded_by_mistake_needs_two_reversals_and_still_ships(shop, invoice):
    record(shop, invoice, TOTAL)
    shop.fake.pay(invoice)
    for number, status in [(None, "applied"), (None, "no_change"), (0, "applied"), (0, "no_change")]:
        shop.settle()
        assert shop.execute(c.ReversePayment, invoice, number=number).status == status
    assert money(shop, invoice) == ([TOTAL, -TOTAL] * 2, TOTAL, 0)
    ship(shop, invoice)
    record(shop, invoice, TOTAL)
    assert shop.execute(c.ReversePayment, invoice, number=0).status == "no_change"
    assert money(shop, invoice) == ([TOTAL, -TOTAL] * 2 + [TOTAL], 0, 0)
