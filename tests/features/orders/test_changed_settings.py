"""A startup setting changes, or differs between two workers, while orders are open in every state.

Each order must end with the goods and the charge that it would have had without the change.
"""

from collections import Counter
from contextlib import closing
from dataclasses import replace
from itertools import cycle, repeat

import pytest

from orderwright import commands as c
from orderwright.domain.process.core.jobs import Step
from tests.kit.orders import an_order
from tests.kit.parameters import slow_after
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS, STAFF

OTHER = {"id": "other", "service": "manual"}
UNTRACKED = {"track_stock": False, "skus": ["cup", "pot"]}
STEPS = (Step.RISK, Step.AUTHORIZE, Step.ALLOCATE, Step.LABEL, Step.PICK, Step.SHIP)


def hold(_order):
    return "check it"


def last_only(_order, warehouses):
    return warehouses[-1:]


def settings(*warehouses, **values):
    return {"warehouses": warehouses or (STAFF, OTHER), **values}


CHANGES = {
    "rename": (settings(STAFF), settings(OTHER)),
    "removal": (settings(), settings(OTHER)),
    "countries": (settings(), settings(STAFF, OTHER | {"countries": [an_order().country]})),
    "track_stock": (settings(STAFF), settings(STAFF | UNTRACKED)),
    "track_stock of a service": (settings(LOGISTICS), settings(LOGISTICS | UNTRACKED)),
    "skus": (settings(STAFF | UNTRACKED, OTHER), settings(STAFF | UNTRACKED | {"skus": ["cup"]}, OTHER)),
    "buys_labels": (settings(STAFF), settings(STAFF | {"buys_labels": True})),
    "buys_labels of a service": (settings(LOGISTICS), settings(LOGISTICS | {"buys_labels": True})),
    "one_capture": (settings(), settings(one_capture=True)),
    "gateway_key_window_s": (settings(), settings(gateway_key_window_s=60)),
    "hold_rule": (settings(), settings(hold_rule=f"{__name__}:hold")),
    "warehouse_rule": (settings(), settings(warehouse_rule=f"{__name__}:last_only")),
}


@pytest.mark.parametrize("direction", slow_after(1, ["forward", "back", "alternating"]))
@pytest.mark.parametrize("change", CHANGES)
def test_every_open_order_ships_once_and_is_charged_once(change, direction):
    old, new = reversed(CHANGES[change]) if direction == "back" else CHANGES[change]
    with closing(Shop.with_warehouses(STAFF)) as shop:
        shop.world.services.behave(one_capture=change == "one_capture")
        configure(shop, old)
        orders = open_orders(shop)
        workers = cycle([new, old]) if direction == "alternating" else repeat(new)
        for step in STEPS:
            configure(shop, next(workers))
            restock(shop, len(orders))
            run_until(shop, step, *orders)
        configure(shop, new)
        shop.slow = set()
        shop.do(c.CancelOrder("cancelled"))
        for _ in range(3):
            shop.advance(hours=2)
            finish(shop, orders)

        assert (shop.dead_letters(), shop.violations()) == ({}, [])
        assert {order: shipped(shop, order) for order in orders} == {order: {"cup": 3, "pot": 1} for order in orders}
        assert (shipped(shop, "cancelled"), sum(shop.amounts("captures"))) == (
            {},
            an_order().total.amount * len(orders),
        )
        assert not any(shop.stock(sku, name).allocations for sku in ("cup", "pot") for name in ("staff", "other"))


@pytest.mark.parametrize("is_turned_off_again", [False, True])
def test_orders_wait_if_the_provider_cannot_serve_sync_payments(is_turned_off_again):
    with closing(Shop.with_warehouses(STAFF)) as shop:
        orders = open_orders(shop)
        shop.slow = set()
        shop.configure(STAFF, sync_payments=True)  # the simulator cannot report a payment's state
        shop.advance(hours=2)
        shop.configure(STAFF, sync_payments=not is_turned_off_again)
        finish(shop, orders)
        waiting = {order for order in orders if shop.view(order).has_unshipped_goods()}
        assert set() < waiting <= {key.partition("/")[0] for key in shop.dead_letters()}
        assert shop.violations() == []


