"""Test that all SKUs of a stock delivery become available together, and that each backorder is allocated once."""

import dataclasses
import itertools
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.stock.commands import MAX_DELIVERY_ITEMS
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.commands import KeyConflict, ReceiveDelivery, StockChange
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process import Policy
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.stock import allocation
from orderwright.domain.stock import StockReceived
from tests.kit.orders import NOON, POT
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.shop.faulty_stores import FaultyMemory
from tests.kit.shop.pipeline import (
    InProcessPipeline,
    RecordingGateway,
    drive,
    expedite_runs,
    running_workers,
    step_once,
)
from tests.kit.waiting import await_that

TRUCK = ReceiveDelivery("truck", [("north", "cup", 3), ("north", "pot", 1)])


def receive(shop, delivery=TRUCK, **options):
    return shop.handler.execute(delivery, actor="ada", **options)


def plans_and_parcels(shop, order_id="o1"):
    view = shop.view(order_id)
    return view.order.plans, len(view.fulfillments)


def backorder(shop, order_ids, lines):
    """Place orders that wait for `lines` SKUs, and return the delivery that fills them."""
    skus = [f"sku{number}" for number in range(lines)]
    for order_id in order_ids:
        shop.place_lines(order_id, *(replace(POT, number=number, sku=sku) for number, sku in enumerate(skus, 1)))
    shop.worker()
    drive(shop, lambda: shop.stock(skus[0]).backordered == len(order_ids), wake_ready_jobs=True)
    return ReceiveDelivery("truck", [("north", sku, len(order_ids)) for sku in skus])


def test_concurrent_workers_and_repeats_give_one_parcel_per_order(shop):
    orders = ["o1", "o2", "o3"]
    delivery = backorder(shop, orders, lines=30)
    with running_workers(shop.worker(), shop.worker()), ThreadPoolExecutor(2) as pool:
        statuses = sorted(pool.map(lambda _: receive(shop, delivery).status, range(2)))
        await_that(lambda: len(shop.world.captures()) >= len(orders))
    assert statuses == ["applied", "duplicate"]
    assert [plans_and_parcels(shop, order_id) for order_id in orders] == [(2, 1)] * 3
    assert shop.stock("sku29").on_hand == 0


def lines_run_by_allocation(skus):
    """Count the source lines that the allocation step runs to fill a backorder. Unlike time, the count never varies."""
    executed = 0

    def trace(frame, event, _argument):
        nonlocal executed
        if frame.f_globals is not vars(allocation):
            return None
        executed += event == "line"
        return trace

    with closing(InProcessPipeline(FaultyMemory(), RecordingGateway())) as shop:
        delivery = backorder(shop, ["o1"], lines=skus)
        previous = sys.gettrace()
        sys.settrace(trace)
        try:
            receive(shop, delivery)
            drive(shop, lambda: not shop.stock("sku0").backordered)
        finally:
            sys.settrace(previous)
    return executed


def test_the_work_to_fill_a_backorder_is_linear_in_its_skus():
    assert 0 < lines_run_by_allocation(200) <= 10 * lines_run_by_allocation(20)


@pytest.mark.night
def test_the_largest_delivery_is_planned_once(shop):
    delivery = backorder(shop, ["o1"], lines=MAX_DELIVERY_ITEMS)
    assert len(receive(shop, delivery).effect.stock) == MAX_DELIVERY_ITEMS
    assert receive(shop, delivery).status == "duplicate"
    drive(shop, lambda: not shop.stock("sku0").backordered)
    assert plans_and_parcels(shop) == (2, 1)
    assert not shop.view("o1").order.to_plan()


def test_a_killed_command_books_nothing_and_can_be_repeated(shop, database, tmp_path):
    backorder(shop, ["o1"], lines=2)
    (tmp_path / "in.csv").write_text("warehouse,sku,quantity\nnorth,sku0,1\nnorth,sku1,1\n")
    command = [sys.executable, "-m", "orderwright", "stock", "receive", "--file", "in.csv", "--delivery", "truck"]
    env = os.environ | ACCEPT_DATA_LOSS_ENV | {"ORDERWRIGHT_DATABASE_URL": database}
    head = shop.store.head()
    crash = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_stock_commit:kill"}
    assert subprocess.call(command, cwd=tmp_path, env=env | crash, timeout=60) == -signal.SIGKILL
    assert shop.store.head() == head
    assert subprocess.call(command, cwd=tmp_path, env=env, timeout=60) == 0
    drive(shop, lambda: shop.closed("o1"))  # the wake-up does not reach this worker, as after a crash past the commit
    assert plans_and_parcels(shop) == (2, 1)


