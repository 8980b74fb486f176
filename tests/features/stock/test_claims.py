"""Test that an order's claims on stock follow each change in the same transaction, before its `allocate` job runs."""

from contextlib import closing
from datetime import timedelta
from unittest.mock import Mock

import pytest

from orderwright import StepResult
from orderwright import commands as c
from orderwright.application.back_office.orders.flag_shop_change import FlagShopChange
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.pipeline.commands import stock_changes
from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.ports.dead_letters import Filter
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.values import OrderLine
from tests.kit.memory.dead_letters import MemoryDeadLetters
from tests.kit.shop.pipeline import step_once
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS, STAFF

CUP = OrderLine(number=1, sku="cup", quantity=1, amount=1000)
ALL_STEPS = frozenset(Step)
WITHOUT_ALLOCATION = ALL_STEPS - {Step.ALLOCATE}


@pytest.fixture
def shop():
    with closing(Shop.with_promises()) as opened:
        yield opened
        assert opened.violations() == []


def separate_worker(shop, steps=ALL_STEPS):
    """Start a worker that gets no wake-ups from the shop, so that it runs only the order that `run` names."""
    worker = shop.worker(steps=steps)
    shop.workers.remove(worker)
    step_once(worker)
    return worker


def run(shop, worker, order_id):
    for _ in range(20):
        shop.clock.advance(timedelta(seconds=1))
        shop.step_orders(worker, order_id)


@pytest.mark.parametrize("others", [[], [{"id": "empty", "service": "manual"}]])
def test_an_order_whose_parcel_a_warehouse_refuses_comes_first_at_the_others(others):
    with closing(Shop.with_warehouses(LOGISTICS, *others, STAFF | {"countries": ["DE"]})) as shop:
        allocator = separate_worker(shop, frozenset({Step.RISK, Step.AUTHORIZE, Step.ALLOCATE}))
        shipper = separate_worker(shop, WITHOUT_ALLOCATION)
        shop.receive("cup", 1, "logistics")
        shop.receive("cup", 1, "staff")
        shop.remote["logistics"].behave(refused_pick_share=1)
        shop.place_lines("older", CUP)
        run(shop, allocator, "older")
        run(shop, shipper, "older")
        shop.place_lines("newer", CUP, country="DE")
        run(shop, allocator, "newer")
        assert (shop.parcel_warehouses("older"), shop.parcel_warehouses("newer")) == ([], ["logistics"])
        run(shop, allocator, "older")
        assert (shop.parcel_warehouses("older"), shop.violations()) == (["staff"], [])
        shop.workers += [allocator, shipper]


@pytest.mark.parametrize("is_held", [False, True])
def test_an_order_whose_units_a_dropshipper_lacks_comes_first_before_its_job_runs(shop, is_held):
    shop.supply("south", "cup")
    shop.buy("older", cup=1)
    shop.fill(cup=1)
    with shop.delaying("older"):
        if is_held:
            shop.do(c.HoldOrder("older"))
        shop.do(c.ReportShortPick("older", lines={1: 1}))
        shop.do(c.ReleaseOrder("older"))
        shop.buy("newer", cup=1)
    assert (shop.parcels("older"), shop.parcels("newer")) == ([("north", {1: 1})], [("south", {1: 1})])


def test_an_order_reserves_its_units_again_when_the_dead_letter_of_its_custom_step_is_retried():
    with closing(Shop.with_custom_steps()) as shop:
        shop.add_step(result=StepResult.done(), when=lambda order: order.country == "AT")
        shop.receive("cup", 3)
        shop.submit()
        shop.replies["run"] = [KeyError("customer")] * 3
        address = {"name": "Customer", "street": "Street 1", "city": "Vienna", "postal_code": "1010", "country": "AT"}
        shop.do(c.ChangeAddress("o1", address=address))
        shop.receive("pot", 1)
        shop.work()
        assert shop.stock("pot").available() == 1
        manager = DeadLetterManager(
            store=shop.store,
            dead_letters=MemoryDeadLetters(shop.store),
            publisher=None,
            send_wakeups=shop.send_wakeups,
            policy=shop.policy,
            warehouses=(),
            messages=None,
        )
        [letter] = manager.page(Filter())
        [outcome] = manager.retry([letter.id], Operator(by="staff", reason="the ERP works again"))
        assert (outcome.done, shop.stock("pot").available()) == (True, 0)
        shop.work()
        assert (shop.stock("pot").allocated, shop.violations()) == (1, [])


