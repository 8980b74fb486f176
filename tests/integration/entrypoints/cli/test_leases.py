"""Table and JSON output of `orderwright leases list`."""

import json
from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import claim_due, enqueue, run_key
from tests.kit.waiting import await_that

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


def test_list_shows_workers_until_they_are_dead_and_own_no_jobs(database: str) -> None:
    def listed() -> dict[str, tuple[str, int]]:
        result = CliRunner().invoke(app, ["leases", "list", "--json"], env={"DATABASE_URL": database})
        return {row["holder"]: (row["state"], row["jobs"]) for row in json.loads(result.stdout)}

    with closing(PostgresStore(database)) as store:
        busy = store.register("busy", LEASE_DURATION)
        idle = store.register("idle", LEASE_DURATION)
        enqueue(store, run_key())
        claim_due(store, 100, list(Step), busy)
        assert listed() == {"busy": ("held", 1), "idle": ("held", 0)}

        store.abandon(busy)
        store.abandon(idle)
        await_that(lambda: listed() == {"busy": ("free", 1)})

        store.requeue_orphans()
        assert listed() == {}
