"""Replacements and paid preorders have a place in the stock queue before their first allocation."""

from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.payments import timing
from tests.kit.orders import CUPS, POT
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop

EVERYTHING = {1: 3, 2: 1}


@pytest.fixture
def store():
    """A shop with the goods of one example order."""
    with closing(Shop()) as shop:
        shop.fill(cup=3, pot=1)
        yield shop
        assert shop.violations() == []


def preorder(shop, **fields):
    now = shop.store.now()
    shop.submit(placed_at=now, not_before=now + timedelta(days=12), **fields)


def paid_preorder(shop, **fields):
    preorder(shop, settled=(SettledElsewhere(by="PayPal", amount=4499),), payment_token="", **fields)


def test_a_reshipment_gets_the_restocked_goods_even_if_a_newer_order_runs_first(store):
    store.submit()
    store.ship(outcome="returned")
    store.submit("newer")
    with store.delaying("o1-R1"):
        result = store.do(c.ResolveParcel("o1", resolution="replace", restock=True))
        store.advance(hours=2)
    assert result.effect.other_orders == ("o1-R1",)
    assert store.parcels("o1-R1") == [("north", EVERYTHING)]
    assert store.backorders("newer") == EVERYTHING


def test_a_replacement_waits_behind_orders_that_are_older_than_its_original(store):
    store.submit("older", lines=(replace(CUPS, sku="mug"), replace(POT, sku="lid")))
    store.submit()
    store.ship()
    store.submit("newer", lines=(replace(CUPS, sku="mug"), POT))
    store.take_back("o1", {1: 3}, "replace", skus={1: "mug"})
    store.fill(mug=4)
    assert [store.backorders(order_id)[1] for order_id in ("older", "o1-R1", "newer")] == [0, 2, 3]


def test_the_replacement_of_a_cancelled_replacement_keeps_the_place(store):
    store.submit()
    store.ship(outcome="lost")
    store.submit("newer")
    with store.delaying("o1-R1"):
        store.do(c.ResolveParcel("o1", resolution="replace"))
        store.do(c.CancelOrder("o1-R1"))
    store.do(c.ResolveCancelledReplacement("o1-R1", resolution="replace"))
    store.fill(cup=3, pot=1)
    assert store.parcels("o1-R1-R1") == [("north", EVERYTHING)]


@pytest.mark.parametrize(("kind", "is_reserved"), [("prepaid", True), ("checkout", False)])
def test_only_a_paid_preorder_keeps_its_units(kind, is_reserved):
    with closing(Shop(replace(STRIPE, sender="person"))) as shop:
        shop.fill(cup=3, pot=1)
        preorder(shop, payment_token=shop.token(kind))
        assert shop.stock("pot").available() == (0 if is_reserved else 1)
        shop.advance(days=2)
        shop.submit("newer", payment_token=shop.token("prepaid"))
        assert shop.parcels() == []
        shop.advance(days=10)
        assert shop.parcels("o1" if is_reserved else "newer") == [("north", EVERYTHING)]


@pytest.mark.parametrize("is_released_again", [False, True])
def test_a_preorder_that_an_older_release_did_not_reserve_keeps_its_date(store, monkeypatch, is_released_again):
    with monkeypatch.context() as older_release:
        older_release.setattr(timing, "_reserves_once_paid", lambda _: False)
        paid_preorder(store)
    store.advance(days=1)
    if is_released_again:
        store.do(c.HoldOrder("o1"))
        store.release()
    assert (store.stock("pot").available(), store.parcels()) == (0 if is_released_again else 1, [])
    store.advance(days=11)
    assert store.parcels("o1") == [("north", EVERYTHING)]


def test_a_preorder_without_stock_neither_expires_nor_ships_early(store):
    store.restart(backorder_wait=timedelta(days=3))
    paid_preorder(store, lines=(replace(CUPS, sku="mug"), replace(POT, digital=True)), letters=("delayed",))
    store.advance(days=10)
    store.fill(mug=3)
    assert store.stock("mug").available() == 0
    assert store.parcels() == []
    assert store.emails() == []
    store.advance(days=2)
    store.ship()
    assert store.view("o1").order.closed == "delivered"


def test_a_held_preorder_gives_up_its_units_and_keeps_its_place_and_date(store):
    paid_preorder(store)
    store.submit("second")
    store.submit("third")
    store.do(c.HoldOrder("o1"))
    assert store.parcels("second") == [("north", EVERYTHING)]
    store.release()
    store.fill(cup=3, pot=1)
    assert store.backorders("third") == EVERYTHING
    assert store.parcels() == []


def test_cancelled_units_of_a_preorder_go_to_the_next_order(store):
    paid_preorder(store)
    store.submit("newer")
    store.do(c.CancelOrder("o1", lines={1: 1}))
    assert store.backorders("newer") == {1: 2, 2: 1}
    store.do(c.CancelOrder("o1"))
    assert not store.backorders("newer")


def test_an_edit_moves_the_reservation_of_a_preorder(store):
    store.fill(kettle=1)
    paid_preorder(store)
    store.do(c.EditOrder("o1", swap=[c.Swap(line=2, sku="kettle")]))
    assert [store.stock(sku).available() for sku in ("cup", "pot", "kettle")] == [0, 1, 0]
    assert store.parcels() == []


def test_staff_can_dismiss_the_unknown_sku_of_a_preorder(store):
    paid_preorder(store, lines=(replace(CUPS, sku="mug"), POT))
    assert store.do(c.DismissItem("o1", item="sku-mug", note="not yet ordered from the supplier")).applied
