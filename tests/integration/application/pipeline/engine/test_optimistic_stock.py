"""Test on PostgreSQL what happens between a worker's decision on its cached stock and its stock lock."""

from contextlib import contextmanager
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.engine import batch_processor
from orderwright.application.pipeline.engine.retry import RetryPolicy, RetryTable
from orderwright.domain.bundles import BundleLine, Component
from orderwright.domain.errors import StoreUnavailable, Unavailable
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.outside import HandOverParcel
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.values import OrderLine
from tests.kit.orders import CUPS, POT
from tests.kit.shop.pipeline import drive

UP_TO_ALLOCATION = frozenset({Step.RISK, Step.AUTHORIZE, Step.ALLOCATE})


class Locks:
    """Runs an action before the next stock transaction, and records the orders whose steps run inside one."""

    def __init__(self, shop, monkeypatch):
        self.before_next = []
        self.decided_inside = []
        self._is_open = False
        self._transaction = shop.store.transaction
        self._advance_order = batch_processor.advance_order
        monkeypatch.setattr(shop.store, "transaction", self.transaction)
        monkeypatch.setattr(batch_processor, "advance_order", self.advance_order)

    @contextmanager
    def transaction(self):
        if self.before_next:
            self.before_next.pop()()
        self._is_open = True
        try:
            with self._transaction() as transaction:
                yield transaction
        finally:
            self._is_open = False

    def advance_order(self, order, *arguments):
        if self._is_open:
            self.decided_inside.append(order.view.order_id)
        return self._advance_order(order, *arguments)


@pytest.fixture
def locks(shop, monkeypatch):
    locks = Locks(shop, monkeypatch)
    yield locks
    assert not locks.before_next
    assert not shop.store.dead_letters()


def plan(shop, order_id, *lines, **fields):
    """Place an order, by default for three cups, and return the new worker that has allocated or backordered it."""
    shop.place_lines(order_id, *(lines or [CUPS]), **fields)
    worker = shop.worker(steps=UP_TO_ALLOCATION)
    shop.wake(worker, order_id)
    drive(shop, lambda: shop.view(order_id).order.plans, worker)
    return worker


def test_orders_in_stock_run_no_step_under_the_lock(shop, locks):
    shop.receive("cup", 6)
    shop.receive("pot", 2)
    shop.place("o1", "o2")
    shop.wake(shop.worker(), "o1", "o2")
    drive(shop, lambda: shop.closed("o1", "o2"))
    assert (shop.stock().on_hand, locks.decided_inside) == (0, [])


def test_a_competing_allocation_that_leaves_enough_units_repeats_nothing(shop, locks):
    shop.receive("cup", 6)
    locks.before_next.append(lambda: plan(shop, "rival"))
    worker = plan(shop, "o1")
    assert shop.stock().allocations == {"rival+1": 3, "o1+1": 3}
    assert (locks.decided_inside, worker.counters.conflicts) == ([], 0)
    assert worker.loop.batch.stock.book(["stock-north+cup"])["stock-north+cup"] == shop.stock()


def test_the_last_units_are_allocated_once(shop, locks):
    shop.receive("cup", 5)
    locks.before_next.append(lambda: plan(shop, "rival"))
    worker = plan(shop, "o1")
    assert (shop.stock().allocations, shop.stock().backorders) == ({"rival+1": 3, "o1+1": 2}, {"o1": 1})
    assert worker.counters.conflicts == 0


def test_an_order_that_has_just_joined_the_queue_keeps_its_units(shop, locks):
    shop.receive("cup", 3)
    four_cups = OrderLine(number=1, sku="cup", quantity=4, amount=1000)
    locks.before_next.append(lambda: plan(shop, "rival", four_cups, policy=ShippingPolicy.COMPLETE))
    plan(shop, "o1")
    assert list(shop.stock().backorders) == ["rival", "o1"]
    assert shop.stock().allocated == 0


def test_the_first_place_in_a_queue_is_taken_under_the_lock(shop, locks):
    plan(shop, "o1")
    assert locks.decided_inside == ["o1"]


def test_units_that_have_just_arrived_are_not_cancelled(shop, locks):
    shop.receive("cup", 1)
    locks.before_next.append(lambda: shop.receive("cup", 2))
    plan(shop, "o1", policy=ShippingPolicy.CANCEL_REMAINDER)
    assert shop.stock().allocations == {"o1+1": 3}


