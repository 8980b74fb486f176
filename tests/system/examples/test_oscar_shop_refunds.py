"""Cancel, refund and return orders in the django-oscar example and in Orderwright, while each of them is killed.

Each case buys three units, and returns what the customer must get back in total, in cents. Three cups cost 38.85,
three discounted mugs cost 19.31, and shipping costs 4.90. The payment provider's ledger shows what was really paid.
"""

from functools import partial

import pytest

from tests.kit.waiting import await_that
from tests.system.examples.oscar_shop_driver import WAIT_S, OscarShop

pytestmark = pytest.mark.process

STOCK = 200
STEPS = ("before_paying", "after_paying", "before_recording", "after_recording")
wait = partial(await_that, within_s=WAIT_S, interval_s=0.1)


@pytest.fixture
def shop(tmp_path, database, empty_database):
    with OscarShop(tmp_path, database, empty_database) as shop:
        shop.start()
        shop.manage("receive_stock", "CUP-BLUE", str(STOCK), "truck-1")
        shop.staff(f"stock receive MAIN MUG {STOCK} --delivery truck-1")
        wait(lambda: shop.query("SELECT num_in_stock FROM partner_stockrecord") == [(STOCK,), (STOCK,)])
        yield shop


def ship(shop, number, quantity=3):
    shop.await_parcel(number)
    shop.staff(f"parcels shipped {number} --line 1:{quantity} --tracking TRACK{number}")


def await_repaid(shop, number, amount):
    def is_repaid():
        balance = shop.client.get_order(number).balance
        return (balance.returned, balance.owed) == (amount, 0)

    wait(is_repaid, lambda: (number, amount, shop.client.get_order(number).balance, shop.at_provider(number, "refund")))


def await_cancelled(shop, number, quantity):
    wait(lambda: shop.client.get_order(number).lines[0].cancelled == quantity)


def await_paused_refunds(shop, number):
    notes = "SELECT FROM order_ordernote JOIN order_order o ON o.id = order_id WHERE number = %s AND message ~ 'paused'"
    wait(lambda: shop.query(notes, number))


def delivered_debts(shop, number):
    deliveries = shop.webhooks(f"--order {number} --state delivered")
    return [delivery for delivery in deliveries if delivery["body"]["type"] == "payment.owed"]


def oscar_cancels_and_keeps_the_shipping_fee(shop, number):
    shop.cancel(number)
    wait(lambda: shop.query(OSCAR_EVENT, number, "By api:storefront"))
    return 3885


def oscar_cancels_a_unit_with_a_double_click_and_ships_the_rest(shop, number):
    shop.shipping_event(number, "cancelled", 1, times=2)
    await_cancelled(shop, number, 1)
    shop.await_parcel(number)
    shop.shipping_event(number, "shipped", 2, reference=f"TRACK{number}")
    return 1295


def oscar_cancels_in_two_steps(shop, number):
    shop.shipping_event(number, "cancelled", 1)
    await_repaid(shop, number, 1295)
    shop.shipping_event(number, "cancelled", 2)
    return 3885


def oscar_cancels_too_late(shop, number):
    ship(shop, number)
    assert "Unable to change order status" in shop.cancel(number)
    return 0


def oscar_refunds_with_a_double_click(shop, number):
    ship(shop, number)
    shop.payment_event(number, "refund", "3.00", times=2)
    return 300


def oscar_cannot_refund_more_than_was_paid(shop, number):
    ship(shop, number)
    assert "Unable to create payment event" in shop.payment_event(number, "refund", "43.76")
    return 0


def oscar_takes_back_two_units_with_a_double_click(shop, number):
    ship(shop, number)
    shop.shipping_event(number, "returned", 2, times=2)
    return 2590


def the_provider_already_refunded_the_goods(shop, number):
    shop.refund_at_provider(number, 3885)
    shop.payment_event(number, "already-refunded", "38.85", times=2)
    shop.cancel(number)
    return 3885


def the_provider_already_refunded_a_cent_less_for_a_mug(shop, number):
    shop.refund_at_provider(number, 643)
    shop.payment_event(number, "already-refunded", "6.43")
    shop.shipping_event(number, "cancelled", 1)
    await_cancelled(shop, number, 1)
    ship(shop, number, 2)
    return 644


