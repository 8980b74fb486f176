"""Test which date an order gets, and what its customer and the shop's webhook are told."""

import json
from contextlib import closing
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.order_status import describe_backorder
from orderwright.application.back_office.outgoing_webhooks.event_types import matching_types
from orderwright.application.back_office.outgoing_webhooks.message_builder import MessageBuilder
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import outside
from orderwright.domain.errors import Transient
from orderwright.domain.stock import StockBackordered
from tests.kit.shop.shop import Shop

COMPLETE = {"shipping_policy": "ship-complete"}


@pytest.fixture
def shop():
    with closing(Shop.with_promises(letters=("delayed",))) as opened:
        yield opened
        assert opened.violations() == []


def delay_emails(shop):
    return [
        request for request, _ in shop.world.requests(outside.NotifyCustomer) if request.template == "order_delayed"
    ]


def status(shop, order_id):
    return describe_backorder(shop.view(order_id), *shop.promises(order_id)).message


def test_orders_get_deliveries_in_queue_order_and_a_held_order_gives_way(shop):
    for order_id in ("a", "b", "c"):
        shop.buy(order_id, cup=2)
    shop.expect("late", 9, cup=2)
    shop.expect("early", 3, cup=3)
    assert shop.days("a", "b", "c") == [3, 9, None]
    assert shop.stock().allocated == 0
    shop.do(c.HoldOrder("a"))
    assert shop.days("a", "b", "c") == [None, 3, 9]
    shop.do(c.ReleaseOrder("a"))
    shop.do(c.CancelIncomingStock("north", "cup", delivery="early"))
    assert shop.days("a", "b", "c") == [9, None, None]


def test_another_warehouse_serves_the_oldest_order_first_and_never_a_pickup(shop):
    shop.buy("north", cup=1)
    shop.buy("pickup", cup=1, options={"service": "pick-up", "pickup_at": "north"})
    shop.buy("south", cup=1, country="DE")
    shop.expect("first", 1, "south", cup=1)
    shop.expect("second", 2, "south", cup=9)
    assert shop.days("north", "pickup", "south") == [1, None, 2]
    assert shop.days("north", "south", has_warehouse_rule=True) == [None, 2]


def test_a_ship_complete_order_has_a_date_although_later_orders_wait_for_the_same_delivery(shop):
    shop.fill(cup=2)
    shop.buy("complete", cup=5, options=COMPLETE)
    shop.buy("later", cup=2)
    shop.expect("first", 1, cup=3)
    shop.expect("second", 2, cup=2)
    assert shop.days("complete", "later") == [1, 2]


def test_the_dates_follow_a_ship_complete_order_that_was_reduced(shop):
    shop.expect("PO-1", 4, cup=10)
    shop.buy("complete", cup=10, options=COMPLETE)
    shop.do(c.CancelOrder("complete", lines={1: 8}))
    shop.buy("later", cup=3)
    assert shop.days("complete", "later") == [4, 4]


def test_a_bundle_needs_its_components_at_one_warehouse_and_counts_as_one_unit(shop):
    shop.buy("o1", set=1, saucer=1)
    shop.expect("pots", 1, pot=1)
    shop.expect("cups", 2, "south", cup=2)
    assert status(shop, "o1") == "Backordered: 2 units are out of stock."
    shop.expect("more", 3, cup=2)
    assert status(shop, "o1").endswith(f"Stock is expected for line 1 on {shop.day(3)}; the rest has no date.")
    shop.expect("saucers", 40, saucer=1)
    assert f"expected on {shop.day(40)}, but the backorder expires first." in status(shop, "o1")
    assert status(shop, "o1").endswith("swap the items or raise backorder_wait_s.")
    assert shop.days("o1") == [None]


def test_an_overdue_delivery_and_a_transfer_without_a_date_promise_nothing(shop):
    shop.fill("south", cup=1)
    shop.do(c.TransferStock("south", "cup", 1, destination="north", delivery="T-1"))
    shop.buy("o1", cup=1)
    assert shop.days("o1") == [None]
    shop.expect("PO-1", 1, cup=1)
    now = shop.store.now()
    shop.store.clock.advance(now.replace(hour=23, minute=30) - now + timedelta(days=1))
    assert (shop.days("o1"), shop.days("o1", zone=ZoneInfo("Europe/Berlin"))) == ([1], [None])


