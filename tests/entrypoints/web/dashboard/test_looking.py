"""Pages that are only looked at."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest

from orderwright.application.breakers.model import State
from orderwright.application.projections.order_stages import FULFILLMENTS, PAYMENTS, STAGES
from orderwright.domain.order.events import HoldReason
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard import labels
from orderwright.entrypoints.web.dashboard.charts import by_minute, chart
from tests.entrypoints.web.dashboard.browser import Browser
from tests.infrastructure.postgres.projections.read_side import catch_up
from tests.support.shop import PostgresShop


def test_the_pipeline_counts_orders_and_names_every_service(shop: PostgresShop, database: str, here: Browser) -> None:
    shop.place("o1", "o2")
    catch_up(database)
    page = " ".join(here.page("/pipeline").text.split())
    assert "placed 2 waits for the risk check" in page
    for service in set(DEPENDENCY.values()):
        assert service in page


def test_the_pipeline_tells_what_there_is_to_do_at_each_step(shop: PostgresShop, here: Browser) -> None:
    shop.place("o1", "o2")
    shop.store.sql("UPDATE step_runs SET due_at = due_at - interval '1 h'")
    page = " ".join(here.page("/pipeline").text.split())
    assert "The oldest work that is due has waited for 1 h" in page
    assert "Assess the fraud risk 2 1 h 0 0" in page


def test_whoever_looks_hears_how_old_it_is_while_no_projector_runs(
    shop: PostgresShop, database: str, here: Browser, make_pages: Callable[..., Any]
) -> None:
    shop.place("o1")
    catch_up(database)
    pages = ("/pipeline", "/orders")
    assert not any("What you see is" in here.page(page).text for page in pages)
    shop.place("o2")
    shop.store.sql("ALTER TABLE events DISABLE TRIGGER ALL")
    shop.store.sql("UPDATE events SET recorded_at = recorded_at - interval '5 min'")
    later = make_pages()
    someone = Browser(later).come_in(later)
    assert all("What you see is 5 min" in someone.page(page).text for page in pages)


def test_the_pipeline_draws_the_last_hour_and_says_it_in_words(
    shop: PostgresShop, database: str, here: Browser
) -> None:
    assert 'd=""' in here.get("/pipeline").text
    shop.place("o1", "o2")
    catch_up(database)
    shop.store.sql("UPDATE order_rates_v1 SET minute = minute - interval '10 min'")
    page = here.get("/pipeline").text
    assert "Orders accepted by minute: 2 in 60 minutes, at most 2 in one" in page
    assert page.count("v-20h") == 1
    assert "Orders closed by minute: 0 in 60 minutes" in page


def test_bars_have_the_height_of_their_count_and_few_are_still_to_be_seen() -> None:
    now = datetime(2026, 1, 1, 12, 30, 59, tzinfo=UTC)
    counts = by_minute({now.replace(second=0): 100, now.replace(minute=28, second=0): 1}, now, 3)
    assert counts == [1, 0, 100]
    drawn = chart("Orders", counts, 200)
    assert (drawn.total, drawn.most) == (101, 100)
    assert drawn.bars == "M0.1 20v-1h.8V20zM2.1 20v-10h.8V20z"


def test_stock_is_found_by_article_and_place_page_by_page(
    shop: PostgresShop, database: str, here: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orderwright.entrypoints.web.dashboard.stock.SHOWN", 1)
    shop.receive("cup", 7)
    shop.receive("tea%2Fgreen", 9)
    catch_up(database)
    assert "7" in here.page("/stock?sku=cup&warehouse=north").text
    first = here.get("/stock").text
    assert "tea/green" not in first
    assert "tea/green" in here.page("/stock?after_warehouse=north&after=cup").text
    assert "No such stock" in here.page("/stock?sku=pot").text


def test_people_are_named_with_what_they_decided(shop: PostgresShop, database: str, here: Browser) -> None:
    shop.place("2026%2F1")
    here.send("/order/2026/1", "/hold/", reason="OTHER", note="a call")
    catch_up(database)
    page = " ".join(here.page("/people").text.split())
    assert "web Hold placed 2026/1" in page
    assert "Order placed" not in page, "that was a program"


def test_what_people_did_to_the_installation_is_told_with_its_reason(runtime: Runtime, here: Browser) -> None:
    runtime.breaking.control().force("carrier", State.OPEN, lasting=None, who="cli:ada", why="they called")
    runtime.live.changes().change(lambda values: {**values, "batch": 7}, who="cli:bob", why="a slow database")
    page = " ".join(here.page("/people").text.split())
    assert "cli:ada carrier: closed to open they called" in page
    assert "cli:bob batch: startup value -> 7 a slow database" in page


def test_settings_say_who_set_them_and_read_models_how_far_they_are(here: Browser) -> None:
    page = here.page("/settings").text
    assert "paused" in page
    assert "order summary" in page


def test_there_is_a_word_for_everything_that_the_program_knows() -> None:
    assert (tuple(labels.STAGES), labels.PAYMENTS, labels.FULFILLMENTS) == (STAGES, PAYMENTS, FULFILLMENTS)
    assert set(labels.STEPS) == set(Step)
    assert set(labels.SERVICES) == set(DEPENDENCY.values())
    assert all(labels.spaced(reason) for reason in HoldReason)


@pytest.mark.parametrize(
    ("seconds", "said"), [(None, "0 s"), (59.9, "59 s"), (61, "1 min 1 s"), (3601, "1 h"), (90_061, "1 d 1 h")]
)
def test_a_duration_has_two_units_that_follow_each_other(seconds: float | None, said: str) -> None:
    assert labels.format_duration(seconds) == said
