"""Migrate while the first release is running: its processes exit, and no work is lost or duplicated."""

import json
from contextlib import ExitStack
from pathlib import Path

import kombu
import psycopg
import pytest

from tests.kit.checker.api import check_invariants, collect_evidence
from tests.kit.checker.expect import Expect
from tests.kit.program import Program, order_file, order_line
from tests.kit.servers.simulator import Simulator, await_that
from tests.system.upgrade.releases import FIRST_RELEASE, checkout_release

pytestmark = pytest.mark.night

ORDERS = 400
EXITING_ROLES = ("worker", "worker", "relay", "projector", "intake")


def publish(dsn: str, number: int) -> None:
    with kombu.Connection("pgmq://", transport_options={"conn_string": dsn, "init_extension": False}) as connection:
        connection.Producer().publish(json.loads(order_line(number)), routing_key="ow_orders")


def count(dsn: str, query: str) -> int:
    with psycopg.connect(dsn) as connection:
        row = connection.execute(query.encode()).fetchone()
    return int(row[0]) if row else 0


def count_events(dsn: str, event: str) -> int:
    return count(dsn, f"SELECT count(*) FROM events WHERE type = '{event}'")


@pytest.fixture
def environment(empty_database: str, simulator: Simulator) -> dict[str, str]:
    return {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}


@pytest.fixture
def old(environment: dict[str, str], tmp_path: Path) -> Program:
    """Set up the first release with its own database and unprocessed orders."""
    old = checkout_release(FIRST_RELEASE, tmp_path / "former", environment)
    assert old.call("migrate", "up").code == 0
    assert old.call("broker", "setup").code == 0
    assert old.call("stock", "receive", "MAIN", "TEA", str(ORDERS + 2), "--delivery", "D-1").code == 0
    assert old.call("submit", order_file(tmp_path / "o.jsonl", ORDERS)).code == 0
    return old


def remaining_runs(dsn: str) -> object:
    with psycopg.connect(dsn) as connection:
        return connection.execute("SELECT * FROM step_runs LIMIT 5").fetchall()


def test_old_workers_exit_and_new_workers_finish_their_orders(
    old: Program, environment: dict[str, str], simulator: Simulator, tmp_path: Path
) -> None:
    program, dsn = Program(tmp_path, environment), environment["DATABASE_URL"]
    simulator.behave(latency={"fixed_ms": 1500})  # keep many runs in flight during the migration
    with ExitStack() as stack:
        exiting = [stack.enter_context(old.running(role)) for role in EXITING_ROLES]
        keeper = stack.enter_context(old.running("keeper"))
        publish(dsn, ORDERS)
        await_that(lambda: count_events(dsn, "OrderPlaced") == ORDERS + 1, within_s=60)
        await_that(lambda: count_events(dsn, "Authorized") > ORDERS // 20, within_s=60)
        assert count(dsn, "SELECT count(*) FROM step_runs WHERE state = 'running'") > 0

        assert program.call("migrate", "up").code == 0
        assert count_events(dsn, "OrderClosed") < ORDERS  # otherwise the test proves nothing
        simulator.reset()
        publish(dsn, ORDERS + 1)  # the old intake cannot store this order, so it must leave it in the queue
        assert [role.process.wait(30) for role in exiting] == [1] * len(EXITING_ROLES)
        new_roles = [stack.enter_context(program.running(role)) for role in ("worker", "relay", "projector", "intake")]
        await_that(lambda: count_events(dsn, "OrderClosed") == ORDERS + 2, within_s=120)
        await_that(lambda: count(dsn, "SELECT count(*) FROM step_runs") == 0, lambda: remaining_runs(dsn))
        assert program.call("projections", "wait", "--timeout", "60").code == 0
        assert [role.stop().code for role in (keeper, *new_roles)] == [0] * 5
    assert [old.call(*arguments).code for arguments in (["worker"], ["submit", tmp_path / "o.jsonl"])] == [3, 3]
    verdict = check_invariants(collect_evidence(dsn, ledger=simulator.ledger), expect=Expect(all_closed=True))
    assert verdict.valid is not False, verdict.as_text()  # no client history was recorded; counted above instead
    assert verdict.counts["closed"] == ORDERS + 2