def test_a_bundle_that_loses_one_component_allocates_none(shop, locks):
    shop.receive("cup", 3)
    shop.receive("pot", 1)
    components = (Component(sku="cup", quantity=3), Component(sku="pot", quantity=1))
    bundle = BundleLine(line=OrderLine(number=3, sku="set", quantity=1, amount=4000), components=components, first=1)
    locks.before_next.append(lambda: plan(shop, "rival"))
    plan(shop, "o1", CUPS, POT, bundles=(bundle,))
    assert (shop.stock("pot").allocations, shop.stock("pot").backorders) == ({}, {"o1": 1})


def test_a_replacement_order_waits_if_it_loses_the_last_units(shop, locks):
    shop.receive("cup", 6)
    shop.place_lines("o1", CUPS)
    worker = shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    shop.handler.execute(c.ResolveParcel("o1", problem="damaged", resolution="replace"), actor="staff")
    locks.before_next.append(lambda: plan(shop, "rival"))
    drive(shop, lambda: shop.view("o1-R1").order.plans, worker)
    assert (shop.stock().allocations, shop.stock().backorders) == ({"rival+1": 3}, {"o1-R1": 3})


def test_a_parcel_is_deducted_although_the_cache_lacks_its_allocation(shop, locks, monkeypatch):
    shop.receive("cup", 6)
    shipper = shop.worker()
    drive(shop, lambda: not shipper.lease.is_lost(), shipper)  # registering clears the cache
    shipper.loop.batch.stock.read(["stock-north+cup"])
    monkeypatch.setattr(shipper.loop.batch.stock, "read", lambda _streams: None)
    plan(shop, "o1")
    drive(shop, lambda: shop.closed("o1"), shipper, wake_ready_jobs=True)
    assert (shop.stock().on_hand, shop.stock().allocated, locks.decided_inside) == (3, 0, ["o1"])


def test_a_job_whose_step_runs_again_keeps_its_slot(shop, locks):
    shop.receive("cup", 3)
    shop.place_lines("o1", CUPS)
    shop.wake(shop.worker(in_flight=2), "o1")
    locks.before_next.append(lambda: shop.receive("cup", 1))
    drive(shop, lambda: "Authorized" in shop.event_types("o1"))
    assert locks.decided_inside == ["o1"]
    assert "LabelStarted" in shop.event_types("o1")


@pytest.mark.parametrize("error", [StoreUnavailable, SystemExit])
def test_a_failure_before_the_lock_leaves_no_allocation(shop, locks, error):
    def fail():
        raise error("after the decision")

    shop.receive("cup", 6)
    shop.place_lines("o1", CUPS)
    worker = shop.worker()
    shop.wake(worker, "o1")
    locks.before_next.append(fail)
    try:
        drive(shop, lambda: not locks.before_next)
    except SystemExit:
        shop.store.release(worker.lease.current)
        worker = shop.worker()
    assert shop.stock().allocated == 0
    drive(shop, lambda: shop.closed("o1"), worker, wake_ready_jobs=True)
    assert (shop.stock().on_hand, shop.stock().allocated, shop.world.captures()) == (3, 0, {"o1+1": 1})


def test_a_failed_call_spends_the_retry_budget_once_although_the_stock_changes(shop, locks):
    """One parcel's handover fails in the batch that deducts the stock of the other parcel."""

    def receive_stock():
        shop.receive("cup", 3, "north")
        shop.receive("pot", 1, "south")

    receive_stock()
    shop.place_lines("o1", CUPS, POT)
    shop.world.faults[HandOverParcel].append(Unavailable("the carrier is down"))
    shop.world.after_call[HandOverParcel] = lambda: locks.before_next.append(receive_stock)
    retry = RetryTable(default=RetryPolicy(attempts=3, base_s=0.001, cap_s=60))
    warehouses = (Warehouse(id="north"), Warehouse(id="south"))
    shop.wake(shop.worker(warehouses=warehouses, retry=retry, retry_share=0, retry_floor=1), "o1")
    drive(shop, lambda: locks.decided_inside)
    [failed] = [job for job in shop.store.runs() if job.last_error]
    assert failed.due_at < shop.store.now() + timedelta(seconds=1)  # a retry over the budget waits for 10 s or more


def test_a_step_that_releases_units_runs_again_after_a_competing_allocation(shop, locks):
    shop.receive("cup", 6)
    plan(shop, "o1")
    shop.handler.execute(c.CancelOrder("o1"), actor="staff")
    locks.before_next.append(lambda: plan(shop, "rival"))
    drive(shop, lambda: shop.closed("o1"), shop.worker(), wake_ready_jobs=True)
    assert locks.decided_inside == ["o1"]
    assert "o1+1" not in shop.stock().allocations
