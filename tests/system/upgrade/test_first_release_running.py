"""Migrate while the first release is running: its workers exit, and no work is lost or duplicated."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
import pytest

from tests.kit.checker.api import check_invariants, collect_evidence
from tests.kit.checker.expect import Expect
from tests.kit.program import Program, order_file, order_line
from tests.kit.servers.simulator import Simulator, await_that
from tests.system.upgrade.releases import FIRST_RELEASE, checkout_release

pytestmark = pytest.mark.night

ORDERS = 400
EXITING_ROLES = ("worker", "worker", "relay", "projector")  # roles that hold leases or claim runs
SURVIVING_ROLES = ("intake", "keeper")
PRODUCER = """
import sys
from workers.producer import OrderProducer
with OrderProducer.connect() as producer:
    for line in sys.stdin:
        print(producer.submit(line), flush=True)
"""


@contextmanager
def running_producer(old: Program) -> Iterator["subprocess.Popen[str]"]:
    """Run a client process that submits each line of its stdin through the old release."""
    with subprocess.Popen(
        [sys.executable, "-c", PRODUCER],
        cwd=old.folder,
        env=old.environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        yield process


def submit(producer: "subprocess.Popen[str]", number: int) -> str:
    assert producer.stdin is not None
    assert producer.stdout is not None
    producer.stdin.write(order_line(number).decode() + "\n")
    producer.stdin.flush()
    return producer.stdout.readline().strip()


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
        producer = stack.enter_context(running_producer(old))
        exiting = [stack.enter_context(old.running(role)) for role in EXITING_ROLES]
        surviving = [stack.enter_context(old.running(role)) for role in SURVIVING_ROLES]
        assert submit(producer, ORDERS) == f"A-{ORDERS}"
        await_that(lambda: count_events(dsn, "Authorized") > ORDERS // 20, within_s=60)
        assert count(dsn, "SELECT count(*) FROM step_runs WHERE state = 'running'") > 0

        assert program.call("migrate", "up").code == 0
        assert count_events(dsn, "OrderClosed") < ORDERS  # otherwise the test proves nothing
        simulator.reset()
        new_roles = [stack.enter_context(program.running(role)) for role in ("worker", "relay", "projector")]
        assert submit(producer, ORDERS + 1) == f"A-{ORDERS + 1}"
        assert [role.process.wait(30) for role in exiting] == [1] * len(EXITING_ROLES)
        await_that(lambda: count_events(dsn, "OrderClosed") == ORDERS + 2, within_s=120)
        await_that(lambda: count(dsn, "SELECT count(*) FROM step_runs") == 0, lambda: remaining_runs(dsn))
        assert program.call("projections", "wait", "--timeout", "60").code == 0
        assert [role.stop().code for role in (*surviving, *new_roles)] == [0] * 5
    assert [old.call(*arguments).code for arguments in (["worker"], ["submit", tmp_path / "o.jsonl"])] == [3, 3]
    verdict = check_invariants(collect_evidence(dsn, ledger=simulator.ledger), expect=Expect(all_closed=True))
    assert verdict.valid is not False, verdict.as_text()  # no client history was recorded; counted above instead
    assert verdict.counts["closed"] == ORDERS + 2