def test_a_delivery_that_an_earlier_release_booked_in_part_is_completed(shop):
    cups, event = "stock-north+cup", StockReceived(quantity=3, delivery="truck", at=NOON)
    meta = Meta(command_id="receive:truck:north:cup")
    shop.store.append([AppendRequest(lock=cups, expected={cups: 0}, events=[(cups, event)], meta=meta)])
    assert receive(shop).effect.stock == (StockChange("north", "pot", 1),)
    assert receive(shop).status == "duplicate"
    assert (shop.stock("cup").on_hand, shop.stock("pot").on_hand) == (3, 1)


def test_a_changed_quantity_rejects_the_whole_delivery(shop):
    shop.receive("pot", 2, command="truck")
    with pytest.raises(KeyConflict, match="pot at north was booked with 2 units"):
        receive(shop)
    assert shop.stock("cup").on_hand == 0


def test_a_preview_equals_the_result_and_writes_nothing(shop):
    delivery = backorder(shop, ["o1"], lines=12)
    before = shop.store.head(), shop.store.runs()
    preview = receive(shop, delivery, dry_run=True)
    assert (shop.store.head(), shop.store.runs()) == before
    assert preview == receive(shop, delivery)
    assert str(preview.effect).endswith("add 2 unit(s) of 2 more SKU(s), replan 1 order")


def test_rows_of_one_sku_are_summed():
    assert ReceiveDelivery("truck", [("north", "cup", 1), ("north", "pot", 1), ("north", "cup", 2)]) == TRUCK


@pytest.mark.parametrize(
    ("items", "error"),
    [
        ([], "no units"),
        (itertools.repeat(("north", "cup", 1)), "more than 10,000 rows"),
        ([("north", "cup", 5), ("north", "cup", -1)], "item 2: quantity"),
        ([("no rth", "cup", 1)], "item 1: warehouse"),
        ({"cup": 1}, "item 1: must be a tuple"),
    ],
)
def test_an_invalid_delivery_is_rejected(items, error):
    with pytest.raises(CommandRefused, match=error):
        ReceiveDelivery("truck", items)


@pytest.mark.parametrize("policy", [ShippingPolicy.PARTIAL, ShippingPolicy.COMPLETE])
def test_a_replan_that_changes_nothing_appends_nothing(shop, policy):
    shop.place("o1", policy=policy)
    shop.worker()
    drive(shop, lambda: shop.stock().backordered, wake_ready_jobs=True)
    head = shop.store.head()
    expedite_runs(shop)
    drive(shop, lambda: all(row.due_at > shop.store.now() for row in shop.store.runs()), wake_ready_jobs=True)
    assert shop.store.head() == head


@pytest.fixture
def scanning():
    """A shop with a ten-minute consolidation window and an order that waits for three cups and a pot."""
    shop = InProcessPipeline(FaultyMemory(), RecordingGateway())
    policy = Policy(consolidation_window=timedelta(minutes=10))
    shop.handler = dataclasses.replace(shop.handler, policy=policy, warehouses=["north", "south"])
    shop.worker(warehouses=(Warehouse(id="north"), Warehouse(id="south")), lease=timedelta(days=1))
    shop.place("o1")
    drive(shop, lambda: shop.stock().backordered, wake_ready_jobs=True)
    yield shop
    shop.close()


def wait(shop, minutes):
    shop.store.clock.advance(timedelta(minutes=minutes))
    shop.send_wakeups([("allocate", "o1")])
    step_once(shop.workers[0])


@pytest.mark.parametrize("warehouse", ["north", "south"])
def test_scans_within_the_window_ship_in_one_parcel(scanning, warehouse):
    wait(scanning, 55)  # the hourly recheck falls between the scans
    for sku in ("cup", "pot", "cup", "cup"):
        scanning.receive(sku, 1, warehouse)
        wait(scanning, 9)
        assert plans_and_parcels(scanning) == (1, 0)
    wait(scanning, 2)
    assert plans_and_parcels(scanning) == (2, 1)
    assert not scanning.view("o1").order.waits()


@pytest.mark.parametrize("warehouse", ["north", "south"])
def test_units_that_the_order_does_not_need_do_not_extend_its_wait(scanning, warehouse):
    for _ in range(2):
        scanning.receive("cup", 3, warehouse)
        wait(scanning, 6)
    assert plans_and_parcels(scanning) == (2, 1)


def test_a_whole_delivery_does_not_wait_for_the_window(scanning):
    receive(scanning)
    wait(scanning, 0)
    assert plans_and_parcels(scanning) == (2, 1)
