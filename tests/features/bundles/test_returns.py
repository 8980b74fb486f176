"""Refunds, returns and exchanges of bundles and of single components. Line 1 is the set: pots (3) and cups (4)."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import KeyConflict, Status
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.bundles import CUP, sets


@pytest.fixture(autouse=True)
def delivered(shop):
    shop.define("duo", mug=2, tray=1)
    shop.fill(pot=9, cup=20, mug=9, tray=9)
    shop.order(sets(2), CUP)
    shop.ship()


def contents(shop, order_id="o1-R1"):
    placed = shop.view(order_id).order.placed
    return [(line.number, line.sku, line.quantity) for line in placed.lines], [b.line.sku for b in placed.bundles]


def test_a_bundle_and_a_single_component_can_be_refunded(shop):
    shop.do(c.RefundOrder("o1", lines={1: 1}))
    shop.do(c.RefundOrder("o1", lines={4: 1}))
    assert shop.amounts("refunds") == [5000, 1000]
    with pytest.raises(CommandRefused, match="line 1 has 0 complete bundle"):
        shop.do(c.RefundOrder("o1", lines={1: 1}))


def test_a_returned_bundle_restocks_its_components(shop):
    shop.do(c.CreateReturn("o1", lines={1: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True, lines={1: 1}, damaged={4: 1}, resolution="refund"))
    assert (shop.stock("pot").on_hand, shop.stock("cup").on_hand, shop.amounts("refunds")) == (8, 16, [5000])


def test_one_broken_component_is_replaced_alone_and_refunded_at_its_share(shop):
    shop.do(c.ResolveParcel("o1", problem="damaged", lines={4: 1}, resolution="replace"))
    assert contents(shop) == ([(4, "cup", 1)], [])
    shop.ship("o1-R1")
    shop.take_back("o1-R1", {4: 1})
    assert shop.amounts("refunds") == [1000]


def test_a_replaced_bundle_has_the_recipe_that_was_sold(shop):
    shop.define("set", pot=1, cup=6)
    shop.take_back("o1", {1: 1}, "replace")
    assert contents(shop) == ([(3, "pot", 1), (4, "cup", 2)], ["set"])


def test_a_bundle_with_an_additional_part_ships_complete(shop):
    shop.take_back("o1", {1: 1, 4: 1}, "replace")
    assert contents(shop) == ([(3, "pot", 1), (4, "cup", 3)], [])
    assert shop.view("o1-R1").order.placed.policy == "ship-complete"


@pytest.mark.parametrize(
    ("line", "skus", "expected", "refund"),
    [
        (1, {1: "duo"}, ([(5, "mug", 2), (6, "tray", 1)], ["duo"]), 5000),
        (1, {1: "mug"}, ([(1, "mug", 1)], []), 5000),
        (1, {4: "mug"}, ([(3, "pot", 1), (4, "mug", 2)], ["set"]), 5000),
        (1, {3: "cup"}, ([(3, "cup", 1), (4, "cup", 2)], ["set"]), 5000),
        (2, {2: "duo"}, ([(5, "mug", 2), (6, "tray", 1)], ["duo"]), 1200),
    ],
)
def test_an_exchange_expands_the_new_sku_and_its_return_refunds_the_price_paid(shop, line, skus, expected, refund):
    shop.do(c.CreateReturn("o1", lines={line: 1}))
    exchange = c.ReceiveReturn("o1", number=1, restock=True, resolution="replace", skus=skus)
    shop.do(exchange, key="k")
    assert contents(shop) == expected
    assert shop.do(exchange, key="k").status is Status.DUPLICATE
    with pytest.raises(KeyConflict):
        shop.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="replace"), key="k")
    shop.ship("o1-R1")
    shop.take_back("o1-R1", {line: 1})
    assert shop.amounts("refunds") == [refund]


def test_a_part_of_an_exchanged_bundle_can_be_replaced_but_has_no_price(shop):
    shop.take_back("o1", {1: 1}, "replace", skus={1: "duo"})
    shop.ship("o1-R1")
    with pytest.raises(CommandRefused, match=r"line 5 .* has no price of its own"):
        shop.take_back("o1-R1", {5: 1})
    shop.do(c.ReceiveReturn("o1-R1", number=1, restock=False, resolution="replace"))
    assert contents(shop, "o1-R1-R1") == ([(5, "mug", 1)], [])


@pytest.mark.parametrize(
    ("lines", "skus", "message"),
    [
        ({4: 1}, {4: "duo"}, "cannot be replaced with the bundle duo"),
        ({4: 1}, {1: "duo"}, "line 1 cannot be exchanged"),
        ({1: 1}, {1: "duo", 4: "mug"}, "line 4 cannot be exchanged"),
    ],
)
def test_an_ambiguous_exchange_is_refused(shop, lines, skus, message):
    with pytest.raises(CommandRefused, match=message):
        shop.take_back("o1", lines, "replace", skus=skus)
