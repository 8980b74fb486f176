"""Edits that remove, swap and add bundles."""

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.back_office.api.order_response import build_order
from orderwright.application.back_office.orders.order_edits import line_changes
from tests.kit.shop.bundles import CUP, SHIPPING, sets


def captured(shop):
    shop.ship()
    return sum(shop.amounts("captures"))


def test_one_of_several_bundles_is_swapped_for_another_bundle_at_its_exact_price(shop):
    shop.define("duo", cup=1, lid=3)
    shop.fill(pot=3, cup=6, lid=3)
    shop.order(sets(3) | {"amount": 10_000, "text": "For Charles"})
    effect = shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="duo", quantity=1)])).effect
    assert str(effect).startswith("remove 1 x set, add 1 x duo for EUR 33.34 as line 4, repack parcel 1")
    assert (shop.parcels(), shop.stock("pot").available()) == ([("north", {2: 2, 3: 4, 5: 1, 6: 3})], 1)
    assert line_changes(shop.view("o1")) == {1: "1 replaced by edit 1", 4: "added by edit 1 in place of line 1"}
    assert captured(shop) == 10_000 + SHIPPING
    order = build_order(shop.store.read_orders(["o1"]), lambda *_: "", shop.world.key_store)
    assert [(line.sku, line.line_id, line.shipped) for line in order.lines] == [
        ("set", "L-set", 2),
        ("duo", "L-set", 1),
    ]
    assert [[item.sku for item in items] for items in (order.edits[0].removed, order.edits[0].added)] == [
        ["set"],
        ["duo"],
    ]
    assert order.customer.line_texts[4] == "For Charles"
    assert shop.take_back("o1", {4: 1}).refunded.amount == 3334


def test_an_added_bundle_waits_until_it_is_whole_and_keeps_its_recipe(shop):
    shop.fill(cup=3)
    shop.order(CUP)
    command = c.EditOrder("o1", add=[c.NewLine(sku="set", quantity=1, amount=5000)], payment="tok_second")
    assert "1 x pot out of stock" in str(shop.do(command, key="k").effect)
    shop.define("set", pot=2)
    assert (shop.do(command, key="k").status, shop.parcels()) == ("duplicate", [("north", {1: 1})])
    shop.fill(pot=1)
    assert (shop.parcels()[1], captured(shop)) == (("north", {3: 1, 4: 2}), 6200 + SHIPPING)


def test_only_a_whole_bundle_can_be_removed(shop):
    shop.fill(pot=2, cup=4)
    shop.order(sets(2))
    with pytest.raises(CommandRefused, match="edit the bundle's line 1 instead"):
        shop.do(c.EditOrder("o1", remove={2: 1}))
    with pytest.raises(CommandRefused, match="line 1 has 2 unit"):
        shop.do(c.EditOrder("o1", remove={1: 3}))
    shop.do(c.EditOrder("o1", remove={1: 1}))
    assert (shop.parcels(), captured(shop)) == ([("north", {2: 1, 3: 2})], 5000 + SHIPPING)


def test_an_added_bundle_counts_as_one_line_toward_the_limit_as_in_earlier_releases(shop, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.orders.edit_order.MAX_LINES", 2)
    shop.fill(cup=3, pot=1)
    shop.order(CUP)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="set", quantity=1, amount=5000)], payment="tok_second"))
    assert (len(shop.view("o1").placed.lines), captured(shop)) == (3, 6200 + SHIPPING)
