"""Read-only dashboard pages: pipeline, stock, users and settings."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest

from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.projections.order_stages import STAGES
from orderwright.application.pipeline.queries.display_formatting import SERVICES, format_duration
from orderwright.domain.order.events import HoldReason
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import BUILT_IN_DEPENDENCIES
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import display_text
from orderwright.entrypoints.web.dashboard.pipeline_overview import by_minute, chart
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import PostgresPipeline
from tests.kit.web.browser import Browser


def test_pipeline_shows_order_counts_and_all_services(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    shop.place("o1", "o2")
    catch_up(database)
    page = " ".join(admin.page("/pipeline").text.split())
    assert "placed 2 awaiting risk check" in page
    for service in set(BUILT_IN_DEPENDENCIES):
        assert service in page


def test_pipeline_shows_queued_jobs_by_step(shop: PostgresPipeline, admin: Browser) -> None:
    shop.place("o1", "o2")
    shop.store.sql("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    page = " ".join(admin.page("/pipeline").text.split())
    assert "The oldest due job has waited for 1 h" in page
    assert "no job is running. Next step: start a worker" in page
    assert "Check the order 2 1 h 0 0" in page


def test_pages_warn_about_stale_read_models(
    shop: PostgresPipeline, database: str, admin: Browser, make_dashboard: Callable[..., Any]
) -> None:
    shop.place("o1")
    catch_up(database)
    paths = ("/pipeline", "/orders")
    assert not any("This data is" in admin.page(page).text for page in paths)
    shop.place("o2")
    shop.store.sql("ALTER TABLE events DISABLE TRIGGER ALL")
    shop.store.sql("UPDATE events SET recorded_at = recorded_at - interval '5 min'")
    uncached = make_dashboard()
    browser = Browser(uncached).open_startup_link(uncached)
    assert all("This data is 5 min" in browser.page(page).text for page in paths)


def test_pipeline_charts_have_text_alternatives(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    assert 'd=""' in admin.get("/pipeline").text
    shop.place("o1", "o2")
    catch_up(database)
    shop.store.sql("UPDATE order_rates_v1 SET minute = minute - interval '10 min'")
    page = admin.get("/pipeline").text
    assert "Orders accepted by minute: 2 in 60 minutes, peak 2 per minute" in page
    assert page.count("v-20h") == 1
    assert "Orders closed or cancelled by minute: 0 in 60 minutes" in page


def test_bars_are_proportional_with_a_minimum_height() -> None:
    now = datetime(2026, 1, 1, 12, 30, 59, tzinfo=UTC)
    counts = by_minute({now.replace(second=0): 100, now.replace(minute=28, second=0): 1}, now, 3)
    assert counts == [1, 0, 100]
    drawn = chart("Orders", counts, 200)
    assert (drawn.total, drawn.peak) == (101, 100)
    assert drawn.bars == "M0.1 20v-1h.8V20zM2.1 20v-10h.8V20z"


def test_stock_is_filtered_and_paginated(
    shop: PostgresPipeline, database: str, admin: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.stock.PAGE_SIZE", 1)
    shop.receive("cup", 7)
    shop.receive("tea%2Fgreen", 9)
    catch_up(database)
    assert "7" in admin.page("/stock?sku=cup&warehouse=north").text
    first = admin.get("/stock").text
    assert "tea/green" not in first
    assert "tea/green" in admin.page("/stock?after_warehouse=north&after=cup").text
    assert "No matching stock" in admin.page("/stock?sku=pot").text


def test_audit_log_lists_operator_actions(shop: PostgresPipeline, database: str, admin: Browser) -> None:
    shop.place("2026%2F1")
    admin.submit("/order/2026/1", "/hold/", reason="OTHER", note="a call")
    catch_up(database)
    page = " ".join(admin.page("/users").text.split())
    assert "web Hold placed 2026/1" in page
    assert "Order placed" not in page, "automated actions are not listed"


def test_audit_log_lists_breaker_and_setting_changes(runtime: Runtime, admin: Browser) -> None:
    runtime.breakers.control().force("carrier", State.OPEN, duration=None, who="cli:ada", why="they called")
    runtime.live_settings.editor().change(lambda values: {**values, "batch": 7}, who="cli:bob", why="a slow database")
    page = " ".join(admin.page("/users").text.split())
    assert "cli:ada carrier: closed to open they called" in page
    assert "cli:bob batch: startup value -> 7 a slow database" in page


def test_settings_page_lists_settings_and_read_models(admin: Browser) -> None:
    page = admin.page("/settings").text
    assert "paused" in page
    assert "order summary" in page


def test_every_stage_step_and_service_has_a_label() -> None:
    assert tuple(display_text.STAGES) == STAGES
    assert set(display_text.STEPS) == set(Step)
    assert set(SERVICES) == set(BUILT_IN_DEPENDENCIES)
    assert all(display_text.spaced(reason) for reason in HoldReason)


@pytest.mark.parametrize(
    ("seconds", "expected"), [(None, "0 s"), (59.9, "59 s"), (61, "1 min 1 s"), (3601, "1 h"), (90_061, "1 d 1 h")]
)
def test_duration_shows_at_most_two_adjacent_units(seconds: float | None, expected: str) -> None:
    assert format_duration(seconds) == expected
