"""Test rebuilding the job queue during concurrent appends."""

import pytest

from orderwright.application.pipeline.engine import job_queue_repair
from orderwright.application.pipeline.engine.job_queue_repair import RebuildResult
from orderwright.domain.errors import StoreUnavailable
from tests.kit.shop.pipeline import PostgresPipeline


def test_rebuild_waits_for_appends_in_progress(shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.place("o1", "o2")
    shop.store.sql("DELETE FROM step_runs")
    lagging_marks, mark = [0, 0], shop.store.low_water_mark
    monkeypatch.setattr(shop.store, "low_water_mark", lambda: lagging_marks.pop() if lagging_marks else mark())
    assert job_queue_repair.rebuild_job_queue(shop.store, shop.policy) == RebuildResult(orders=2, wanted=2, missing=2)


def test_rebuild_times_out_when_an_append_never_finishes(
    shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.place("o1")
    monkeypatch.setattr(shop.store, "low_water_mark", lambda: 0)
    monkeypatch.setattr("orderwright.application.pipeline.feed.reader.MARK_TIMEOUT_S", 0.1)
    with pytest.raises(StoreUnavailable):
        job_queue_repair.rebuild_job_queue(shop.store, shop.policy)
