"""Routing: the preferred warehouse if it has everything, else few parcels, else what the order's policy says."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.domain.errors import Misconfigured
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process.routing import Plan, Warehouse, plan, ranked
from orderwright.domain.values import Units
from tests.domain.examples import CUPS, POT, units, waiting

NORTH = Warehouse(id="north", countries=("NO", "SE"))
SOUTH = Warehouse(id="south", countries=("IT",))
EAST = Warehouse(id="east")
DEMAND = (units(CUPS), units(POT))
PARTIAL, COMPLETE, REMAINDER = ShippingPolicy.PARTIAL, ShippingPolicy.COMPLETE, ShippingPolicy.CANCEL_REMAINDER


def test_a_warehouse_is_preferred_in_the_countries_it_serves() -> None:
    assert ranked([NORTH, SOUTH, EAST], "IT") == [SOUTH, NORTH, EAST]
    assert ranked([NORTH, SOUTH, EAST], "DE") == [NORTH, SOUTH, EAST]


def test_the_preferred_warehouse_sends_all_if_it_has_all() -> None:
    stock = {("north", "cup"): 9, ("north", "pot"): 9, ("south", "cup"): 9, ("south", "pot"): 9}
    assert plan(DEMAND, stock, [NORTH, SOUTH], PARTIAL) == Plan(parcels=(("north", DEMAND),), backorders=())


def test_one_parcel_from_afar_is_better_than_two() -> None:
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


def test_two_parcels_are_better_than_three_even_if_none_of_both_sends_most() -> None:
    lines = [Units(line=line, sku=f"s{line}", quantity=1) for line in range(1, 7)]
    has = {"north": (1, 2, 3, 4), "south": (1, 2, 5), "east": (3, 4, 6)}
    stock = {(place, f"s{line}"): 1 for place, some in has.items() for line in some}
    split = plan(lines, stock, [NORTH, SOUTH, EAST], PARTIAL)
    assert [(place, [some.line for some in parcel]) for place, parcel in split.parcels] == [
        ("south", [1, 2, 5]),
        ("east", [3, 4, 6]),
    ]


def test_what_nobody_has_waits_at_the_preferred_warehouse() -> None:
    partial = plan(DEMAND, {("south", "cup"): 2}, [NORTH, SOUTH], PARTIAL)
    assert partial.parcels == (("south", (units(CUPS, 2),)),)
    assert partial.backorders == (waiting(units(CUPS, 1)), waiting(units(POT)))


def test_a_complete_order_waits_as_a_whole() -> None:
    complete = plan(DEMAND, {("south", "cup"): 3}, [NORTH, SOUTH], COMPLETE)
    assert not complete.parcels
    assert complete.backorders == (waiting(units(CUPS, 0)), waiting(units(POT))), "others may have the cups meanwhile"


def test_the_remainder_is_given_up_if_the_customer_wants_no_rest() -> None:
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
        for some in parcel:
            lines[some.line] += some.quantity
            taken[warehouse, some.sku] += some.quantity
    for some in (*(backorder.units for backorder in result.backorders), *result.missing):
        lines[some.line] += some.quantity
    wanted = Counter({some.line: some.quantity for some in demand})
    if policy is COMPLETE and result.backorders:
        assert wanted.keys() == lines.keys(), "every line has its place"
        assert lines.total() == _left(demand, stock, {NORTH, SOUTH, EAST}), "what is there waits for nobody"
    else:
        assert lines == wanted
    assert all(quantity <= stock.get(place, 0) for place, quantity in taken.items())
    assert len({warehouse for warehouse, _ in result.parcels}) == len(result.parcels), "one parcel a warehouse"
    able = [{NORTH}, {SOUTH}, {EAST}, {NORTH, SOUTH}, {NORTH, EAST}, {SOUTH, EAST}, {NORTH, SOUTH, EAST}]
    least = next(len(some) for some in able if _left(demand, stock, some) == _left(demand, stock, able[-1]))
    assert len(result.parcels) in {0, least}, "no fewer warehouses could send as much"
    if policy is COMPLETE:
        assert not (result.parcels and result.backorders)


def _left(demand: list[Units], stock: dict[tuple[str, str], int], some: set[Warehouse]) -> int:
    """So many units can these warehouses not send."""
    wanted: Counter[str] = Counter()
    for units_ in demand:
        wanted[units_.sku] += units_.quantity
    return sum(
        max(0, quantity - sum(max(0, stock.get((one.id, sku), 0)) for one in some)) for sku, quantity in wanted.items()
    )
