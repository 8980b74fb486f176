"""An outdated read model stays in use until its replay, and a reset one keeps the processes from starting."""

import pytest
from typer.testing import CliRunner

from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_scanner
from orderwright.entrypoints.bootstrap.projections import Projections
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.projections import READ_MODELS
from orderwright.infrastructure.postgres.read_model_versions import VERSIONS, outdated
from tests.kit.event_histories import store_events
from tests.kit.orders import an_order
from tests.kit.postgres.projections import catch_up, damaged_events, execute
from tests.kit.program import Program

FAIL_REPLAY = "ALTER TABLE order_summary_v1 ADD CHECK (current_setting('missing') = '') NOT VALID"
RESET = "TRUNCATE order_summary_v1; UPDATE projection_versions SET version = 0 WHERE name = 'order_summary'"
COUNTRIES = "SELECT order_id, country FROM order_summary_v1 ORDER BY 1"


def raise_version(monkeypatch):
    monkeypatch.setitem(VERSIONS, "order_summary", VERSIONS["order_summary"] + 1)
    monkeypatch.setattr(type(READ_MODELS["order_summary"]), "version", VERSIONS["order_summary"])


def place(database, order_id):
    store_events(database, [(f"order-{order_id}", an_order(order_id=order_id, country="GB"))])
    catch_up(database)


@pytest.fixture
def projections(database):
    place(database, "o1")
    return Projections(database, direct=database)


def test_the_old_rows_get_new_events_until_the_replay_replaces_them(projections, database, monkeypatch):
    execute(database, "UPDATE order_summary_v1 SET country = 'DE'")
    raise_version(monkeypatch)
    place(database, "o2")
    assert execute(database, COUNTRIES) == [("o1", "DE"), ("o2", "GB")]
    assert projections.new_or_changed(None) == ["order_summary"]

    projections.replay_outdated()

    assert execute(database, COUNTRIES) == [("o1", "GB"), ("o2", "GB")]
    assert projections.changed() == {}
    with pytest.raises(CommandRefused, match="no previous tables"):
        projections.rollback("order_summary")


def test_a_damaged_order_follows_the_replay_after_its_repair(projections, database, monkeypatch):
    place(database, "o2")
    raise_version(monkeypatch)
    with damaged_events(database, "data = '{}'", "stream = 'order-o1'"):
        [outcome] = projections.replay_outdated()
    assert (list(outcome.damaged_orders), projections.outdated()) == (["o1"], [])
    catch_up(database)
    assert execute(database, COUNTRIES) == [("o1", "GB"), ("o2", "GB")]


def test_an_outdated_read_model_raises_an_alert_until_its_replay(projections, database, monkeypatch, tmp_path):
    raise_version(monkeypatch)
    settings, _ = load({"database_url": database, "data_dir": tmp_path}, environment={})
    with Runtime(settings) as runtime:
        scanner = health_scanner(runtime)
        assert "outdated" in scanner.scan().alerts["projection order_summary"].why
        projections.replay_outdated()
        assert "outdated" not in str(scanner.scan().alerts)


@pytest.mark.usefixtures("projections")
def test_a_new_custom_projection_gets_its_tables_although_the_replay_fails(database, monkeypatch):
    raise_version(monkeypatch)
    execute(database, FAIL_REPLAY)
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_PROJECTIONS": "examples.daily_revenue:DailyRevenue"}
    result = CliRunner().invoke(app, ["migrate", "up"], env=environment)
    assert (result.exit_code, "order_summary is outdated" in result.output) == (1, True), result.output
    assert "created the tables of daily_revenue" in result.output


def test_a_new_installation_is_not_outdated(empty_database, monkeypatch):
    raise_version(monkeypatch)
    migrate.up(empty_database)
    assert outdated(empty_database) == []


@pytest.mark.usefixtures("projections")
def test_nothing_starts_while_the_replay_of_a_reset_read_model_fails(database, tmp_path):
    execute(database, f"{RESET}; {FAIL_REPLAY}")
    program = Program(tmp_path, {"DATABASE_URL": database})
    result = program.call("migrate", "up", "--no-refill")
    assert (result.code, "order_summary is outdated" in result.err) == (1, True)
    assert program.call("migrate", "check").code == 1
    settings, _ = load({"database_url": database, "data_dir": tmp_path}, environment={})
    with Runtime(settings) as runtime, pytest.raises(Misconfigured, match="the replay of order_summary"):
        runtime.storage.read_models()
