"""Random days in a warehouse, and seeded bugs that the model must find."""

from contextlib import closing

import pytest

from orderwright.application.commands.count_stock import CountHistory
from orderwright.application.commands.stock_command import StockPlan
from orderwright.commands import CancelIncomingStock
from orderwright.domain import stock_count
from orderwright.domain.order import Order
from orderwright.domain.process import mark_shipped, scheduling, warehouse_selection
from orderwright.domain.process.steps import allocation, departures, edits, stock_losses
from orderwright.infrastructure.gateways.easypost import objects, tracking
from tests.goods.editing_warehouse import EditingWarehouse
from tests.goods.supplied_warehouse import CountingWarehouse, SuppliedWarehouse
from tests.goods.warehouse import PhysicalWarehouse

STEPS = 40


def violations(seed, kind=PhysicalWarehouse, *, bundles=False):
    warehouse = kind(seed, bundles=bundles)
    with closing(warehouse.shop):
        warehouse.run(STEPS)
        return warehouse.violations(), warehouse.log


@pytest.mark.parametrize("seed", [*range(5), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(5, 60))])
def test_the_records_follow_the_goods(seed):
    found, log = violations(seed)
    assert not found, "\n".join([*found, *log])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "bug", "expected"),
    [
        (scheduling, "owed_surplus", lambda _view: {}, "twice"),
        (departures, "_unplanned_units", lambda *_: (), "twice"),
        (departures, "_deduct_unplanned", lambda *_: (), "stock"),
        (stock_losses, "parcel_missed_by_count", lambda *_: None, "stock"),
        (Order, "is_incomplete", lambda _order: False, "incomplete"),
        (
            tracking,
            "_since_purchase",
            lambda shipment: shipment.tracker or objects.Tracker(status="unknown"),
            "outcome",
        ),
    ],
)
def test_the_model_finds_a_seeded_bug(monkeypatch, owner, name, bug, expected):
    monkeypatch.setattr(owner, name, bug)
    assert any(text.startswith(expected) for seed in range(200) for text in violations(seed)[0])


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 30))])
@pytest.mark.parametrize("bundles", [False, True])
def test_the_records_follow_the_goods_of_edited_orders(seed, bundles):
    found, log = violations(seed, EditingWarehouse, bundles=bundles)
    assert not found, "\n".join([*found, *log])


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 30))])
def test_the_records_follow_the_goods_of_bundles(seed):
    found, log = violations(seed, bundles=True)
    assert not found, "\n".join([*found, *log])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "bug", "expected"),
    [
        (allocation, "request_check", lambda *_: (), "missing"),
        (allocation, "_outdate_label", lambda *_: (), "K41"),
        (edits, "end_plans", lambda *_: (), "twice"),
    ],
)
def test_the_model_finds_a_seeded_bug_in_edits(monkeypatch, owner, name, bug, expected):
    monkeypatch.setattr(owner, name, bug)
    assert any(text.startswith(expected) for seed in range(200) for text in violations(seed, EditingWarehouse)[0])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "bug"),
    [
        (stock_losses, "rest_of_bundles", lambda *_: ()),
        (warehouse_selection, "_allocate_with_bundles", lambda *given: warehouse_selection._allocate_from(*given[:3])),
    ],
)
def test_the_model_finds_a_partial_bundle(monkeypatch, owner, name, bug):
    monkeypatch.setattr(owner, name, bug)
    monkeypatch.setattr(mark_shipped, "require_whole", lambda *_: None)  # it would refuse the report of such a parcel
    assert any(text.startswith("partial") for seed in range(200) for text in violations(seed, bundles=True)[0])


@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 25))])
@pytest.mark.parametrize("kind", [SuppliedWarehouse, CountingWarehouse])
def test_the_units_on_hand_in_transit_and_shipped_add_up(seed, kind):
    found, log = violations(seed, kind)
    assert not found, "\n".join([*found, *log])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "bug", "expected"),
    [
        (CountHistory, "_packed_units", lambda *_: 0, "stock"),
        (stock_count, "movements", lambda _event: {}, "stock"),
        (CancelIncomingStock, "_plan", lambda *_: StockPlan(), "incoming"),
    ],
)
def test_the_model_finds_a_seeded_bug_in_counts_and_transfers(monkeypatch, owner, name, bug, expected):
    monkeypatch.setattr(owner, name, bug)
    assert any(text.startswith(expected) for seed in range(200) for text in violations(seed, CountingWarehouse)[0])
