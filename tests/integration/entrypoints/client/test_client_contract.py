"""The behavior of `Client` and `AsyncClient`. Every test runs on the PostgreSQL transport and on the HTTP transport."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import psycopg
import pytest

from orderwright import (
    Accepted,
    AlreadyKnown,
    Client,
    CommandRefused,
    NotFound,
    OutcomeUnknown,
    Refusal,
    Refused,
    Transient,
    commands,
)
from orderwright.application.back_office.shipping.packing import PackParcel, UnpackParcel
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission import MAX_BYTES
from orderwright.commands import KeyConflict, Money, Status
from orderwright.domain import outside
from orderwright.domain.errors import Poison, VersionConflict
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process import Policy
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.events import HoldPlaced
from orderwright.models import BundleComponent
from tests.integration.entrypoints.client.blocking_client import blocking_client
from tests.integration.entrypoints.client.forking_program import FORKING_PROGRAM
from tests.kit.corpus import document
from tests.kit.fixtures.api import connect_arguments
from tests.kit.fixtures.labels import buy, labels  # noqa: F401 - a fixture
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.dead_letters import create_dead_letters
from tests.kit.shop.pipeline import drive
from tests.kit.shop.store_pickup import submit as submit_pickup


@pytest.fixture(
    params=[
        pytest.param((Client.connect, "postgresql"), id="sync-postgresql"),
        pytest.param((Client.connect, "http"), id="sync-http", marks=pytest.mark.night),
        pytest.param((blocking_client, "postgresql"), id="async-postgresql", marks=pytest.mark.night),
        pytest.param((blocking_client, "http"), id="async-http"),
    ]
)
def client(request, database):
    """`AsyncClient` calls a `Client`, so two combinations cover both clients and both transports."""
    connect, transport = request.param
    with connect_arguments(transport, database) as arguments, connect(**arguments) as client:
        yield client


def start(shop, *order_ids):
    shop.receive("cup")
    shop.receive("pot")
    shop.place(*order_ids)
    shop.worker()


def test_reordered_lines_repeat_a_request(client, shop):
    start(shop, "o1")
    lines = [commands.NewLine(sku=sku, quantity=1, amount=0) for sku in ("cup", "pot")]
    first = client.execute(commands.EditOrder("o1", add=lines), key="k")
    repeat = client.execute(commands.EditOrder("o1", add=lines[::-1]), key="k")
    assert (repeat.status, repeat.effect) == (Status.DUPLICATE, first.effect)
    with pytest.raises(KeyConflict):
        client.execute(commands.EditOrder("o1", add=lines[:1]), key="k")


def test_the_listed_items_have_the_keys_that_operations_take(client, shop):
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1", settled=(SettledElsewhere(by="Card in the storefront", amount=4499),))
    assert client.list_attention_items("o1") == ()
    client.execute(commands.HoldOrder("o1"))
    client.execute(commands.RefundOrder("o1", amount=555))
    owed, hold = client.list_attention_items("o1")
    assert (owed.kind, owed.amount, owed.currency, owed.operations) == (
        "money_owed",
        555,
        "EUR",
        ("settle_money_owed",),
    )
    assert (hold.kind, hold.amount, hold.operations) == ("hold", None, ("dismiss_item",))
    assert (owed.needs_review, hold.needs_review) == (True, True)  # by default, staff repay

    assert client.execute(commands.DismissItem("o1", item=hold.item, note="known")).applied
    assert client.execute(commands.SettleMoneyOwed("o1", item=owed.item, amount=554, note="card")).applied
    [rest] = client.list_attention_items("o1")
    kept = client.execute(commands.SettleMoneyOwed("o1", item=rest.item, amount=0, keep_rest=True, note="rounding"))
    assert kept.effect.kept == Money(amount=1, currency="EUR")
    assert client.list_attention_items("o1") == ()
    assert client.get_order("o1").balance.returned == 554
    client.execute(commands.RefundOrder("o1", amount=100, outside_gateway=True))
    assert [item.needs_review for item in client.list_attention_items("o1")] == [True]
    with pytest.raises(NotFound):
        client.list_attention_items("o2")


def test_only_a_single_submission_is_a_checkout(client, database):
    client.submit(document(order_id="single"))
    client.submit_many([document(order_id="batch")])
    with psycopg.connect(database) as connection:
        jobs = connection.execute("SELECT order_id, is_checkout FROM step_runs").fetchall()
    assert dict(jobs) == {"single": True, "batch": False}


def test_an_order_with_any_id_is_readable_at_once_without_a_projector(client):
    for order_id in ["#2026/7", "a/cancel", "..", "%2F", "a+b c?d", "/ö//", "null", "7"]:
        order = document(order_id=order_id)
        assert client.submit(order) == Accepted(order_id=order_id)
        assert client.submit(json.dumps(order)) == AlreadyKnown(order_id=order_id)
        assert client.execute(commands.HoldOrder(order_id)).applied
        found = client.wait_for(order_id, "placed", timeout=0)
        assert (found.order_id, found.status, found.total) == (order_id, "held", order["total"])
    with pytest.raises(NotFound, match="there is no order #1"):
        client.get_order("#1")
    with pytest.raises(NotFound):
        client.execute(commands.CancelOrder("#1"))
    with pytest.raises(CommandRefused, match="order_id: must be 1 to 64"):
        client.get_order("")


def test_an_order_shows_its_tags_and_holds_and_each_hold_is_released_by_name(client):
    client.submit(document(order_id="o1", tags=["b2b"]))
    assert client.execute(commands.HoldOrder("o1", name="legal", note="first"))
    assert client.execute(commands.HoldOrder("o1", note="first"))
    assert not client.execute(commands.HoldOrder("o1", note="first"))
    assert client.execute(commands.HoldOrder("o1", note="second"))
    order = client.get_order("o1")
    assert (order.tags, order.holds) == (("b2b",), ("OTHER",))
    assert [hold.name for hold in order.hold_details] == ["legal", "OTHER", "OTHER-3"]
    assert [hold.note for hold in order.hold_details] == [None, None, None]
    revealed = client.get_order("o1", personal_data=True)
    assert [hold.note for hold in revealed.hold_details] == ["first", "first", "second"]
    assert client.execute(commands.ReleaseOrder("o1", name="OTHER-3"))
    assert client.execute(commands.ReleaseOrder("o1", name="OTHER")).notice == "the order is still on hold: legal"
    assert client.get_order("o1").status == "held"
    assert client.execute(commands.ReleaseOrder("o1", name="legal"))
    assert client.get_order("o1").holds == ()


def test_each_order_of_a_batch_has_its_own_outcome(client):
    largest = json.dumps(document(order_id="large"))[:-1].ljust(MAX_BYTES - 1) + "}"
    order, changed = document(order_id="1"), document(order_id="1", note="changed")
    outcomes = client.submit_many([order, b"{},{}", largest, order, changed, largest + " ", document(total=1)])
    assert list(map(type, outcomes)) == [Accepted, Refused, Accepted, AlreadyKnown, Refused, Refused, Refused]
    assert outcomes[4].is_known
    with pytest.raises(CommandRefused, match="call `submit` for a single order"):
        client.submit_many(order)
    with pytest.raises(Refusal) as refusal:
        client.submit(document(order_id="2", total=1))
    assert (refusal.value.order_id, refusal.value.errors[0].field) == ("2", "total")


def test_personal_data_is_returned_only_on_request_and_logged(client, shop):
    client.submit(document(order_id="1", customer_id="C-1"))
    address = commands.Address(name="Test Customer", street="New Street 2", city="Oslo", country="NO")
    client.execute(commands.ChangeAddress("1", address=address))
    assert client.get_order("1").customer is None
    order = client.get_order("1", personal_data=True)
    assert (order.customer.customer_id, order.customer.ship_to) == ("C-1", address)
    assert "Oslo" not in repr(order)
    assert shop.store.sql("SELECT who FROM web_openings WHERE what = 'order 1'") == [("api:shop",)]


def test_a_past_state_is_selected_by_position_or_time(client):
    client.submit(document(order_id="#1/a"))
    placed = client.get_order("#1/a")
    client.execute(commands.HoldOrder("#1/a"))
    held = client.get_order("#1/a")
    client.execute(commands.ReleaseOrder("#1/a"))
    [hold] = client.events(types=[HoldPlaced])
    at = hold.recorded_at.astimezone(ZoneInfo("Asia/Kolkata"))
    for as_of in (hold.position, str(hold.position), at, at.isoformat()):
        assert client.get_order("#1/a", as_of=as_of) == held
    for as_of in (hold.position - 1, at - timedelta.resolution):
        assert client.get_order("#1/a", as_of=as_of) == placed
    assert client.get_order("#1/a", as_of="2999-01-01") == client.get_order("#1/a")


def test_an_invalid_or_early_point_in_time_is_refused(client):
    client.submit(document(order_id="1"))
    for as_of in (0, "2001-01-01", "2h"):
        with pytest.raises(NotFound, match="did not exist yet"):
            client.get_order("1", as_of=as_of)
    with pytest.raises(NotFound, match="there is no order 2"):
        client.get_order("2", as_of=1)
    for as_of in ("", "soon", -1, True, 1.5, 10**30, datetime.now(UTC).replace(tzinfo=None)):
        with pytest.raises(CommandRefused, match="as_of"):
            client.get_order("1", as_of=as_of)
    with pytest.raises(CommandRefused, match="after the last event") as refusal:
        client.get_order("1", as_of=20261123)
    assert not isinstance(refusal.value, NotFound)


def test_a_past_state_has_the_return_window_of_its_time(client, shop):
    start(shop, "1")
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    order = client.get_order("1")
    assert client.get_order("1", as_of=order.position) == order
    assert client.get_order("1", as_of=order.return_deadline + timedelta(days=1)).lines[0].returnable == 0


def test_orders_are_listed_by_customer_in_pages(client, database):
    client.submit_many(document(order_id=f"#{n}", customer_id=f"C-{n % 2}") for n in range(8))
    catch_up(database)
    first = client.list_orders(customer_id="C-1", limit=2)
    last = client.list_orders(customer_id="C-1", limit=2, cursor=first.next_cursor)
    assert [order.order_id for order in first.items + last.items] == ["#7", "#5", "#3", "#1"]
    assert last.next_cursor is None
    assert len(client.list_orders(status="placed", placed_from=datetime(2020, 1, 1, tzinfo=UTC)).items) == 8
    assert client.list_orders(customer_id="null").items == client.list_orders(status="closed").items == ()
    with pytest.raises(Refusal, match="status: must be one of placed, "):
        client.list_orders(status="handed_over")
    for name, value in [("cursor", first.next_cursor), ("customer_id", None), ("customer_id", ""), ("limit", 201)]:
        with pytest.raises(CommandRefused, match=name):
            client.list_orders(**{name: value})


def test_stock_at_an_unconfigured_warehouse_is_refused_and_not_available(client, database, monkeypatch):
    delivery = commands.ReceiveDelivery("d1", [("MAIN", "cup", 5), ("OLD", "cup", 2)])
    for command in (delivery, commands.AdjustStock("OLD", "cup", 1, reason="found")):
        with pytest.raises(CommandRefused, match="'OLD' is not in the `warehouses` setting"):
            client.execute(command)
    monkeypatch.delenv("ORDERWRIGHT_WAREHOUSES")
    with Client.connect(database) as without_settings:
        assert without_settings.execute(delivery).applied
        catch_up(database)
        assert (client.get_stock("cup").available, without_settings.get_stock("cup").available) == (5, 7)
    assert client.execute(commands.AdjustStock("OLD", "cup", -2, reason="closed")).applied


def test_stock_commands_change_the_stock_levels(client, database):
    assert client.execute(commands.ReceiveDelivery("d1", [("MAIN", "Ö/1", 5), ("WEST", "Ö/1", 2)])).applied
    assert client.execute(commands.ReceiveStock("MAIN", "Ö/1", 5, delivery="d1")).status is Status.DUPLICATE
    result = client.execute(commands.AdjustStock("MAIN", "Ö/1", -1, reason="broken"), key="k")
    assert result.effect.stock == (commands.StockChange("MAIN", "Ö/1", -1),)
    catch_up(database)
    assert (client.get_stock("Ö/1").available, client.get_stock("other").available) == (6, 0)
    first = client.call("list_stock", limit=1, cursor=None)
    assert first.items + client.call("list_stock", cursor=first.next_cursor).items == client.get_stock("Ö/1").warehouses


def test_backorders_reduce_the_available_stock_but_not_below_zero(client, shop, database):
    client.execute(commands.ReceiveDelivery("d1", [("MAIN", "cup", 1), ("WEST", "cup", 5)]))
    catch_up(database)
    for backordered, total in [(3, 3), (9, 0)]:
        shop.store.sql(
            f"UPDATE stock_levels_v1 SET backordered = {backordered}, available = 0 WHERE warehouse = 'MAIN'"
        )
        stock = client.get_stock("cup")
        assert (stock.available, [level.available for level in stock.warehouses]) == (total, [0, 5])
    assert client.call("list_stock").items == stock.warehouses


def test_a_new_order_is_offered_no_date_after_its_expiry(client, database):
    day = datetime.now(UTC).date() + timedelta(days=46)
    client.execute(commands.ExpectStock("MAIN", "cup", 5, delivery="PO 1", date=day))
    catch_up(database)
    stock = client.get_stock("cup")
    assert (stock.warehouses[0].incoming, stock.next_available_on) == (5, None)


def test_incoming_stock_gives_dates_to_backorders_and_to_new_orders(client, shop, database):
    soon, later = (datetime.now(UTC).date() + timedelta(days=days) for days in (3, 9))
    client.set_bundle(
        "set",
        [
            BundleComponent(sku="cup", quantity=2, price_weight=1),
            BundleComponent(sku="pot", quantity=1, price_weight=1),
        ],
    )
    client.execute(commands.ReceiveStock("WEST", "pot", 3, delivery="d1"))
    client.execute(commands.TransferStock("WEST", "pot", 3, destination="MAIN", delivery="T/1", date=soon))
    for delivery, quantity, day in (("PO 1", 4, soon), ("PO 2", 1, later)):
        client.execute(commands.ExpectStock("MAIN", "cup", quantity, delivery=delivery, date=day))
    shop.place("o1")
    shop.worker(warehouses=(Warehouse(id="MAIN"), Warehouse(id="WEST")))
    drive(shop, lambda: bool(shop.view("o1").order.backorders), wake_ready_jobs=True)
    assert client.get_order("o1").expected_on is None  # the projector is behind
    catch_up(database)

    order = client.get_order("o1")
    assert [order.expected_on, *(line.expected_on for line in order.lines)] == [soon] * 3
    assert client.list_orders().items == (order,)
    stock = [client.get_stock(sku) for sku in ("cup", "pot", "set")]
    assert [(item.available, item.next_available_on) for item in stock] == [(0, soon), (0, soon), (0, later)]
    assert [(item.warehouses[0].incoming, item.warehouses[0].in_transit) for item in stock] == [(5, 0), (3, 3), (2, 0)]
    first = client.list_incoming_stock(limit=1)
    items = first.items + client.list_incoming_stock(cursor=first.next_cursor).items
    assert [(item.delivery, item.origin) for item in items] == [("PO 1", None), ("PO 2", None), ("T/1", "WEST")]
    assert client.list_incoming_stock(sku="pot", warehouse="MAIN", delivery="T/1").items == items[2:]
    with Runtime(load({"database_url": database})[0]) as runtime:
        assert runtime.queries.order_detail.get("o1").status.message.endswith(f"The stock is expected on {soon}.")


def test_a_command_that_keeps_conflicting_with_other_writers_is_a_transient_error(client, monkeypatch):
    def conflict(*_, **__):
        raise VersionConflict("order-1", expected=1, current=2)

    monkeypatch.setattr(CommandHandler, "execute", conflict)
    with pytest.raises(Transient, match="try again"):
        client.execute(commands.HoldOrder("1"))


def test_a_parcel_from_the_pick_list_ships_with_a_tracking_link(client, shop, database):
    shop.policy = Policy(sender="person")
    start(shop, "1", "2")
    drive(shop, lambda: all("PickAccepted" in shop.event_types(name) for name in "12"), wake_ready_jobs=True)
    catch_up(database)
    client.execute(commands.HoldOrder("2"))
    assert client.call("list_parcels").items == (client.call("get_parcel", order_id="1", number=1),)
    client.execute(commands.ShipParcel("1", carrier="UPS", tracking="1Z9"))
    order = client.wait_for("1", "shipped")
    assert [(p.status, p.tracking_url) for p in order.parcels] == [
        ("shipped", "https://www.ups.com/track?tracknum=1Z9")
    ]
    catch_up(database)
    assert [(item.order_id, item.status) for item in client.list_orders(status="shipped").items] == [("1", "shipped")]
    assert [line.shipped for line in order.lines] == [line.quantity for line in order.lines]
    assert client.execute(commands.CancelOrder("1", lines={1: 1})).status is Status.TOO_LATE


def test_a_parcel_that_ships_after_its_cancellation_has_the_reported_tracking_number(client, shop):
    shop.policy = Policy(sender="person")
    start(shop, "1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("1"), wake_ready_jobs=True)
    client.execute(commands.CancelOrder("1"))
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    assert client.execute(commands.ShipParcel("1", parcel=1, carrier="UPS", tracking="1Z9")).effect.unbilled
    [parcel] = client.get_order("1").parcels
    assert (parcel.status, parcel.carrier, parcel.tracking) == ("shipped", "UPS", "1Z9")
    assert parcel.shipped_at


def test_an_idempotency_key_refunds_once(client, shop):
    start(shop, "1")
    refund = commands.RefundOrder("1", amount=100)
    with pytest.raises(CommandRefused):  # a refusal does not use up the key
        client.execute(commands.RefundOrder("1", amount=5), key="k")
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    order = client.get_order("1")
    assert order.captured == order.total
    assert client.execute(commands.RefundOrder("1"), dry_run=True).effect.refunded.amount == order.total
    with pytest.raises(CommandRefused, match="amount: must not be None"):
        client.call("refund_order", order_id="1", amount=None)
    preview = client.execute(refund, key="k", dry_run=True)
    assert preview.effect.refunded == Money(amount=100, currency=order.currency)
    with ThreadPoolExecutor(4) as threads:
        results = list(threads.map(lambda _: client.execute(refund, key="k"), range(4)))
    assert [result for result in results if result.applied] == [preview]
    repeat = client.execute(refund, key="k")
    assert (repeat.status, repeat.effect) == (Status.DUPLICATE, preview.effect)
    with pytest.raises(KeyConflict):
        client.execute(commands.RefundOrder("1", amount=100, note="another"), key="k")
    shop.store.sql("UPDATE idempotency_keys SET expires_at = now() - interval '1 s'")
    assert client.execute(refund, key="k") == commands.CommandResult(status=Status.DUPLICATE)
    assert shop.event_types("1").count("RefundPromised") == 1


def test_a_quoted_and_a_plain_idempotency_key_are_one_key(client):
    adjust = commands.AdjustStock("MAIN", "cup", 1, reason="found")
    for first, second in (("k1", '"k1"'), (f'"{"f" * 64}"', "f" * 64), (r'"a\"b\\"', 'a"b\\')):
        assert client.execute(adjust, key=first).applied
        assert client.execute(adjust, key=second).status is Status.DUPLICATE
    assert client.execute(adjust, key='"k1').applied
    with pytest.raises(CommandRefused, match="idempotency key"):
        client.execute(adjust, key='""')


def test_a_key_that_an_earlier_release_stored_with_quotes_is_recognized(client, shop, monkeypatch):
    start(shop, "1")
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    requests = [commands.RefundOrder("1", amount=100), commands.AdjustStock("MAIN", "cup", 1, reason="found")]
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("orderwright.application.back_office.api.dispatch.unquote_key", lambda key: key)
        assert all(client.execute(request, key='"k"').applied for request in requests)
    shop.store.sql("UPDATE idempotency_keys SET expires_at = now() - interval '1 s'")  # only the events keep the key
    for key in ('"k"', "k"):
        assert [client.execute(request, key=key).status for request in requests] == [Status.DUPLICATE] * 2


def test_wait_for_and_events_follow_an_order_to_its_end(client, shop):
    with pytest.raises(TimeoutError, match="timed out waiting for order 1"):
        client.wait_for("1", timeout=0)
    with ThreadPoolExecutor(1) as threads:
        waiting = threads.submit(client.wait_for, "1", "delivered")
        start(shop, "1")
        drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
        assert waiting.result().parcels[0].status == "delivered"
    with pytest.raises(CommandRefused, match="closed as delivered"):
        client.wait_for("1", "cancelled")
    events = list(client.events(order_id="1"))
    assert [event.type for event in events] == shop.event_types("1")
    assert events[0].event.payment_token == "[redacted]"
    assert list(client.events(after=events[2].position, order_id="1")) == events[3:]
    holds = client.events(types=[HoldPlaced], follow=True)
    for name in ["2", "3"]:
        shop.place(name)
        client.execute(commands.HoldOrder(name))
        assert next(holds).order_id == name


def test_dead_letter_actions_are_idempotent(client, shop):
    create_dead_letters(shop, outside.AssessRisk, Poison("nonsense"), "1")
    [item] = client.call("list_dead_letters", order_id="1").items
    arguments = {"dead_letter_id": item.id, "reason": "checked"}
    for action, state in [("discard", "discarded"), ("restore", "open"), ("retry", "retried")]:
        assert [client.call(f"{action}_dead_letter", key="k", **arguments).state for _ in range(2)] == [state, state]
    with pytest.raises(CommandRefused, match="retried"):
        client.call("retry_dead_letter", **arguments)
    with pytest.raises(NotFound):
        client.call("retry_dead_letter", dead_letter_id=99, reason="checked")
    shop.world.faults[outside.CapturePayment] = [OutcomeUnknown("lost")] * 3
    drive(shop, lambda: shop.event_types("1").count("StepFailed") >= 2 and client.call("list_dead_letters").items)
    [item] = client.call("list_dead_letters").items
    client.call("resolve_dead_letter", dead_letter_id=item.id, reason="checked", happened=True, reference="cap_1")
    assert client.get_order("1").payment_status == "paid"


def test_a_blocked_call_times_out_and_the_client_recovers(client, database, monkeypatch):
    client.submit(document(order_id="1"))
    with psycopg.connect(database) as blocker, monkeypatch.context() as patch:
        blocker.execute("LOCK events")
        patch.setattr(getattr(client, "_client", client), "_timeout", 0.1)  # too short for connecting on a busy machine
        with pytest.raises(OutcomeUnknown):
            client.get_order("1")
    assert client.get_order("1").status == "placed"


def test_a_forked_child_reconnects_without_disturbing_its_parent(target):
    subprocess.run([sys.executable, "-c", FORKING_PROGRAM, json.dumps([target, document()])], check=True, timeout=100)


def test_a_label_is_downloaded_unchanged_and_logged(client, shop, labels):  # noqa: F811 - a fixture
    buy(shop)
    stored, label = labels.of_parcel(shop.view("o1"), 1), client.call("get_parcel_label", order_id="o1", number=1)
    assert (label.content, label.media_type) == (stored.content, stored.media_type)
    assert shop.store.sql("SELECT who FROM web_openings WHERE what ~ 'label'") == [("api:shop",)]
    with pytest.raises(NotFound):
        client.call("get_parcel_label", order_id="o1", number=2)


def test_an_exchange_links_the_return_and_its_replacement_order(client, shop, database):
    start(shop, "1")
    drive(shop, lambda: shop.closed("1"), wake_ready_jobs=True)
    before = client.get_order("1")
    assert [line.returnable for line in before.lines] == [line.quantity for line in before.lines]
    assert timedelta(days=29) < before.return_deadline - before.placed_at < timedelta(days=32)
    number = client.execute(commands.CreateReturn("1", lines={1: 1}, warehouse="MAIN")).effect.return_number
    assert client.get_order("1").lines[0].returnable == before.lines[0].quantity - 1
    exchange = commands.ReceiveReturn("1", number=number, restock=False, resolution="replace", skus={1: "pot"})
    replacement = client.get_order(client.execute(exchange, key="k").effect.replacement_id)
    assert (replacement.replacement_for, replacement.lines[0].sku) == ("1", "pot")
    assert replacement.original_order_id == "1"
    [entry] = client.get_order("1").returns
    assert (entry.status, entry.replacement_id) == ("settled", replacement.order_id)
    catch_up(database)
    assert client.list_returns(status="settled").items == (entry,)
    with pytest.raises(CommandRefused, match="none was ordered"):
        client.call("get_return_label", order_id="1", number=number)


def test_a_move_passes_its_destination(client, shop):
    submit_pickup(shop)
    with pytest.raises(CommandRefused, match="expects to collect parcel 1"):
        client.execute(commands.MoveParcel("o1", destination="WEST"))
    with pytest.raises(CommandRefused, match="not 'nowhere'"):
        client.execute(commands.MoveParcel("o1", destination="nowhere"))


def test_a_parcel_shows_store_pickup_and_its_readiness(client, shop):
    submit_pickup(shop)
    [parcel] = client.get_order("o1").parcels
    assert (parcel.pickup, parcel.status, parcel.tracking) == (True, "picking", None)
    for request, event in ((PackParcel("o1", lines={1: 2}), "ParcelPacked"), (UnpackParcel("o1"), "ParcelUnpacked")):
        assert client.execute(request).events == (event,)
    for command, status in ((commands.MarkReadyForPickup, "ready_for_pickup"), (commands.MarkCollected, "delivered")):
        client.execute(command("o1"))
        assert client.get_order("o1").parcels[0].status == status
    with pytest.raises(CommandRefused, match="pickup order has no address"):
        client.execute(commands.CreateReturn("o1", label=True))


def test_an_edit_is_previewed_applied_once_and_then_a_conflict(client, shop, database):
    shop.policy = Policy(sender="person")
    start(shop, "1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("1"), wake_ready_jobs=True)
    before = client.get_order("1")
    edit = commands.EditOrder(
        "1",
        swap=[commands.Swap(line=2, sku="lid/1:2")],
        add=[commands.NewLine(sku="vase", quantity=2, amount=900, tax=100, name="Vase", line_id="L9")],
        remove={1: 1},
        payment="tok_second",
        revision=before.revision,
        confirm=True,  # the SKUs are unknown
    )
    preview = client.execute(edit, dry_run=True).effect
    assert [(line.number, line.sku, line.amount) for line in preview.added] == [(3, "lid/1:2", 3000), (4, "vase", 900)]
    assert (preview.surcharge.amount, [item.sku for item in preview.out_of_stock]) == (566, ["lid/1:2", "vase"])
    assert (client.get_order("1"), client.execute(edit, key="k").effect) == (before, preview)
    assert [item.status for item in client.get_order("1").edits] == ["pending"]
    drive(shop, lambda: "OrderEdited" in shop.event_types("1"), wake_ready_jobs=True)
    assert client.execute(edit, key="k").status is Status.DUPLICATE
    with pytest.raises(commands.OrderChanged, match="revision 3, not 1"):
        client.execute(edit)
    after = client.get_order("1")
    assert (after.total, after.captured, after.edits[0].status) == (before.total + 566, 566, "applied")
    assert [(line.sku, line.cancelled) for line in after.lines] == [("cup", 1), ("pot", 1), ("lid/1:2", 0), ("vase", 0)]
    events = [envelope.to_dict() for envelope in client.events(order_id="1")]
    assert ("tok_second" in str(events), "lid%2F" in str([e for e in events if "Edit" in e["type"]])) == (False, False)


def test_the_stock_history_is_paged_and_has_typed_reasons_only_on_request(client):
    client.execute(commands.ReceiveStock("MAIN", "cup/1", 30, delivery="truck-1"))
    client.execute(commands.AdjustStock("MAIN", "cup/1", -2, reason="dropped"))
    first = client.list_stock_history("cup/1", limit=1)
    second = client.list_stock_history("cup/1", cursor=first.next_cursor)
    assert [(item.on_hand, item.reference, item.reason) for item in first.items + second.items] == [
        (28, None, None),
        (30, "truck-1", None),
    ]
    assert second.next_cursor is None
    assert client.list_stock_history("cup/1", personal_data=True).items[0].reason == "dropped"
    assert client.list_stock_history("cup/1", warehouse="south").items == ()
    with pytest.raises(CommandRefused):
        client.list_stock_history("cup/1", cursor="AAAA" + first.next_cursor)
