"""Test that the oldest order that can use the stock gets it, at once, however the stock arrived."""

from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.ports.dead_letters import Filter
from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.stock import allocation
from orderwright.domain.stock import Backorder
from tests.kit.memory.dead_letters import MemoryDeadLetters
from tests.kit.shop.shop import Shop

COMPLETE = {"shipping_policy": "ship-complete"}
PICKUP = {"service": "pick-up", "pickup_at": "north"}


@pytest.fixture
def shop():
    with closing(Shop.with_promises()) as opened:
        yield opened
        assert opened.violations() == []


def hand_back(shop):
    shop.ship("holder")
    shop.do(c.CreateReturn("holder", lines={1: 2}))
    shop.do(c.ReceiveReturn("holder", number=1, restock=True, warehouse="south"))


def let_the_hold_expire(shop):
    shop.do(c.HoldOrder("holder", until=shop.store.now() + timedelta(seconds=60)))
    shop.store.clock.advance(timedelta(seconds=61))
    shop.work()


ARRIVALS = {
    "receipt": lambda shop: shop.fill("south", cup=2),
    "count": lambda shop: shop.do(c.CountStock("south", "cup", 4, packed_included=True)),
    "adjustment": lambda shop: shop.do(c.AdjustStock("south", "cup", 2, reason="found")),
    "transfer": lambda shop: shop.do(c.ReceiveStock("north", "cup", 2, delivery="T-1")),
    "returned transfer": lambda shop: shop.do(c.CancelIncomingStock("north", "cup", delivery="T-1", lost=False)),
    "return": hand_back,
    "cancellation": lambda shop: shop.do(c.CancelOrder("holder")),
    "edit": lambda shop: shop.do(c.EditOrder("holder", remove={1: 2})),
    "expiry": let_the_hold_expire,
}
OLDEST = {
    "ship-partial": {"cup": 2},
    "ship-complete": {"cup": 2, "pot": 1, "options": COMPLETE},
    "bundle": {"set": 1},
}


@pytest.mark.parametrize(
    ("arrival", "kind"),
    [(arrival, kind) for arrival in ARRIVALS for kind in OLDEST if (arrival, kind) != ("transfer", "bundle")],
)
def test_the_oldest_order_gets_the_stock_even_if_its_job_runs_last(shop, arrival, kind):
    shop.fill("south", cup=4, pot=1, saucer=1)
    shop.do(c.TransferStock("south", "cup", 2, destination="north", delivery="T-1"))
    shop.buy("holder", cup=2, saucer=1)
    shop.buy("oldest", **OLDEST[kind])
    shop.buy("second", cup=1, country="DE")
    with shop.delaying("oldest"):
        ARRIVALS[arrival](shop)
        shop.buy("newest", cup=1, country="DE")
    assert shop.served("oldest", "second", "newest") == ["oldest"]


def test_a_ship_complete_order_ships_when_its_last_units_arrive(shop):
    shop.fill(cup=3)
    shop.buy("complete", cup=5, options=COMPLETE)
    shop.buy("later", cup=1)
    assert (shop.backorders("complete"), shop.served("later")) == ({1: 2}, [])
    shop.fill(cup=2)
    assert shop.served("complete", "later") == ["complete"]


@pytest.mark.parametrize("first_job", ["older", "newer"])
def test_backorders_of_an_earlier_release_are_served_oldest_first(shop, monkeypatch, first_job):
    def claims_without_a_place(view, backorders, *_):
        [backorder] = backorders
        return {f"stock-{backorder.warehouse}+pot": Backorder(order_id=view.order_id, quantity=2)}

    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(allocation, "claims_of_plan", claims_without_a_place)
        shop.buy("older", country="DE", pot=2)
        shop.buy("newer", pot=2)
    with shop.delaying("older", "newer"):
        shop.fill(pot=2)
        shop.store.clock.advance(shop.policy.backorder_recheck)  # migration 0075 makes both jobs due
        shop.slow.remove(first_job)
        shop.work()
    assert shop.served("older", "newer") == ["older"]


def test_one_delivery_of_several_skus_serves_each_queue_oldest_first(shop):
    shop.buy("older", pot=1)
    shop.buy("newer", cup=1, pot=1)
    shop.fill("south", cup=1, pot=1)
    assert (shop.parcels("older"), shop.parcels("newer")) == ([("south", {1: 1})], [("south", {1: 1})])


