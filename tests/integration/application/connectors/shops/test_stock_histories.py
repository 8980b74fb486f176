"""Run the random histories of `tests/kit/shop/stock_history.py` against each platform.

`ORDERWRIGHT_TEST_SHOP_HISTORIES=500` tries more seeds in memory.
"""

import os
from random import Random

import pytest

from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import StockHistory

LAST_SEED = int(os.environ.get("ORDERWRIGHT_TEST_SHOP_HISTORIES", "0"))
SEEDS = range(1, LAST_SEED + 1) or [1, 2, *(pytest.param(seed, marks=pytest.mark.night) for seed in range(3, 21))]


@pytest.mark.parametrize("seed", SEEDS)
def test_every_sku_equals_the_shelf(connect_in_memory, seed):
    run(connect_in_memory, seed)


@pytest.mark.night
def test_the_stock_is_right_on_postgresql(connect):
    run(connect, 1)


BUGS = {
    "after_order": lambda row, *_: row,
    "without_finished_write": lambda row, *_: row,
}


@pytest.mark.night
@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("target", BUGS)
def test_the_histories_catch_a_seeded_bug(connect_in_memory, monkeypatch, target):
    monkeypatch.setattr(f"orderwright.application.connectors.shops.stock_figures.{target}", BUGS[target])
    with pytest.raises(AssertionError):  # noqa: PT012 - the first history that fails ends the search
        for seed in range(1, 80):
            run(connect_in_memory, seed)


def run(connect, seed):
    history = StockHistory(connect(settings=STAFF, publish_stock=True, follow_stock=True), Random(seed))
    try:
        history.run(steps=50)
    finally:
        print(*history.trace, sep="\n")  # noqa: T201 - shown on failure
