"""Random histories of the physical model, and seeded bugs that it must find. `python -m tests.goods` runs more."""

from collections import Counter
from contextlib import closing

import pytest

from orderwright.application.commands.stock_command import StockPlan
from orderwright.application.stock.count_stock import CountHistory
from orderwright.commands import CancelIncomingStock, DismissItem
from orderwright.domain import stock_count
from orderwright.domain.backorder_queue import BackorderQueue
from orderwright.domain.order import Order, editing
from orderwright.domain.process import mark_shipped, scheduling
from orderwright.domain.process.core import warehouse_selection
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import capture_amounts, non_gateway_refunds
from orderwright.domain.process.shipping import departures, goods_checks
from orderwright.domain.process.stock import allocation, stock_losses
from orderwright.infrastructure.gateways.easypost import objects, tracking
from tests.goods.warehouse import ACTIONS, Warehouse

SLOW_SEEDS = [*range(6, 80), 1380, 1894]
"""The last two found a missed wake-up of waiting bundles, and a shortage check that ended too early."""


def play(seed):
    model = Warehouse(seed)
    with closing(model.shop):
        return model, model.run()


def is_found(invariant):
    return any(text.startswith(invariant) for seed in range(300) for text in play(seed)[1])


@pytest.mark.parametrize("seed", [*range(6), *(pytest.param(seed, marks=pytest.mark.slow) for seed in SLOW_SEEDS)])
def test_the_records_follow_the_goods_and_the_money(seed):
    model, violations = play(seed)
    assert not violations, "\n".join([*model.log, *violations])


@pytest.mark.slow
def test_every_action_takes_effect():
    without_effect = set(ACTIONS)
    for seed in range(80):
        without_effect -= (+play(seed)[0].effects).keys()
        if not without_effect:
            break
    assert without_effect == set()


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
            "missing",
        ),
        (allocation, "request_check", lambda *_: (), "missing"),
        (allocation, "_outdate_label", lambda *_: (), "K41"),
        (allocation, "end_plans", lambda *_: (), "twice"),
        (CountHistory, "_packed_units", lambda *_: 0, "stock"),
        (stock_count, "movements", lambda _event: Counter(), "stock"),
        (CancelIncomingStock, "_plan", lambda *_: StockPlan(), "incoming"),
        (BackorderQueue, "gainers", lambda *_: [], "liveness"),
        (allocation, "_place", lambda *_: None, "overtaken"),
        (edits, "payment_must_wait", lambda _view: False, "early"),
        (edits, "_spare", lambda _view: 0, "amount: edit"),
        (capture_amounts, "_fee_bearing_lines", lambda placed: placed.lines, "overcharged"),
        (non_gateway_refunds, "unused", lambda *_: 0, "amount: the customer"),
        (editing, "origins", lambda placed: {number: number for number in placed.lines_by_number()}, "edit"),
        (goods_checks, "_claims", lambda *_: [], "missing"),
        (DismissItem, "decide", lambda *_: (), "advice"),
    ],
)
def test_the_model_finds_a_seeded_bug(monkeypatch, owner, name, bug, expected):
    monkeypatch.setattr(owner, name, bug)
    assert is_found(expected)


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
    assert is_found("partial")
