"""The export of the audit log, in the CLI and the dashboard."""

import csv
import json
from io import StringIO

import pytest
from typer.testing import CliRunner, Result

from orderwright import commands
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.infrastructure.postgres import audit_tables
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import PostgresPipeline
from tests.kit.web.browser import Browser


def run(database: str, *arguments: str, exit_code: int = 0) -> Result:
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_REPLICA_WAIT_S": "0.05"}
    result = CliRunner().invoke(app, arguments, env=environment)
    assert result.exit_code == exit_code, result.stderr
    return result


def test_the_export_merges_every_entry_across_pages(
    shop: PostgresPipeline, database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit_tables, "PAGE_SIZE", 2)
    shop.place("A", "B", "C")
    shop.handler.execute(commands.HoldOrder("A", note="Ada called"), actor="=ann")
    run(database, "breakers", "open", "payment", "--reason", "maintenance")
    shop.store.sql(
        "INSERT INTO breaker_transitions (dependency, before, after, why, who, process) "
        "SELECT 'risk', 'closed', 'open', 'automatic', '', 'worker' FROM generate_series(1, 3)"
    )
    shop.handler.execute(commands.HoldOrder("B"), actor="bo")
    run(database, "settings", "set", "batch=5", "--reason", "load")
    shop.store.sql("INSERT INTO web_openings (who, what) SELECT 'bo', 'order ' || n FROM generate_series(1, 4) n")
    shop.handler.execute(commands.HoldOrder("C"), actor="bo")
    catch_up(database)
    text = run(database, "audit", "export").stdout
    rows = list(csv.DictReader(StringIO(text)))
    assert [(row["kind"], row["subject_id"] or row["action"], row["reason"]) for row in rows] == [
        ("command", "C", ""),
        *(("access", f"order {number}", "") for number in (4, 3, 2, 1)),
        ("settings", "1", "load"),
        ("command", "B", ""),
        ("breaker", "payment", "maintenance"),
        ("command", "A", ""),
    ]
    assert (rows[-1]["who"], rows[-1]["action"]) == ("'=ann", "HoldPlaced")
    assert "Ada" not in text
    period = ("--since", rows[-1]["at"], "--until", rows[-2]["at"])
    lines = run(database, "audit", "export", *period, "--output", "jsonl").stdout.splitlines()
    assert [json.loads(line)["subject_id"] for line in lines] == ["payment", "A"]
    with Runtime(load({"database_url": database, "broker_url": "memory://"})[0]) as runtime:
        dashboard = Dashboard(runtime)
        download = Browser(dashboard).open_startup_link(dashboard).get("/audit-log.csv")
        assert download.text.removeprefix("\ufeff").splitlines() == text.splitlines()


def test_the_export_fails_rather_than_omit_commands_that_are_not_projected(
    shop: PostgresPipeline, database: str
) -> None:
    shop.place("A")
    shop.handler.execute(commands.HoldOrder("A"), actor="ann")
    result = run(database, "audit", "export", exit_code=5)
    assert not result.stdout
    assert "projector" in result.stderr


def test_a_reversed_period_is_refused(database: str) -> None:
    assert "swap them" in run(database, "audit", "export", "--since", "1d", "--until", "2d", exit_code=2).stderr
