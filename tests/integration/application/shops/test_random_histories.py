"""Run the random histories of `tests/kit/shop/shop_history.py` against each platform.

`ORDERWRIGHT_TEST_SHOP_HISTORIES=500` tries more seeds in memory.
"""

import os
from random import Random

import pytest

from tests.kit.shop.connected import STAFF
from tests.kit.shop.shop_history import SAFETY_STOCK, History

LAST_SEED = int(os.environ.get("ORDERWRIGHT_TEST_SHOP_HISTORIES", "0"))
SEEDS = range(1, LAST_SEED + 1) or [1, 2, 3, *(pytest.param(seed, marks=pytest.mark.night) for seed in range(4, 21))]


@pytest.mark.parametrize("seed", SEEDS)
def test_both_sides_agree_or_a_person_is_told(connect_in_memory, platform, seed):
    run(connect_in_memory, platform, seed)


@pytest.mark.parametrize("seed", [1, pytest.param(3, marks=pytest.mark.night)])
def test_both_sides_agree_on_postgresql(connect, platform, seed):
    run(connect, platform, seed)


def run(connect, platform, seed):
    """Staff ship the parcels in three of four histories, and a warehouse service in the others."""
    shop = connect(
        settings={} if seed % 4 == 3 else STAFF,
        publish_stock=True,
        safety_stock=SAFETY_STOCK,
        include_unpaid=platform == "woocommerce",
    )
    history = History(shop, Random(seed))
    try:
        history.run(steps=50)
    finally:
        print(*history.trace, sep="\n")  # noqa: T201 - shown on failure


BUGS = {
    "infrastructure.shops.woocommerce.snapshots._itemized": (lambda *_: 10**6, "ships after its money was returned"),
    "infrastructure.shops.woocommerce.snapshots._is_collected": (lambda _: True, "owes money that the shop does not"),
    "application.shops.returns.follow_restocks": (lambda *_, **__: None, "was undone"),
    "application.shops.restored_orders.pass_on_payment": (
        lambda *_: None,
        "owes money|does not settle|ships after its money was returned",  # staff repay the wrong debt
    ),
}


@pytest.mark.night
@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("target", BUGS)
def test_the_histories_catch_a_seeded_bug(connect_in_memory, platform, monkeypatch, target):
    bug, message = BUGS[target]
    monkeypatch.setattr(f"orderwright.{target}", bug)
    with pytest.raises(AssertionError, match=message):  # noqa: PT012 - the first history that fails ends the search
        for seed in range(1, 80):
            run(connect_in_memory, platform, seed)
