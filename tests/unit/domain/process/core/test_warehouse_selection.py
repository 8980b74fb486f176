"""Tests for warehouse routing: preferences, minimizing parcels and out-of-stock policies."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.domain.errors import Misconfigured
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process.core.warehouse_selection import Plan, Warehouse, plan, rank_warehouses, shippable_units
from orderwright.domain.values import Units
from tests.kit.orders import CUPS, POT, units, waiting

NORTH = Warehouse(id="north", countries=("NO", "SE"))
SOUTH = Warehouse(id="south", countries=("IT",))
EAST = Warehouse(id="east")
DEMAND = (units(CUPS), units(POT))
PARTIAL, COMPLETE, REMAINDER = ShippingPolicy.PARTIAL, ShippingPolicy.COMPLETE, ShippingPolicy.CANCEL_REMAINDER


def test_a_warehouse_is_preferred_in_the_countries_it_serves() -> None:
    assert rank_warehouses([NORTH, SOUTH, EAST], "IT") == [SOUTH, NORTH, EAST]
    assert rank_warehouses([NORTH, SOUTH, EAST], "DE") == [NORTH, SOUTH, EAST]


def test_the_preferred_warehouse_sends_all_if_it_has_all() -> None:
    stock = {("north", "cup"): 9, ("north", "pot"): 9, ("south", "cup"): 9, ("south", "pot"): 9}
    assert plan(DEMAND, stock, [NORTH, SOUTH], PARTIAL) == Plan(parcels=(("north", DEMAND),), backorders=())


def test_single_parcel_beats_the_preferred_warehouse() -> None:
    stock = {("north", "cup"): 3, ("south", "cup"): 3, ("south", "pot"): 1}
    assert plan(DEMAND, stock, [NORTH, SOUTH], PARTIAL) == Plan(parcels=(("south", DEMAND),), backorders=())


def test_an_order_is_split_where_no_warehouse_has_all() -> None:
    stock = {("north", "cup"): 2, ("south", "cup"): 1, ("east", "pot"): 1}
    split = plan(DEMAND, stock, [NORTH, SOUTH, EAST], PARTIAL)
    assert split.parcels == (
        ("north", (units(CUPS, 2),)),
        ("south", (units(CUPS, 1),)),
        ("east", (units(POT, 1),)),
    )


def test_two_warehouse_combination_beats_three_greedy_parcels() -> None:
    lines = [Units(line=line, sku=f"s{line}", quantity=1) for line in range(1, 7)]
    lines_in_stock = {"north": (1, 2, 3, 4), "south": (1, 2, 5), "east": (3, 4, 6)}
    stock = {(location, f"s{line}"): 1 for location, numbers in lines_in_stock.items() for line in numbers}
    split = plan(lines, stock, [NORTH, SOUTH, EAST], PARTIAL)
    assert [(location, [item.line for item in parcel]) for location, parcel in split.parcels] == [
        ("south", [1, 2, 5]),
        ("east", [3, 4, 6]),
    ]


def test_out_of_stock_units_are_backordered_at_the_preferred_warehouse() -> None:
    partial = plan(DEMAND, {("south", "cup"): 2}, [NORTH, SOUTH], PARTIAL)
    assert partial.parcels == (("south", (units(CUPS, 2),)),)
    assert partial.backorders == (waiting(units(CUPS, 1)), waiting(units(POT)))


def test_ship_complete_waits_for_all_lines() -> None:
    complete = plan(DEMAND, {("south", "cup"): 3}, [NORTH, SOUTH], COMPLETE)
    assert not complete.parcels
    assert complete.backorders == (waiting(units(CUPS, 0)), waiting(units(POT))), "the cups must stay available"


def test_cancel_remainder_cancels_out_of_stock_units() -> None:
    rest = plan(DEMAND, {("south", "cup"): 2}, [NORTH, SOUTH], REMAINDER)
    assert rest.missing == (units(CUPS, 1), units(POT))
    assert not rest.backorders


def test_two_lines_of_one_sku_share_its_stock() -> None:
    twice = (Units(line=1, sku="cup", quantity=2), Units(line=2, sku="cup", quantity=2))
    split = plan(twice, {("north", "cup"): 3}, [NORTH], PARTIAL)
    assert split.parcels == (("north", (Units(line=1, sku="cup", quantity=2), Units(line=2, sku="cup", quantity=1))),)


def test_without_a_warehouse_nothing_can_be_planned() -> None:
    with pytest.raises(Misconfigured, match="no warehouse"):
        plan(DEMAND, {}, [], PARTIAL)


SKUS = st.sampled_from(["cup", "pot", "tea"])
DEMANDS = st.lists(st.tuples(SKUS, st.integers(1, 6)), min_size=1, max_size=4).map(
    lambda rows: [Units(line=line, sku=sku, quantity=quantity) for line, (sku, quantity) in enumerate(rows, start=1)]
)
STOCKS = st.dictionaries(st.tuples(st.sampled_from(["north", "south", "east"]), SKUS), st.integers(-2, 8))


@given(DEMANDS, STOCKS, st.sampled_from(ShippingPolicy))
def test_a_plan_accounts_for_every_unit_and_takes_no_more_than_there_is(
    demand: list[Units], stock: dict[tuple[str, str], int], policy: ShippingPolicy
) -> None:
    result = plan(demand, stock, [NORTH, SOUTH, EAST], policy)
    lines: Counter[int] = Counter()
    taken: Counter[tuple[str, str]] = Counter()
    for warehouse, parcel in result.parcels:
        for item in parcel:
            lines[item.line] += item.quantity
            taken[warehouse, item.sku] += item.quantity
    for item in (*(backorder.units for backorder in result.backorders), *result.missing):
        lines[item.line] += item.quantity
    required = Counter({item.line: item.quantity for item in demand})
    if policy is COMPLETE and result.backorders:
        assert required.keys() == lines.keys(), "every line needs a queue position"
        assert lines.total() == _shortfall(demand, stock, {NORTH, SOUTH, EAST}), "only missing units are backordered"
    else:
        assert lines == required
    assert all(quantity <= stock.get(location, 0) for location, quantity in taken.items())
    assert len({warehouse for warehouse, _ in result.parcels}) == len(result.parcels), (
        "at most one parcel per warehouse"
    )
    groups = [{NORTH}, {SOUTH}, {EAST}, {NORTH, SOUTH}, {NORTH, EAST}, {SOUTH, EAST}, {NORTH, SOUTH, EAST}]
    minimum = next(
        len(group) for group in groups if _shortfall(demand, stock, group) == _shortfall(demand, stock, groups[-1])
    )
    assert len(result.parcels) in {0, minimum}, "no fewer warehouses could send as much"
    if policy is COMPLETE:
        assert not (result.parcels and result.backorders)


def _shortfall(demand: list[Units], stock: dict[tuple[str, str], int], group: set[Warehouse]) -> int:
    """Return how many units these warehouses cannot supply."""
    required: Counter[str] = Counter()
    for units_ in demand:
        required[units_.sku] += units_.quantity
    return sum(
        max(0, quantity - sum(max(0, stock.get((warehouse.id, sku), 0)) for warehouse in group))
        for sku, quantity in required.items()
    )


@pytest.mark.parametrize(("on_hand", "expected"), [(4, 4), (9, 5)])
def test_lines_with_the_same_sku_all_count_as_shippable(on_hand: int, expected: int) -> None:
    demand = [Units(line=1, sku="cup", quantity=3), Units(line=2, sku="cup", quantity=2)]
    assert shippable_units(demand, {("north", "cup"): on_hand}, [NORTH]) == expected