@pytest.mark.parametrize("options", [{}, COMPLETE])
@pytest.mark.parametrize("sku", ["pot", "cup"])
def test_a_newer_order_leaves_a_bundle_where_it_has_become_complete(shop, options, sku):
    shop.fill(**{sku: 2 if sku == "cup" else 1})
    shop.buy("bundle", set=1, options=options)
    with shop.delaying("bundle"):
        shop.fill("south", pot=1, cup=2)
        shop.buy("newer", country="DE", **{sku: 1})
    assert (shop.parcels("bundle"), shop.parcels("newer")) == ([("south", {2: 1, 3: 2})], [("north", {1: 1})])


def test_a_bundle_reserves_each_component_once(shop):
    shop.fill(cup=2)
    shop.fill("south", cup=2)
    shop.buy("bundle", set=1)
    shop.buy("newer", cup=3)
    assert shop.parcels("newer") == [("south", {1: 2})]


def test_an_order_does_not_block_stock_that_it_cannot_use(shop):
    shop.buy("pickup", cup=1, options=PICKUP)
    shop.buy("held", cup=1)
    shop.do(c.HoldOrder("held"))
    shop.buy("later", cup=1)
    shop.fill("south", cup=1)
    assert shop.served("pickup", "held", "later") == ["later"]


def test_an_order_reserves_nothing_at_a_warehouse_that_the_rule_leaves_out(shop):
    def rule(order, warehouses):
        return [item for item in warehouses if item.id == "north" or order.placed.country == "DE"]

    shop.policy = replace(shop.policy, warehouse_rule=rule)
    shop.close()
    shop.workers.clear()
    shop.worker(warehouses=(Warehouse(id="north"), Warehouse(id="south")))
    shop.buy("restricted", cup=1)
    shop.buy("later", cup=1, country="DE")
    shop.fill("south", cup=1)
    assert shop.served("restricted", "later") == ["later"]


def test_a_ship_complete_order_reserves_nothing_that_a_dropshipper_supplies(shop):
    shop.supply("south", "pot")
    shop.fill(pot=1)
    shop.buy("complete", cup=1, pot=1, options=COMPLETE)
    assert shop.stock(sku="pot").available() == 1


def test_a_hold_passes_the_reserved_units_on(shop):
    shop.fill("south", cup=1)
    shop.buy("complete", cup=1, pot=1, options=COMPLETE)
    shop.buy("later", cup=1, country="DE")
    assert shop.served("later") == []
    shop.do(c.HoldOrder("complete"))
    assert shop.served("later") == ["later"]


def test_a_released_order_comes_first_again_before_its_job_runs(shop):
    shop.buy("held", cup=1)
    shop.do(c.HoldOrder("held"))
    shop.fill("south", cup=1)
    with shop.delaying("held"):
        shop.do(c.ReleaseOrder("held"))
        shop.buy("later", cup=1)
    assert shop.served("held", "later") == ["held"]


def test_an_order_resumes_at_once_after_many_quick_holds_and_releases(shop):
    shop.buy("o1", cup=1)
    for number in range(60):
        with shop.delaying(*["o1"] * (number % 2)):
            shop.do(c.HoldOrder("o1"))
            shop.do(c.ReleaseOrder("o1"))
    shop.do(c.HoldOrder("o1"))
    shop.fill(cup=1)
    shop.do(c.ReleaseOrder("o1"))
    assert shop.served("o1") == ["o1"]


def test_a_hold_right_after_a_release_passes_the_stock_on(shop):
    shop.buy("o1", cup=1)
    shop.buy("later", cup=1)
    with shop.delaying("o1"):
        shop.do(c.HoldOrder("o1"))
        shop.do(c.ReleaseOrder("o1"))
    shop.do(c.HoldOrder("o1"))  # the job has the same key as the one that just found no stock
    assert shop.stock().backorders == {"o1": 0, "later": 1}
    with shop.delaying("o1"):
        shop.do(c.ReleaseOrder("o1"))
        shop.do(c.HoldOrder("o1"))
    shop.fill(cup=1)
    assert shop.served("o1", "later") == ["later"]


@pytest.mark.parametrize("command", [c.CancelOrder("complete", lines={2: 1}), c.EditOrder("complete", remove={2: 1})])
def test_a_ship_complete_order_ships_at_once_without_its_missing_line(shop, command):
    shop.fill(cup=1)
    shop.buy("complete", cup=1, pot=1, options=COMPLETE)
    shop.buy("a-later", cup=1)
    shop.do(command)
    assert shop.served("complete", "a-later") == ["complete"]