def test_a_replacement_that_a_shop_refund_holds_right_after_a_loss_passes_the_stock_on(shop):
    shop.fill(cup=2)
    shop.buy("o1", cup=1)
    shop.ship()
    shop.do(c.ResolveParcel("o1", problem="damaged", resolution="replace"))
    shop.fill("south", cup=1)
    with shop.delaying("o1-R1"):
        shop.do(c.AdjustStock("north", "cup", -1, reason="broken"))
        shop.buy("newer", cup=1, country="DE")
        assert shop.served("newer") == []
        shop.do(FlagShopChange("o1", change=ShopChange.REFUNDED))
    assert shop.served("o1-R1", "newer") == ["newer"]


def test_a_replacement_that_a_dispute_holds_right_after_a_loss_passes_the_stock_on():
    with closing(Shop.with_backups(Policy(sender="person", sync_payments=True, paid_before=("pi_",)))) as shop:
        worker = separate_worker(shop)
        shop.receive("cup", 3)
        shop.receive("pot", 2)
        payment = shop.token("prepaid")
        shop.submit(payment_token=payment)
        shop.ship()
        shop.do(c.ResolveParcel("o1", problem="damaged", resolution="replace", lines={2: 1}))
        shop.handler.execute(c.AdjustStock("north", "pot", -1, reason="broken"), actor="staff")
        shop.receive("pot", 1)
        shop.place_lines(
            "newer", OrderLine(number=1, sku="pot", quantity=1, amount=1000), payment_token=shop.token("saved card")
        )
        run(shop, worker, "newer")
        assert shop.view("newer").order.waits()
        shop.stripe.dispute(payment)
        shop.handler.execute(SyncPayment("o1"), actor="staff")
        run(shop, worker, "o1")
        shop.workers.append(worker)
        shop.work()
        assert list(shop.view("o1-R1").order.holds) == ["PAYMENT_REVIEW"]
        assert shop.view("newer").order.to_plan() == ()


@pytest.mark.parametrize("last", ["pot", "cup"])
def test_a_pickup_gets_the_units_of_an_older_bundle_that_has_become_complete_elsewhere(shop, last):
    shop.fill(cup=2)
    shop.buy("bundle", set=1, saucer=1, options={"shipping_policy": "ship-complete"})
    shop.buy("pickup", cup=1, options={"service": "pick-up", "pickup_at": "north"})
    for sku in sorted(["pot", "cup"], key=last.__eq__):
        assert shop.served("pickup") == []
        shop.fill("south", **{sku: 2})
    assert shop.served("bundle", "pickup") == ["pickup"]


def test_a_pickup_gets_the_units_of_an_older_bundle_that_has_become_complete_at_its_own_warehouse_too(shop):
    shop.fill("south", pot=1, cup=2)
    shop.buy("bundle", set=1, saucer=1, options={"shipping_policy": "ship-complete"})
    shop.buy("pickup", cup=1, options={"service": "pick-up", "pickup_at": "south"})
    shop.fill(cup=2)
    assert shop.served("pickup") == []
    shop.fill(pot=1)
    assert shop.served("bundle", "pickup") == ["pickup"]


@pytest.mark.parametrize(
    ("being_picked", "expected_reads"),
    [("first", ["fourth", "first"]), ("second", ["fourth", "first", "second"])],
)
def test_a_count_reads_orders_until_they_cover_its_loss_and_one_may_be_packed(
    shop, monkeypatch, being_picked, expected_reads
):
    monkeypatch.setattr(stock_changes, "PAGE_SIZE", 1)
    allocator = separate_worker(shop, frozenset({Step.RISK, Step.AUTHORIZE, Step.ALLOCATE}))
    worker = separate_worker(shop)
    shop.receive("cup", 4)
    for order_id in ("first", "second", "third", "fourth"):
        shop.place_lines(order_id, CUP)
        run(shop, worker if order_id == being_picked else allocator, order_id)
    read_views = Mock(wraps=stock_changes.read_views)
    monkeypatch.setattr(stock_changes, "read_views", read_views)
    result = shop.handler.execute(c.CountStock("north", "cup", 3, confirm=True), actor="staff")
    assert result.effect.other_orders == ("fourth",)
    assert [item.kind for item in order_items(shop.view(being_picked))] == ["stock_check"]
    assert [call.args[1] for call in read_views.call_args_list] == [[order_id] for order_id in expected_reads]
    shop.workers += [allocator, worker]


def test_a_hold_keeps_a_backorder_limited_to_the_warehouses_that_may_ship_it():
    policy = Policy(sender="person", warehouse_rule=lambda _order, warehouses: warehouses[:1])
    with closing(Shop(policy, ("north", "south"))) as shop:
        shop.buy("o1", cup=1)
        with shop.delaying("o1"):
            shop.do(c.HoldOrder("o1"))
            assert shop.stock("cup", "north").claim_of("o1").only_at == ("north",)
