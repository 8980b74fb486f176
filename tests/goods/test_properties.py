"""Random days in a warehouse, and seeded bugs that the model must find."""

from contextlib import closing

import pytest

from orderwright.domain.order import Order
from orderwright.domain.process import scheduling
from orderwright.domain.process.steps import departures, stock_losses
from orderwright.infrastructure.gateways.easypost import objects, tracking
from tests.goods.warehouse import PhysicalWarehouse

STEPS = 40


def violations(seed):
    warehouse = PhysicalWarehouse(seed)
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
