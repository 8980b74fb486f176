"""Table and JSON output of `orderwright leases list`."""

import json
from collections.abc import Iterator
from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.postgres.leases import PostgresLeases

LEASE_DURATION = timedelta(seconds=30)


@pytest.fixture
def table(database: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[PostgresLeases]:
    monkeypatch.setenv("DATABASE_URL", database)
    yield (table := PostgresLeases(database))
    for beacon in list(table._liveness_locks.values()):
        table.abandon(beacon.owner)


def test_list_shows_lease_owners(table: PostgresLeases) -> None:
    assert "no leases are held" in CliRunner().invoke(app, ["leases", "list"]).output
    holder = table.register("projector@here:1", LEASE_DURATION)
    grant = table.acquire("projector:stock_levels", holder, LEASE_DURATION)
    assert grant is not None
    result = CliRunner().invoke(app, ["leases", "list", "--json"])
    assert result.exit_code == 0
    [row] = json.loads(result.stdout)
    assert (row["name"], row["state"], row["holder"], row["beacon"]) == (
        "projector:stock_levels",
        "held",
        "projector@here:1",
        True,
    )
    assert row["epoch"] == grant.epoch
    assert "projector:stock_levels" in CliRunner().invoke(app, ["leases", "list"]).stdout
