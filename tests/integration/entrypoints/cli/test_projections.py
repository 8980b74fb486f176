"""`orderwright projections`: status and repartitioning."""

import json
from typing import Any

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.postgres.projections import partition
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import NAMES, catch_up, execute


@pytest.fixture
def dsn(database: str, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("DATABASE_URL", database)
    store_events(database, generate_history(82, 60).appended)
    return database


def call(*arguments: str) -> tuple[int, Any, str]:
    result = CliRunner().invoke(app, ["projections", *arguments])
    try:
        return result.exit_code, json.loads(result.stdout), result.stderr
    except ValueError:
        return result.exit_code, result.stdout, result.stderr


def test_single_partition_is_split_immediately(dsn: str) -> None:
    code, rows, _ = call("partition", "3", "stock_levels", "--json")
    assert (code, [(row["name"], row["partitions"], row["state"]) for row in rows]) == (
        0,
        [("stock_levels", 3, "running")],
    )
    catch_up(dsn)
    _, rows, _ = call("status", "--json")
    assert {row["name"]: (row["partitions"], row["lag_events"]) for row in rows} == {
        name: (3 if name == "stock_levels" else 1, 0) for name in NAMES
    }


def test_pending_change_is_shown_with_its_barrier(dsn: str) -> None:
    partition(dsn, 3, ["stock_levels"])
    execute(dsn, "UPDATE checkpoints SET position = 5 WHERE name = 'stock_levels/1'")
    code, _, stderr = call("partition", "2", "stock_levels", "--wait", "0.2")
    assert (code, "the same event" in stderr) == (1, True)
    _, (row,), _ = call("status", "stock_levels", "--json")
    assert (row["state"], row["partitions"], row["wanted"], row["barrier"]) == ("repartitioning", 3, 2, 5)
    catch_up(dsn)
    assert call("partition", "2", "stock_levels", "--wait", "0.2")[0] == 0


def test_blocked_change_reports_the_cause_and_how_to_cancel(dsn: str) -> None:
    partition(dsn, 3, ["stock_levels"])
    execute(dsn, "UPDATE checkpoints SET position = 5 WHERE name = 'stock_levels/1'")
    execute(
        dsn,
        "UPDATE checkpoints SET state = 'stopped', stopped_at = 6, reason = 'unknown event'"
        " WHERE name = 'stock_levels/0'",
    )
    _, _, stderr = call("partition", "2", "stock_levels")
    assert "partition 0: unknown event" in stderr
    assert "orderwright projections partition 3 stock_levels" in stderr
    call("partition", "3", "stock_levels")
    _, (row,), _ = call("status", "stock_levels", "--json")
    assert row["wanted"] is None


def test_invalid_partition_count_or_projection_is_rejected(dsn: str) -> None:
    assert call("partition", "65")[0] == 2
    assert call("partition", "0")[0] == 2
    assert call("partition", "2", "nothing")[0] == 3