def test_every_attempt_of_the_delay_email_has_the_same_lines_and_date(shop):
    shop.fill(pot=1)
    shop.expect("PO-1", 5, cup=9)

    def change_everything():
        shop.handler.execute(c.ExpectStock("north", "cup", 9, delivery="PO-1", date=shop.day(6)), actor="staff")
        shop.handler.execute(c.ReceiveStock("north", "cup", 1, delivery="other"), actor="staff")
        raise Transient("the response was lost")

    shop.world.after_call[outside.NotifyCustomer] = change_everything
    shop.buy("o1", cup=3, pot=1, options=COMPLETE)
    shop.expect("PO-1", 7, cup=9)
    first, second = delay_emails(shop)
    assert first == second
    assert dict(first.facts) == {"lines": "3 x cup", "expected_on": str(shop.day(5))}
    assert shop.backorders() == {1: 2}


def test_the_webhook_is_sent_only_when_an_order_waits_for_more_units(shop):
    builder, sent = MessageBuilder(shop.store, shop.store.stock, shop.rules), 0

    def new_messages():
        nonlocal sent
        page, sent = shop.store.read_all(after=sent), shop.store.head()
        page = [recorded for recorded in page if type(recorded.event).__name__ == "FulfillmentPlanned"]
        messages = builder.build(page, matching_types(["order.backordered"]), 0)
        data = [json.loads(message.body)["data"] for message in messages]
        return [([(line["sku"], line["quantity"]) for line in item["lines"]], item["expected_on"]) for item in data]

    shop.fill(pot=2)
    shop.expect("PO-1", 5, cup=4)
    shop.buy("in-stock", pot=1)
    shop.buy("o1", set=2)
    assert new_messages() == [([("set", 2)], None)]
    shop.expect("PO-2", 6, pot=1)
    shop.fill(cup=2)
    shop.do(c.HoldOrder("o1"))
    assert new_messages() == []
    shop.do(c.ReleaseOrder("o1"))
    assert new_messages() == [([("set", 1)], str(shop.day(6)))]


def test_a_new_date_for_ten_thousand_backorders_appends_one_event_and_sends_no_email():
    with closing(Shop.with_promises(letters=("delayed",))) as shop:
        shop.buy("first", cup=1)
        stream = "stock-north+cup"
        queue = [(stream, StockBackordered(order_id=f"q{number}", quantity=1)) for number in range(9_998)]
        shop.store.append([AppendRequest(lock=stream, expected={stream: 1}, events=queue, meta=Meta(command_id="q"))])
        shop.expect("PO-1", 5, cup=10_000)
        shop.buy("last", cup=1)
        head, jobs = shop.store.head(), shop.store.runs()
        shop.expect("PO-1", 8, cup=10_000)
        assert (shop.store.head(), shop.store.runs(), len(delay_emails(shop))) == (head + 1, jobs, 2)
        assert shop.days("first", "last") == [8, 8]


def test_a_bundle_has_a_date_at_its_own_warehouse_although_a_later_order_needs_more_than_arrives(shop):
    shop.buy("bundle", set=1)
    shop.buy("later", cup=9)
    shop.expect("first", 1, "south", cup=1)
    shop.expect("second", 3, cup=2, pot=1)
    assert shop.days("bundle") == [3]


def test_a_bundle_has_no_date_at_another_warehouse_where_a_later_order_can_take_a_component(shop):
    shop.buy("bundle", set=1)
    shop.buy("later", cup=9)
    shop.expect("first", 1, cup=1)
    shop.expect("second", 2, "south", cup=2)
    shop.expect("third", 3, "south", pot=1)
    assert shop.days("bundle") == [None]


def test_a_ship_complete_order_has_a_date_if_the_deliveries_cover_all_orders_exactly(shop):
    shop.buy("pickup", cup=1, options={"service": "pick-up", "pickup_at": "north"})
    shop.buy("older", cup=1)
    shop.buy("complete", cup=2, options=COMPLETE)
    shop.expect("first", 1, cup=1)
    shop.expect("second", 2, "south", cup=3)
    assert shop.days("complete") == [2]
