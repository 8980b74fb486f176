"""Deriving the work list while others append."""

import pytest

from orderwright.application.engine import job_queue_repair
from orderwright.application.engine.job_queue_repair import Derived
from orderwright.domain.errors import StoreUnavailable
from tests.support.shop import PostgresShop


def test_appends_that_are_under_way_hide_no_order_when_the_list_is_derived(
    shop: PostgresShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.place("o1", "o2")
    shop.store.sql("DELETE FROM step_runs")
    not_yet, mark = [0, 0], shop.store.low_water_mark
    monkeypatch.setattr(shop.store, "low_water_mark", lambda: not_yet.pop() if not_yet else mark())
    assert job_queue_repair.derive(shop.store, shop.policy) == Derived(orders=2, wanted=2, missing=2)


def test_deriving_the_list_says_so_when_an_append_never_ends(
    shop: PostgresShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.place("o1")
    monkeypatch.setattr(shop.store, "low_water_mark", lambda: 0)
    monkeypatch.setattr(job_queue_repair, "PATIENCE_S", 0.1)
    with pytest.raises(StoreUnavailable):
        job_queue_repair.derive(shop.store, shop.policy)
