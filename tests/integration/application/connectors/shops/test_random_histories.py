"""Run the random histories of `shop_history.py` and `return_history.py` in `tests/kit/shop` against each platform.

`ORDERWRIGHT_TEST_SHOP_HISTORIES=500` tries more seeds in memory.
"""

import os
from collections import Counter
from random import Random

import pytest

from tests.kit.shop.connected import STAFF
from tests.kit.shop.return_history import ReturnHistory
from tests.kit.shop.shop_history import SAFETY_STOCK, History

LAST_SEED = int(os.environ.get("ORDERWRIGHT_TEST_SHOP_HISTORIES", "0"))
SEEDS = range(1, LAST_SEED + 1) or [1, 2, 3, *(pytest.param(seed, marks=pytest.mark.night) for seed in range(4, 21))]


@pytest.mark.parametrize("seed", SEEDS)
def test_both_sides_agree_or_a_person_is_told(connect_in_memory, platform, seed):
    run(connect_in_memory, platform, seed)


@pytest.mark.parametrize("seed", [1, pytest.param(3, marks=pytest.mark.night)])
def test_both_sides_agree_on_postgresql(connect, platform, seed):
    run(connect, platform, seed)


@pytest.mark.parametrize("seed", SEEDS)
def test_each_refund_is_paid_once_and_each_unit_restocked_once(connect_in_memory, seed):
    run_returns(connect_in_memory, seed)


def run_returns(connect, seed):
    """The shop's restocks are trusted in half of the histories. Four of five send refunds, if the platform can."""
    shop = connect(settings=STAFF, include_unpaid=True, follow_stock=seed % 2 == 1, send_refunds=seed % 5 != 0)
    history = ReturnHistory(shop, Random(seed))
    try:
        history.run(steps=40)
    finally:
        print(*history.trace, history.done, sep="\n")  # noqa: T201 - shown on failure


def run(connect, platform, seed):
    """Staff ship the parcels in three of four histories, and a warehouse service in the others.

    Half send refunds. A third follow the shop's stock, and so record the goods of a completed order without staff.
    """
    shop = connect(
        settings={} if seed % 4 == 3 else STAFF,
        publish_stock=True,
        safety_stock=SAFETY_STOCK,
        include_unpaid=platform == "woocommerce",
        send_refunds=seed % 2 == 0,
        follow_stock=seed % 3 == 0,
    )
    history = History(shop, Random(seed), staff_ship=seed % 4 != 3)
    try:
        history.run(steps=50)
    finally:
        print(*history.trace, sep="\n")  # noqa: T201 - shown on failure


BUGS = {
    "application.connectors.shops.shipments._can_have_left": (lambda *_: True, "nobody packed it"),
    "infrastructure.shops.woocommerce.snapshots._itemized": (lambda *_: 10**6, "ships after its money was returned"),
    "infrastructure.shops.woocommerce.snapshots._is_collected": (lambda _: True, "owes money that the shop does not"),
    "application.connectors.shops.returns.follow_restocks": (lambda *_, **__: (), "was undone"),
    "application.connectors.shops.restored_orders.can_continue": (
        lambda *_: True,
        "has shipped twice|ships after its money was returned|ships goods that the shop does not want|owes money",
    ),
}


@pytest.mark.night
@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("target", BUGS)
def test_the_histories_catch_a_seeded_bug(connect_in_memory, platform, monkeypatch, target):
    bug, message = BUGS[target]
    monkeypatch.setattr(f"orderwright.{target}", bug)
    if target.endswith("._is_collected"):  # otherwise, the connector ignores the false payment of a cash order
        monkeypatch.setattr(
            "orderwright.application.connectors.shops.api.OrderSnapshot.assumes_payment", lambda *_, **__: False
        )
    with pytest.raises(AssertionError, match=message):  # noqa: PT012 - the first history that fails ends the search
        for seed in range(1, 80):
            run(connect_in_memory, platform, seed)


REFUND_BUGS = {
    "application.connectors.shops.refund_requests._status": (lambda *_: "", "refunded twice"),
    "application.connectors.shops.refund_requests._last_number": (
        lambda draft, order: len(draft.view.process.shop.refund_requests) or len(order.paid_requests),
        "was refunded twice|was repeated",  # after a restore
    ),
    "infrastructure.shops.woocommerce.snapshots.request_number": (lambda _: 0, "has not got its refund|twice"),
    "application.connectors.shops.returns._not_back": (lambda _: Counter(), "stays open|differs from the shelf"),
}


@pytest.mark.night
@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("target", REFUND_BUGS)
def test_the_histories_of_returns_catch_a_seeded_bug(connect_in_memory, monkeypatch, target):
    bug, message = REFUND_BUGS[target]
    monkeypatch.setattr(f"orderwright.{target}", bug)
    with pytest.raises(AssertionError, match=message):  # noqa: PT012 - the first history that fails ends the search
        for seed in range(1, 80):
            run_returns(connect_in_memory, seed)