def test_stock_that_arrives_during_a_cancellation_is_allocated_afterwards(shop):
    shop.buy("o1", cup=1, pot=1)
    with shop.delaying("o1"):
        shop.do(c.CancelOrder("o1", lines={2: 1}))
        shop.fill(cup=1)
    assert shop.served("o1") == ["o1"]


def test_an_order_that_loses_its_units_comes_before_newer_orders(shop):
    shop.fill(cup=1)
    shop.buy("older", cup=1)
    shop.buy("newer", cup=1)
    shop.do(c.ReportShortPick("older", lines={1: 1}))
    assert list(shop.stock().backorders) == ["older", "newer"]
    shop.fill("south", cup=1)
    assert shop.served("older", "newer") == ["older"]


LOSSES = {
    "short pick": c.ReportShortPick("older", lines={1: 1}),
    "write-off": c.AdjustStock("north", "cup", -1, reason="broken"),
    "count": c.CountStock("north", "cup", 0, packed_included=True, confirm=True),
}


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("is_held", [False, True])
def test_an_order_that_loses_its_units_comes_first_before_its_job_runs(shop, loss, is_held):
    shop.fill(cup=1)
    shop.buy("older", cup=1)
    shop.fill("south", cup=1)
    with shop.delaying("older"):
        if is_held:
            shop.do(c.HoldOrder("older"))
        shop.do(LOSSES[loss])
        shop.do(c.ReleaseOrder("older"))
        shop.buy("newer", cup=1, country="DE")
        assert shop.served("older", "newer") == []
    assert shop.served("older", "newer") == ["older"]


@pytest.mark.parametrize("command", [c.HoldOrder("older"), c.CancelOrder("older")])
def test_an_order_that_stops_right_after_a_loss_passes_the_stock_on(shop, command):
    shop.fill(cup=1)
    shop.buy("older", cup=1)
    shop.fill("south", cup=1)
    with shop.delaying("older"):
        shop.do(LOSSES["write-off"])
        shop.buy("newer", cup=1, country="DE")
        shop.do(command)
    assert shop.served("newer") == ["newer"]


def test_an_order_that_a_new_payment_method_releases_comes_first_before_its_job_runs(shop):
    shop.buy("held", cup=1)
    shop.do(c.HoldOrder("held", reason="AWAITING_PAYMENT"))
    shop.fill("south", cup=1)
    with shop.delaying("held"):
        shop.do(c.ChangePaymentToken("held", token="tok_new"))
        shop.buy("later", cup=1)
    assert shop.served("held", "later") == ["held"]


def test_stock_that_arrives_during_a_dead_letter_is_allocated_when_it_is_resolved(shop):
    shop.policy = replace(shop.policy, backorder_recheck=timedelta(days=9999))
    shop.close()
    shop.workers.clear()
    shop.worker(warehouses=(Warehouse(id="north"), Warehouse(id="south")))
    shop.fill(cup=1)
    shop.buy("o1", cup=1, pot=1)
    shop.world.faults[outside.AuthorizePayment].append(Poison("unreadable response"))
    shop.store.clock.advance(shop.view("o1").payment.expires_at - shop.store.now())
    shop.work()
    shop.fill("south", pot=1)
    assert shop.served("o1") == []
    manager = DeadLetterManager(
        store=shop.store,
        dead_letters=MemoryDeadLetters(shop.store),
        publisher=None,
        send_wakeups=shop.send_wakeups,
        policy=shop.policy,
        warehouses=(),
        messages=None,
    )
    [letter] = manager.dead_letters.page(Filter())
    call, _ = shop.world.requests(outside.AuthorizePayment)[-1]
    reference = shop.world.call(call, inquire_first=False, before_acting=lambda: None).reference
    assert manager.resolve(letter.id, True, reference, Operator(by="staff", reason="found at the provider")).done
    shop.work()
    assert shop.served("o1") == ["o1"]


def test_an_order_keeps_its_place_when_a_new_address_moves_it_to_another_warehouse(shop):
    shop.buy("older", cup=1)
    shop.buy("newer", cup=1, country="DE")
    address = {"name": "Customer", "street": "Street 1", "city": "City", "postal_code": "10115", "country": "DE"}
    shop.do(c.ChangeAddress("older", address=address))
    shop.fill("south", cup=1)
    assert shop.served("older", "newer") == ["older"]