def the_provider_already_refunded_a_cent_more_for_a_mug(shop, number):
    shop.refund_at_provider(number, 645)
    shop.payment_event(number, "already-refunded", "6.45")
    shop.shipping_event(number, "cancelled", 1)
    await_cancelled(shop, number, 1)
    ship(shop, number, 2)
    shop.staff(f"payments refund {number} --amount 0.01")
    return 645


def staff_cancel_the_order(shop, number):
    shop.staff(f"orders cancel {number}")
    return 4375


def staff_cancel_a_mug(shop, number):
    shop.staff(f"orders cancel {number} --line 1:1 --wait")
    ship(shop, number, 2)
    return 644


def staff_refund_the_same_amount_twice(shop, number):
    ship(shop, number)
    shop.staff(f"payments refund {number} --amount 5.55")
    await_repaid(shop, number, 555)
    shop.staff(f"payments refund {number} --amount 5.55 --key again")
    return 1110


def staff_take_back_a_unit_for_a_fee(shop, number):
    ship(shop, number)
    shop.staff(f"returns create {number} --line 1:1")
    shop.staff(f"returns receive {number} 1 --restock --refund --fee 2.50")
    return 1045


def staff_take_back_every_mug(shop, number):
    ship(shop, number)
    shop.staff(f"returns create {number} --all")
    shop.staff(f"returns receive {number} 1 --restock --refund --shipping")
    return 2421


def staff_refund_a_lost_parcel(shop, number):
    ship(shop, number)
    shop.staff(f"orders parcel {number} 1 lost")
    shop.staff(f"parcels refund {number} --shipping")
    return 4375


def both_sides_cancel_a_unit_and_refund(shop, number):
    shop.shipping_event(number, "cancelled", 1)
    shop.staff(f"orders cancel {number} --line 1:1 --wait --key second-unit")
    await_cancelled(shop, number, 2)
    ship(shop, number, 1)
    shop.payment_event(number, "refund", "1.00")
    shop.staff(f"payments refund {number} --amount 2.00")
    return 2890


def staff_withdraw_a_refund_that_is_being_paid(shop, number):
    ship(shop, number)
    with shop.paused(number, "after_paying", f"payments refund {number} --amount 5.55"):
        shop.staff(f"payments withdraw {number} 1")
    await_paused_refunds(shop, number)
    shop.staff(f"payments refund {number} --amount 5.55 --key again")
    return 555


def staff_refund_by_hand_after_the_provider_failed(shop, number):
    ship(shop, number)
    planned = "SELECT number, id, 555, 'outside-555', false, 'planned' FROM order_order WHERE number = %s"
    shop.query(f"INSERT INTO shop_refund (key, order_id, amount, item, keep_rest, state) {planned} RETURNING 1", number)
    shop.refund_at_provider(number, 555)
    shop.payment_event(number, "already-refunded", "5.55")
    await_paused_refunds(shop, number)
    shop.staff(f"payments refund {number} --amount 5.55")
    wait(lambda: delivered_debts(shop, number))
    shop.query("DELETE FROM shop_refund WHERE key = %s RETURNING 1", number)
    shop.staff(f"webhooks resend {delivered_debts(shop, number)[0]['id']}")
    return 555


def interrupt(shop, number, *, step, kill="", refund_again=False):
    """At one step of a refund, kill a process, let staff approve another refund, or do both."""
    ship(shop, number)
    with shop.paused(number, step, f"payments refund {number} --amount 5.55"):
        if kill:
            getattr(shop, f"kill_{kill}")()
        if refund_again:
            shop.staff(f"payments refund {number} --amount 2.00")
    if kill:
        getattr(shop, f"start_{kill}")()
    return 755 if refund_again else 555


def oscar_is_killed_while_it_keeps_the_shipping_fee(shop, number):
    with shop.paused(number, "after_recording", f"orders cancel {number} --reason customer"):
        shop.kill_oscar()
    shop.start_oscar()
    return 3885


