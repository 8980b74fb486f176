"""The whole pipeline behind pgbouncer in transaction mode, with every process going through it."""

from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest

from tests.kit.program import Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

CLOSED = "SELECT count(*) FROM order_summary_v1 WHERE stage = 'closed'"
ADVISORY_LOCKS = """SELECT count(*) FROM pg_locks l JOIN pg_stat_activity a USING (pid)
WHERE l.locktype = 'advisory' AND a.datname = current_database()"""


def pooler_check_states(program: Program) -> list[str]:
    return [
        entry["state"] for entry in program.call("doctor", "--json").json() if entry["check"] == "connection pooler"
    ]


def test_orders_go_from_submission_to_delivery_behind_a_pooler(
    tmp_path: Path, database: str, pooled: str, simulator: Simulator
) -> None:
    program = Program(tmp_path, {"DATABASE_URL": pooled, "ORDERWRIGHT_GATEWAY_URL": simulator.url})
    program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    with ExitStack() as stack:
        roles = [stack.enter_context(program.running(role)) for role in ("worker", "relay", "projector")]
        order_file(tmp_path / "o.jsonl", 5)
        assert program.call("submit", "o.jsonl").code == 0
        with psycopg.connect(database, autocommit=True) as observer:
            await_that(lambda: observer.execute(CLOSED).fetchone() == (5,))
        assert [role.stop().code for role in roles] == [0, 0, 0]
        assert all(role.has_output("behind a connection pooler") for role in roles)
    assert simulator.summary()["captured"] == {"EUR": 2500}
    with psycopg.connect(database) as observer:
        assert observer.execute(ADVISORY_LOCKS).fetchone() == (0,)
    assert pooler_check_states(program) == ["warn"]
    refused = program.call("migrate", "up")
    assert (refused.code, "direct_url" in refused.err) == (3, True)


def test_direct_url_bypasses_the_pooler_for_migrations_and_replay(
    tmp_path: Path, database: str, pooled: str, empty_database: str
) -> None:
    program = Program(tmp_path, {"DATABASE_URL": pooled, "ORDERWRIGHT_DIRECT_URL": database})
    assert pooler_check_states(program) == ["ok"]
    assert program.call("migrate", "up").code == 0
    assert program.call("replay", "--json").code == 0
    mismatch = program.call("migrate", "status", ORDERWRIGHT_DIRECT_URL=empty_database)
    assert (mismatch.code, "must point to the same database" in mismatch.err) == (3, True)
