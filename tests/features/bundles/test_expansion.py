"""An accepted bundle becomes component lines that add up to it."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright import commands as c
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Refused
from orderwright.domain.bundles import Component, component_units, expand
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.values import OrderLine, by_line
from orderwright.infrastructure.serialization.codec import encode
from orderwright.models import BundleComponent
from tests.kit.shop.bundles import CUP, SET, sets, submission

PARTS = st.lists(st.tuples(st.integers(1, 5), st.integers(0, 9_999)), min_size=1, max_size=6)
CENTS = st.integers(0, 20) | st.integers(0, 10**9)


@given(
    PARTS.filter(lambda parts: any(weight for _, weight in parts)),
    st.integers(1, 9),
    st.tuples(*[CENTS] * 4),
    st.data(),
)
def test_the_components_add_up_to_the_line(parts, quantity, values, data):
    net, tax, discount, grams = values
    share = data.draw(st.integers(-net - tax, net))
    amounts = {"amount": net + tax + share, "tax": tax, "discount": discount, "share": share, "weight_g": grams}
    line = OrderLine(number=1, sku="set", quantity=quantity, **amounts)
    recipe = tuple(Component(sku=f"p{n}", quantity=each, price_weight=w) for n, (each, w) in enumerate(parts))
    bundle, lines = expand(line, recipe, 5)

    assert {name: sum(getattr(part, name) for part in lines) for name in amounts} == amounts
    assert all(part.amount >= 0 and part.amount - part.share >= part.tax for part in lines)
    for count in range(1, quantity + 1):
        units = by_line(component_units([bundle], [(1, count)]))
        price = sum(part.amount * units[part.number] // part.quantity for part in lines)
        assert price == line.amount * count // quantity


def test_submitted_lines_keep_their_numbers_and_the_weights_split_the_price(shop):
    shop.order(SET, CUP)
    placed = shop.view("o1").order.placed
    assert [(line.number, line.sku, line.quantity, line.amount, line.bundle) for line in placed.lines] == [
        (2, "cup", 1, 1200, 0),
        (3, "pot", 1, 3000, 1),
        (4, "cup", 2, 2000, 1),
    ]
    assert [(line.number, line.line_id) for line in placed.ordered_lines()] == [(1, "L-set"), (2, "L-cup")]


def test_an_order_without_bundles_stores_nothing_about_them(shop):
    shop.order(CUP)
    assert "bundle" not in json.dumps(json.loads(encode(shop.view("o1").order.placed)[2]) | {"person": ""})


def test_a_batch_looks_recipes_up_once(shop, monkeypatch):
    calls, recipes = [], shop.store.bundles.definitions
    monkeypatch.setattr(shop.store.bundles, "definitions", lambda skus: calls.append(skus) or recipes(skus))
    shop.intake.accept([submission(CUP, SET, order_id=f"o{number}") for number in range(3)])
    assert calls == [{"cup", "set"}]


@pytest.mark.parametrize("imported", [{}, {"shop": "shopify", "shop_order_id": "77", "shop_order_number": "1001"}])
def test_a_new_recipe_affects_only_new_orders(shop, imported):
    shop.order(**imported)
    before = shop.view("o1").order.placed
    shop.define("set", pot=1, cup=4)
    assert shop.order(**imported) == AlreadyKnown(order_id="o1")
    assert shop.order(order_id="o2") == Accepted(order_id="o2")
    shop.catalog.remove("set", actor="staff")
    assert shop.order(**imported) == AlreadyKnown(order_id="o1")
    assert shop.view("o1").order.placed == before
    assert shop.backorders("o2") == {2: 1, 3: 4}


def test_too_many_component_units_reject_a_new_order_but_not_a_resubmission(shop):
    shop.order(sets(2))
    shop.define("set", cup=1_000_000)
    assert shop.order(sets(2)) == AlreadyKnown(order_id="o1")
    refused = shop.order(sets(2), order_id="o2")
    assert isinstance(refused, Refused)
    assert refused.errors[0].field == "lines[0].quantity"


@pytest.mark.parametrize(
    ("sku", "parts", "message"),
    [
        ("box", [("set", 1, None)], "set cannot be both a bundle and a component of box"),
        ("pot", [("lid", 1, None)], "pot cannot be both a bundle and a component of set"),
        ("box", [("box", 1, None)], "box cannot be both"),
        ("box", [], "1 to 100 components"),
        ("box", [("cup", 0, None)], "quantity of 1 to"),
        ("box", [("cup", 1, None), ("cup", 1, None)], "lists cup twice"),
        ("box", [("cup", 1, 5), ("pot", 1, None)], "no price weight for pot"),
        ("box", [("cup", 1, 0)], "above 0"),
        ("box", [("cup", 1, -1)], "price weight of 0 to"),
        ("tray", [("cup", 1, None)], r"tray has 2 unit\(s\) on hand at old"),
    ],
)
def test_an_invalid_bundle_changes_nothing(shop, sku, parts, message):
    shop.receive("tray", 2, warehouse="old")  # not configured
    components = [BundleComponent(sku=name, quantity=count, price_weight=weight) for name, count, weight in parts]
    with pytest.raises(CommandRefused, match=message):
        shop.catalog.set({"valid": [BundleComponent(sku="cup", quantity=6)], sku: components}, actor="staff")
    assert list(shop.store.bundles.page()) == ["set"]


def test_removing_an_unknown_bundle_is_an_error(shop):
    with pytest.raises(NotFound, match="no bundle cup"):
        shop.catalog.remove("cup", actor="staff")


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize(
    "command",
    [
        c.ReceiveDelivery("d1", [("north", "cup", 5), ("north", "set", 1)]),
        c.AdjustStock("north", "set", 1, reason="found"),
    ],
)
def test_a_bundle_gets_no_stock_of_its_own(shop, command, dry_run):
    with pytest.raises(CommandRefused, match=r"set is a bundle.*1 x pot, 2 x cup"):
        shop.do(command, dry_run=dry_run)
    assert shop.stock("cup").on_hand == shop.stock("set").on_hand == 0


def test_an_order_from_before_the_definition_is_named_and_can_get_assembled_units(shop):
    shop.order(SET | {"sku": "box"})
    assert shop.define("box", cup=6).waiting_orders == ("o1",)
    with pytest.raises(CommandRefused, match="is a bundle"):
        shop.fill(box=2)
    shop.fill("south", box=1)
    shop.ship()
    shop.do(c.CreateReturn("o1"))
    with pytest.raises(CommandRefused, match="is a bundle"):
        shop.do(c.ReceiveReturn("o1", number=1, restock=True))


def test_a_digital_bundle_needs_no_stock(shop):
    shop.order(SET | {"digital": True}, CUP)
    assert shop.backorders() == {2: 1}
