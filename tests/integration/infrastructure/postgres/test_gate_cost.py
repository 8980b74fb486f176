"""The check for a restored database costs one round trip per new connection, and none when a connection is used."""

from contextlib import closing, nullcontext

import pytest

from orderwright.application.back_office.recovery import gate
from orderwright.infrastructure.postgres.database import Database
from tests.kit.postgres.backups import execute


def round_trips(hosted, *, is_checked):
    """Return the round trips of the first query on a new pool, and those of five more queries."""
    with nullcontext() if is_checked else gate.operator_access(), closing(Database(hosted.dsn, size=1)) as pool:
        start = hosted.proxy.round_trips
        pool.rows("SELECT 1", prepare=False)
        connected = hosted.proxy.round_trips
        for _ in range(5):
            pool.rows("SELECT 1", prepare=False)
        return connected - start, hosted.proxy.round_trips - connected


@pytest.mark.parametrize("has_gate", [True, False])
def test_only_a_new_connection_pays_for_the_check(hosted_database, has_gate):
    if not has_gate:
        execute(hosted_database.direct_dsn, "DROP FUNCTION awaited_confirmation")
    # The proxy may still count the last message of a connection that has just closed, so take the least of three.
    unchecked, _ = min(round_trips(hosted_database, is_checked=False) for _ in range(3))
    assert min(round_trips(hosted_database, is_checked=True) for _ in range(3)) == (unchecked + 1, 5)