SHORT_CASES = [
    oscar_cancels_and_keeps_the_shipping_fee,
    the_provider_already_refunded_a_cent_less_for_a_mug,
    oscar_takes_back_two_units_with_a_double_click,
    partial(interrupt, step="after_paying", kill="oscar", refund_again=True),
    partial(interrupt, step="before_recording", kill="orderwright"),
]
LONG_CASES = [
    oscar_cancels_and_keeps_the_shipping_fee,
    oscar_cancels_a_unit_with_a_double_click_and_ships_the_rest,
    oscar_cancels_in_two_steps,
    oscar_cancels_too_late,
    oscar_refunds_with_a_double_click,
    oscar_cannot_refund_more_than_was_paid,
    oscar_takes_back_two_units_with_a_double_click,
    the_provider_already_refunded_the_goods,
    the_provider_already_refunded_a_cent_less_for_a_mug,
    the_provider_already_refunded_a_cent_more_for_a_mug,
    staff_cancel_the_order,
    staff_cancel_a_mug,
    staff_refund_the_same_amount_twice,
    staff_take_back_a_unit_for_a_fee,
    staff_take_back_every_mug,
    staff_refund_a_lost_parcel,
    both_sides_cancel_a_unit_and_refund,
    staff_withdraw_a_refund_that_is_being_paid,
    staff_refund_by_hand_after_the_provider_failed,
    oscar_is_killed_while_it_keeps_the_shipping_fee,
    *(partial(interrupt, step=step, refund_again=True) for step in STEPS),
    *(partial(interrupt, step=step, kill="oscar") for step in STEPS),
    *(partial(interrupt, step=step, kill="oscar", refund_again=True) for step in STEPS),
    *(partial(interrupt, step=step, kill="orderwright", refund_again=True) for step in STEPS),
]
LONG_OUTAGE_CASES = [
    staff_cancel_the_order,
    staff_cancel_a_mug,
    staff_take_back_a_unit_for_a_fee,
    staff_take_back_every_mug,
    staff_refund_a_lost_parcel,
]


@pytest.mark.night
def test_both_sides_agree_on_a_few_orders(shop):
    run_cases(shop, SHORT_CASES, during_outage=[staff_cancel_the_order])


@pytest.mark.night
@pytest.mark.timeout(1200)
def test_both_sides_agree_on_forty_orders(shop):
    run_cases(shop, LONG_CASES, during_outage=LONG_OUTAGE_CASES)


@pytest.mark.night
def test_the_shop_pays_for_an_edit_but_leaves_store_credit_to_staff(shop):
    number = shop.buy_three("CUP-BLUE")
    shop.staff(f"orders edit {number} --swap 1:CUP-BLUE:30.00")
    await_repaid(shop, number, 885)

    shop.staff(f"payments refund {number} --amount 5.00 --outside-gateway")
    wait(lambda: any(each["body"]["data"].get("needs_review") for each in shop.webhooks("--state delivered")))
    assert shop.at_provider(number, "refund") == 885
    assert [item.amount for item in shop.client.list_attention_items(number)] == [500]


@pytest.mark.night
def test_after_a_restore_the_shop_leaves_older_orders_to_staff(shop, postgres_server):
    refunded, cancelled = shop.buy_three("CUP-BLUE"), shop.buy_three("CUP-BLUE")
    ship(shop, refunded)
    shop.staff(f"payments refund {refunded} --amount 1.00")
    await_repaid(shop, refunded, 100)

    # The backup has that repayment, and two debts without theirs. It lacks the refund of 2.00 altogether.
    shop.kill_oscar()
    shop.staff(f"payments refund {refunded} --amount 5.55")
    shop.staff(f"orders cancel {cancelled} --reason customer --wait")
    shop.back_up_orderwright()
    shop.start_oscar()
    await_repaid(shop, cancelled, 3885)
    await_repaid(shop, refunded, 655)
    shop.staff(f"payments refund {refunded} --amount 2.00")
    await_repaid(shop, refunded, 855)
    wait(lambda: not shop.query("SELECT FROM shop_refund WHERE state <> 'recorded'"))

    shop.restore_orderwright(postgres_server)
    shop.start_orderwright()
    shop.staff(f"payments refund {refunded} --amount 2.00")
    shop.staff(f"payments refund {refunded} --amount 3.00")  # the only refund that is new
    wait(lambda: delivered_debts(shop, refunded) and not shop.webhooks("--state pending"))
    assert [shop.at_provider(number, "refund") for number in (refunded, cancelled)] == [855, 3885]

    # Staff record what the shop has refunded since the backup, and repay the rest.
    [owed], [with_fee] = map(shop.client.list_attention_items, (refunded, cancelled))
    assert (owed.amount, owed.needs_review, with_fee.needs_review) == (555 + 200 + 300, True, True)
    shop.refund_at_provider(refunded, 300)
    shop.staff(f"attention settle {refunded} {owed.item} --reason card")
    shop.staff(f"attention settle {cancelled} {with_fee.item} --amount 38.85 --keep-rest --reason card")

    await_repaid(shop, refunded, 1155)
    await_repaid(shop, cancelled, 3885)
    wait(lambda: not shop.webhooks("--state pending"))
    assert [shop.at_provider(number, "refund") for number in (refunded, cancelled)] == [1155, 3885]
    assert [shop.client.list_attention_items(number) for number in (refunded, cancelled)] == [(), ()]


