"""What `doctor` reports about replication slots that hold back vacuum or retain WAL."""

import re

import psycopg
import pytest

from orderwright.application.back_office.doctor import postgres_safety
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres.health_queries import HealthQueries

USE_TRANSACTION_IDS = "DO $$ BEGIN FOR i IN 0..100000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$"
WRITE_WAL = "SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal() FROM generate_series(1, 4)"


@pytest.fixture(scope="module")
def dsn(tmp_path_factory):
    settings = {"wal_level": "logical", "max_wal_size": "32MB", "min_wal_size": "32MB"}
    with EmbeddedPostgres(tmp_path_factory.mktemp("slots") / "postgres", durable=False, settings=settings) as server:
        yield server.dsn


def slot_findings(dsn):
    findings = postgres_safety.examine(HealthQueries(dsn), embedded=True)
    return [finding for finding in findings if finding.check.startswith("replication slot")]


@pytest.mark.parametrize(
    ("create", "work", "state_near_wraparound"),
    [
        ("pg_create_logical_replication_slot('retired', 'pgoutput')", USE_TRANSACTION_IDS, "fail"),
        ("pg_create_physical_replication_slot('retired', true)", WRITE_WAL, "warn"),
    ],
    ids=["vacuum", "wal"],
)
def test_an_abandoned_slot_is_named_and_the_advice_removes_it(dsn, monkeypatch, create, work, state_near_wraparound):
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("CHECKPOINT")
        connection.execute(f"SELECT {create}")
        assert [finding.state for finding in slot_findings(dsn)] == ["ok"]  # its standby may only be restarting

        connection.execute(work)
        [warning] = slot_findings(dsn)
        assert (warning.check, warning.state) == ("replication slot retired", "warn")
        monkeypatch.setattr(postgres_safety, "CRITICAL_SLOT_AGE", 100_000)
        assert [finding.state for finding in slot_findings(dsn)] == [state_near_wraparound]

        connection.execute(re.search("`(SELECT .*?)`", warning.fix)[1])
        assert slot_findings(dsn) == []
