"""No reader relies on a read model between its reset and the end of its refill."""

from contextlib import closing

import pytest

from orderwright.application.pipeline.ports.projector import RefillPending
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_scanner
from orderwright.entrypoints.bootstrap.web import pipeline_collector
from orderwright.infrastructure.postgres.customer_orders import CustomerOrders
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.infrastructure.postgres.shops import PostgresShops
from orderwright.infrastructure.postgres.unencrypted_events import UnencryptedEvents
from orderwright.workers.alerts.email_rendering import render_daily_summary
from tests.kit.domain.example_order import make_shop, place
from tests.kit.event_histories import store_events
from tests.kit.orders import an_order
from tests.kit.postgres.backups import execute
from tests.kit.postgres.projections import catch_up
from tests.kit.program import Program

RESET = """
UPDATE checkpoints SET position = 0, refill_to = (SELECT max(position) FROM events)
WHERE model IN ('order_summary', 'attention')"""


@pytest.fixture
def runtime(database, simulator, tmp_path):
    shop = make_shop()
    place(shop)
    shop.run_until_idle()
    store_events(database, shop.appended)
    catch_up(database)
    execute(database, f"TRUNCATE order_summary_v1, pipeline_counts_v1; {RESET}")
    settings = {"database_url": database, "data_dir": tmp_path, "gateway_url": simulator.url}
    with Runtime(load(settings, environment={})[0]) as opened:
        yield opened


def test_a_scan_is_incomplete_until_the_refill_ends(runtime):
    scanner = health_scanner(runtime, lambda: 0.0)
    during = scanner.scan()
    assert not during.complete
    assert "migrate up" in during.alerts["refill"].fix
    runtime.storage.projections().refill()
    assert scanner.scan().complete


@pytest.mark.parametrize("refilled", ["", "attention"])
def test_the_daily_summary_has_no_figures_until_the_refill_ends(runtime, database, refilled):
    execute(database, f"UPDATE checkpoints SET position = refill_to WHERE model = '{refilled}'")
    scanner = health_scanner(runtime, lambda: 0.0)
    for _ in range(2):  # the second scan can reuse the findings of the first
        summary, needs_attention = render_daily_summary(runtime.alerts, scanner.scan())
        assert (needs_attention, "being refilled" in summary, "* orders:" in summary) == (True, True, False)
    runtime.storage.projections().refill()
    assert "* orders:" in render_daily_summary(runtime.alerts, scanner.scan())[0]


def test_the_metrics_omit_only_the_unknown_counts(runtime):
    metrics = {metric.name: metric for metric in pipeline_collector(runtime).collect()}
    assert metrics["orderwright_database_up"].samples[0].value == 1
    assert not metrics.keys() & {"orderwright_orders", "orderwright_attention_items"}


def test_erasure_finds_the_orders_in_the_events(runtime, database):
    placed = "SELECT data ->> 'order_id', data ->> 'customer' FROM events WHERE type = 'OrderPlaced'"
    [(order_id, customer)] = execute(database, placed)
    assert CustomerOrders(runtime.storage.store()).of([customer]) == [order_id]


@pytest.mark.usefixtures("runtime")
def test_old_events_cannot_be_encrypted(database):
    with pytest.raises(RefillPending), UnencryptedEvents(database):
        pass


def test_a_refill_completes_in_one_pass(runtime):
    with pytest.raises(RefillPending):
        runtime.queries.orders.counts()
    projections, head, progress = runtime.storage.projections(), runtime.storage.store().head(), []

    assert projections.refill(on_progress=lambda *figures: progress.append(figures)) == []

    assert progress == [(head, head)]
    assert sum(runtime.queries.orders.counts().values()) == 1
    assert projections.verify() == []


def test_a_report_sees_the_same_rows_until_the_refill_replaces_them(runtime, database):
    projections = runtime.storage.projections()
    projections.refill()
    report = "SELECT order_id, stage FROM order_summary_v1"
    rows = execute(database, report)
    execute(database, RESET)
    with closing(PostgresProjector(database, page=2)) as projector:
        projector.advance()
    assert execute(database, report) == rows != []
    assert projections.incomplete() == ["attention", "order_summary"]
    projections.refill()
    assert execute(database, report) == rows


def test_migrate_up_fails_if_a_read_model_stays_incomplete(runtime, database, tmp_path):
    execute(database, "ALTER TABLE order_summary_v1 ADD CHECK (current_setting('missing') = '')")
    result = Program(tmp_path, {"DATABASE_URL": database}).call("migrate", "up")
    assert result.code == 1
    assert "order_summary is incomplete" in result.err
    assert runtime.storage.projections().incomplete() == ["order_summary"]


def test_the_shop_connector_does_not_read_closed_orders_during_a_refill(runtime, database):
    store_events(database, [("order-o2", an_order(order_id="o2"))])
    assert PostgresShops(runtime.storage.store().pool).unshipped_orders() == ["o2"]