def test_a_capture_that_fails_because_one_capture_is_off_is_listed():
    with closing(Shop.with_warehouses(STAFF)) as shop:
        shop.world.services.behave(one_capture=True)
        restock(shop, 1)
        shop.submit()
        shop.do(c.ShipParcel("o1", lines={1: 1}))
        shop.do(c.ShipParcel("o1", parcel=2))
        assert "unpaid" in shop.items()


def test_a_warehouse_is_removed_after_its_stock_is_transferred_and_its_parcels_have_shipped():
    with closing(Shop.with_warehouses(STAFF, OTHER)) as shop:
        shop.fill("staff", cup=6, pot=2)
        shop.submit()
        for sku, quantity in {"cup": 3, "pot": 1}.items():
            shop.do(c.TransferStock("staff", sku, quantity, destination="other", delivery="T-1"))
            shop.do(c.ReceiveStock("other", sku, quantity, delivery="T-1"))
        shop.ship()
        shop.configure(OTHER)
        shop.submit("o2")
        assert shop.parcels("o2") == [("other", {1: 3, 2: 1})]
        assert (shop.stock("cup", "staff").on_hand, shop.violations()) == (0, [])


def test_a_count_corrects_the_stock_of_a_warehouse_that_starts_to_track_it():
    with closing(Shop.with_warehouses(STAFF | UNTRACKED)) as shop:
        shop.submit()
        shop.configure(STAFF)
        shop.fill("staff", cup=5)
        shop.ship()
        assert shop.stock("cup", "staff").available() == 5
        shop.do(c.CountStock("staff", "cup", 2))
        assert (shop.stock("cup", "staff").available(), shop.violations()) == (2, [])


def configure(shop, values):
    shop.configure(*values["warehouses"], **{name: value for name, value in values.items() if name != "warehouses"})


def open_orders(shop):
    """Leave a backorder, an order to cancel, a partly shipped one, and one before each step. None of their jobs runs."""
    shop.submit("backorder")
    shop.slow = {"backorder", *(step.value for step in STEPS)}
    restock(shop, len(STEPS) + 3)
    shop.submit("cancelled")
    shop.submit("partial")
    if shop.parcel_warehouses("partial")[:1] in (["staff"], ["other"]):
        shop.do(c.ShipParcel("partial", parcel=1, lines={1: 1}))
    for step in reversed(STEPS):
        shop.place(step.value)
        run_until(shop, step, step.value)
    shop.slow.add("partial")
    return sorted(shop.slow)


def run_until(shop, step, *orders):
    [worker] = shop.workers
    worker.loop.apply_settings(replace(worker.loop.settings, paused=frozenset(STEPS[STEPS.index(step) :])))
    shop.wake(worker, *orders)
    worker.loop.run_once(timeout_s=0)
    while any(job.state == "running" for job in shop.store.runs()):
        worker.loop.run_once(timeout_s=0)


def tracked(shop):
    return [warehouse.id for warehouse in shop.warehouses if not shop.policy.setup_of(warehouse.id).untracked]


def restock(shop, orders):
    for warehouse in tracked(shop):
        shop.fill(warehouse, cup=3 * orders, pot=orders)


def finish(shop, orders):
    for order in orders:
        if shop.holds(order):
            shop.release(order)
        for number, parcel in shop.view(order).unshipped_parcels().items():
            if parcel.picking and parcel.warehouse() != "logistics":
                shop.do(c.ShipParcel(order, parcel=number))
    shop.finish_picks("logistics")


def shipped(shop, order):
    units = Counter()
    for parcel in shop.view(order).fulfillments.values():
        if parcel.handed_over:
            units.update({item.sku: item.quantity for item in parcel.units})
    return units