def run_cases(shop, cases, *, during_outage):
    expected = {}
    for case in cases:
        number = buy_for(shop, case)
        expected[number] = case(shop, number)
        await_repaid(shop, number, expected[number])

    waiting = {buy_for(shop, case): case for case in during_outage}
    shop.kill_oscar()
    for number, case in waiting.items():
        expected[number] = case(shop, number)
    wait(lambda: set(waiting) <= {each["subject"] for each in shop.webhooks("--state pending") if each["attempts"]})
    shop.start_oscar()
    for number in waiting:
        await_repaid(shop, number, expected[number])
    assert_agreement(shop, expected)

    answered = shop.count_answered_webhooks()
    deliveries = [str(delivery["id"]) for delivery in shop.webhooks()]
    shop.staff(f"webhooks resend {' '.join(deliveries)}")
    wait(lambda: shop.count_answered_webhooks() >= answered + len(deliveries))
    assert_agreement(shop, expected)


def buy_for(shop, case):
    return shop.buy_three("MUG" if "mug" in getattr(case, "__name__", "") else "CUP-BLUE")


def assert_agreement(shop, expected):
    wait(lambda: not shop.webhooks("--state pending"))
    assert shop.webhooks("--state failed") == []
    stock = {"CUP-BLUE": STOCK, "MUG": STOCK}
    for number, refunded in expected.items():
        order = shop.client.get_order(number)
        [line] = order.lines
        returned = sum(units.restocked for entry in order.returns for units in entry.lines)
        stock[line.sku] += returned - line.shipped
        money = (line.amount + 490, refunded)
        assert (shop.at_provider(number, "charge"), shop.at_provider(number, "refund")) == money, number
        assert (order.balance.paid, order.balance.returned, order.balance.owed) == (*money, 0), number
        assert shop.query(OSCAR_MONEY, number) == [money], number
        units = {"Shipped": line.shipped, "Cancelled": line.cancelled, "Returned": returned}
        assert dict(shop.query(OSCAR_UNITS, number)) == {name: count for name, count in units.items() if count}, number
        assert bool(shop.query(OSCAR_EVENT, number, f"TRACK{number}")) == bool(line.shipped), number
        status = "Undelivered" if order.outcome == "undelivered" else "Shipped" if line.shipped else "Cancelled"
        assert shop.query("SELECT status FROM order_order WHERE number = %s", number) == [(status,)], number
        assert shop.client.list_attention_items(number) == (), number
    assert shop.query("SELECT key FROM shop_refund WHERE state <> 'recorded'") == []
    wait(lambda: {sku: shop.client.get_stock(sku).available for sku in stock} == stock)
    wait(lambda: dict(shop.query("SELECT partner_sku, num_in_stock - num_allocated FROM partner_stockrecord")) == stock)
    wait(lambda: not shop.staff("attention list --json").json(), lambda: shop.staff("attention list").out)


OSCAR_MONEY = """
    SELECT amount_debited * 100, amount_refunded * 100
    FROM payment_source JOIN order_order o ON o.id = order_id WHERE number = %s
"""
OSCAR_UNITS = """
    SELECT t.name, sum(quantity) FROM order_shippingevent e
    JOIN order_shippingeventtype t ON t.id = event_type_id JOIN order_shippingeventquantity ON event_id = e.id
    JOIN order_order o ON o.id = order_id WHERE number = %s GROUP BY t.name
"""
OSCAR_EVENT = (
    "SELECT FROM order_shippingevent e JOIN order_order o ON o.id = order_id WHERE number = %s AND e.notes ~ %s"
)
