"""A SKU's history: its entries, its levels and its cursors."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections import Counter
from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.stock import movement_history
from orderwright.application.back_office.stock.movement_history import StockHistoryQuery
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.streams import stock_stream, warehouse_and_sku
from tests.kit.goods.service import SERVICE_ACTIONS, ServiceWarehouse
from tests.kit.goods.warehouse import ACTIONS, Warehouse
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for warehouse, quantity in (("north", 30), ("south", 7), ("north", 1)):
            shop.receive("cup", quantity, warehouse)
        yield shop


def query(shop):
    return StockHistoryQuery(store=shop.store.stock, now=shop.store.now)


def paged(history, sku, limit):
    page = history.page(sku, limit=limit)
    entries = list(page.items)
    while page.next_cursor:
        page = history.page(sku, limit=limit, cursor=page.next_cursor)
        assert page.items
        entries += page.items
    return entries


@pytest.mark.parametrize(
    "seeds", [pytest.param(range(6), marks=pytest.mark.slow), pytest.param(range(6, 60), marks=pytest.mark.night)]
)
def test_the_changes_of_generated_histories_add_up_to_each_level_and_to_the_stock(seeds, monkeypatch):
    monkeypatch.setattr(movement_history, "EVENTS_PER_READ", 3)
    causes = set()
    for seed in seeds:
        model, actions = (ServiceWarehouse(seed), SERVICE_ACTIONS) if seed % 2 else (Warehouse(seed), ACTIONS)
        with closing(model.shop) as shop:
            model.run(actions=actions)
            shelves = {warehouse_and_sku(stream) for stream in shop.store.stock.versions()}
            for sku in {sku for _, sku in shelves}:
                entries = paged(query(shop), sku, limit=1 + seed % 4)
                assert entries == list(query(shop).all(sku))
                levels = Counter()
                for entry in reversed(entries):
                    levels[entry.warehouse] += entry.change
                    assert entry.on_hand == levels[entry.warehouse] >= 0
                    assert entry.actor
                    assert entry.order_id in shop.views() or entry.cause not in {"shipment", "return"}
                    assert not (entry.order_id and entry.is_reason_hidden)
                    causes.add(entry.cause)
                assert levels == Counter({name: shop.stock(sku, name).on_hand for name, _ in shelves})
    assert causes == {"receipt", "shipment", "return", "count", "transfer", "adjustment"}


def test_a_parcel_that_left_before_a_count_is_one_entry_without_a_change(shop):
    shop.handler.execute(c.CountStock("north", "cup", 29, confirm=True), actor="ada")
    stream = stock_stream("north", "cup")
    left_at = shop.store.now() - timedelta(hours=2)
    allocated = stocks.StockAllocated(fulfillment_id="o%2F1+2", order_id="o%2F1", quantity=2)
    stock = stocks.evolve(shop.stock(), allocated)
    period = stocks.Period(earliest=left_at, latest=left_at)
    offset = stocks.AllowForCount(quantity=-2, period=period, at=shop.store.now()).decide(stock)
    events = [allocated, *offset, stocks.StockShipped(fulfillment_id="o%2F1+2", quantity=2, at=left_at)]
    request = AppendRequest(
        lock=stream,
        expected={stream: shop.store.stock.versions()[stream]},
        events=[(stream, event) for event in events],
        meta=Meta(command_id="ship", actor="service"),
    )
    shop.store.append([request])

    shipment, count, *_ = paged(query(shop), "cup", limit=1)
    assert (shipment.cause, shipment.change, shipment.on_hand, shipment.at) == ("shipment", 0, 29, left_at)
    assert (shipment.order_id, shipment.parcel, shipment.reason) == ("o/1", 2, "shipped before the count")
    assert (count.cause, count.change, count.counted, count.on_hand, count.actor) == ("count", -2, 29, 29, "ada")


def test_typed_text_cannot_pose_as_another_cause(shop):
    shop.receive("cup", 1, command="return o1/1")
    shop.handler.execute(c.AdjustStock("north", "cup", 1, reason="count"), actor="ada")
    shop.handler.execute(c.CountStock("north", "cup", 33), actor="ada")
    entries = query(shop).page("cup", limit=3).items
    assert [(each.cause, each.change, each.order_id, each.is_reason_hidden) for each in entries] == [
        ("count", 0, None, False),
        ("adjustment", 1, None, True),
        ("receipt", 1, None, False),
    ]


def test_a_new_movement_does_not_change_the_next_page(shop):
    cursor = query(shop).page("cup", limit=1).next_cursor
    shop.receive("cup", 100)
    assert [entry.on_hand for entry in query(shop).page("cup", limit=9, cursor=cursor).items] == [7, 30]


def test_an_edited_cursor_and_that_of_another_query_are_refused(shop):
    cursor = query(shop).page("cup", limit=1).next_cursor
    data = urlsafe_b64decode(cursor + "==")
    flipped = [data[:index] + bytes([byte ^ 1]) + data[index + 1 :] for index, byte in enumerate(data)]
    edited = [*(urlsafe_b64encode(each).decode() for each in flipped), cursor[:-4], "x", "é\0", "===="]
    requests = [{"sku": "cup", "cursor": each} for each in edited]
    requests += [{"sku": "pot", "cursor": cursor}, {"sku": "cup", "warehouse": "north", "cursor": cursor}]
    for arguments in requests:
        with pytest.raises(CommandRefused) as refusal:
            query(shop).page(limit=1, **arguments)
        assert refusal.value.field == "cursor"


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_cursor_is_refused_after_a_restore_has_lost_its_events(shop, is_replaced):
    cursor = query(shop).page("cup", limit=1).next_cursor

    def recorded_events(stream, **arguments):
        rows = shop.store.stock.recorded_events(stream, **arguments) if is_replaced else ()
        return [replace(row, recorded_at=row.recorded_at + timedelta(hours=1)) for row in rows]

    restored = SimpleNamespace(recorded_events=recorded_events, cursor_key=shop.store.stock.cursor_key)
    with pytest.raises(CommandRefused):
        StockHistoryQuery(store=restored, now=shop.store.now).page("cup", limit=1, cursor=cursor)
