"""Circuit breakers under load, with a payment gateway that is down, flapping or rate limiting.

An outage must not create dead letters, use up attempts or cause a traffic spike on recovery. The method is that of
`python -m benchmarks.outage`, on a smaller scale.
"""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
import pytest

from benchmarks.outage import Case, measure
from tests.kit.program import Program, order_file
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

pytestmark = pytest.mark.night

PERMITS = 3
PROPAGATION_S = 1.0  # time for a breaker change to reach all workers


@pytest.mark.parametrize("kind", ["503", "refused"])
def test_outage_uses_no_attempts_and_recovery_is_rate_limited(kind: Any, database: str, tmp_path: Path) -> None:
    case = Case(kind=kind, orders=220, rate=10.0, before_s=10.0, outage_s=8.0, settings=ACCEPT_DATA_LOSS_ENV)
    result = measure(case, database, tmp_path)
    assert (result.dead, result.attempts_consumed, result.calls_while_open) == (0, 0, 0)
    assert result.phases >= 1
    assert result.spare_probes <= (100 if kind == "503" else 0)
    assert result.peak_ratio <= 1.5 + 3 / result.normal_per_s  # allow for noise at ten calls per second
    assert result.drain_ratio >= 0.7


@pytest.fixture
def program(tmp_path: Path, database: str, simulator: Simulator) -> Program:
    """A CLI with 100 submitted orders and circuit breakers that open quickly."""
    settings = {
        "DATABASE_URL": database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_BREAKER_OPEN_S": "1",  # longer than the workers' 0.5 s polling interval
        "ORDERWRIGHT_BREAKER_OPEN_CAP_S": "2",
        "ORDERWRIGHT_BREAKER_MINIMUM_CALLS": "5",
        "ORDERWRIGHT_BREAKER_RELEASE_FLOOR": "20",
        "ORDERWRIGHT_CALL_DEADLINE_S": "2",
    }
    program = Program(tmp_path, settings)
    program.call("stock", "receive", "MAIN", "TEA", "10000", "--delivery", "D-1")
    order_file(tmp_path / "o.jsonl", 100)
    program.call("submit", "o.jsonl")
    return program


@contextmanager
def running_pipeline(program: Program) -> Iterator[Any]:
    """Run two workers and a relay."""
    with program.running("worker") as first, program.running("worker"), program.running("relay"):
        yield first


def for_payment_operations(settings: dict[str, float]) -> dict[str, dict[str, float]]:
    return dict.fromkeys(("authorize", "capture", "inquire"), settings)


def has_progressed(simulator: Simulator, database: str, before: int) -> bool:
    """Return whether the breaker changed state or all orders are captured."""
    return len(transitions(database)) > before or captured(simulator) == 100


def captured(simulator: Simulator) -> int:
    return int(simulator.rows("SELECT count(*) FROM captures")[0][0])


def transitions(database: str) -> list[tuple[str, float]]:
    with psycopg.connect(database) as connection:
        query = "SELECT after, extract(epoch FROM at) FROM breaker_transitions WHERE dependency = 'payment' ORDER BY id"
        return [(after, float(at)) for after, at in connection.execute(query)]


def test_a_flapping_gateway_leaves_no_breaker_stuck(program: Program, simulator: Simulator, database: str) -> None:
    with running_pipeline(program):
        for down in (True, False) * 3:
            before = len(transitions(database))
            simulator.behave(faults_of=for_payment_operations({"unavailable": 1.0}) if down else {})
            await_that(partial(has_progressed, simulator, database, before), within_s=60)
        await_that(lambda: captured(simulator) == 100, within_s=120)
        await_that(lambda: transitions(database)[-1][0] == "closed", within_s=60)
    for (state, begin), (_, end) in zip(transitions(database), transitions(database)[1:], strict=False):
        if state == "half_open":
            query = (
                "SELECT count(DISTINCT subject) FROM calls "
                "WHERE at BETWEEN ? AND ? AND operation IN ('authorize', 'capture') "
                "AND subject IN (SELECT subject FROM calls WHERE at < ?)"  # new jobs can pass on their permits
            )
            assert simulator.rows(query, begin * 1000, end * 1000, begin * 1000)[0][0] <= PERMITS


def test_all_workers_honor_a_retry_after_that_one_received(
    program: Program, simulator: Simulator, database: str
) -> None:
    simulator.behave(retry_after_s=4, faults_of={"authorize": {"too_many": 1.0}})
    with running_pipeline(program):
        await_that(lambda: bool(transitions(database)), within_s=60)
        simulator.behave(faults_of={})
        await_that(lambda: captured(simulator) == 100, within_s=120)
    ((limited_at,),) = simulator.rows("SELECT min(at) / 1000.0 FROM calls WHERE fault = 'too_many'")
    call_times = [at for (at,) in simulator.rows("SELECT at / 1000.0 FROM calls WHERE operation = 'authorize'")]
    assert [at - limited_at for at in call_times if limited_at + PROPAGATION_S < at < limited_at + 3.9] == []
    with psycopg.connect(database) as connection:
        assert connection.execute("SELECT count(*) FROM dead_letters").fetchone() == (0,)


def test_permits_of_a_killed_worker_do_not_block_recovery(
    program: Program, simulator: Simulator, database: str
) -> None:
    down = for_payment_operations({"unavailable": 1.0})
    simulator.behave(faults_of=down)
    with program.running("worker") as first, program.running("relay"):
        await_that(lambda: "open" in dict(transitions(database)), within_s=60)
        slow = for_payment_operations({"fixed_ms": 60_000})
        simulator.behave(faults_of={}, latency_of=slow)
        await_that(lambda: permits_in_use(database) > 0, within_s=60)
        first.process.send_signal(signal.SIGKILL)
        first.process.wait(10)
        simulator.behave(latency_of={})
        with program.running("worker"):
            await_that(lambda: captured(simulator) == 100, within_s=120)


def permits_in_use(database: str) -> int:
    with psycopg.connect(database) as connection:
        row = connection.execute("SELECT coalesce(sum(cardinality(permit_ids)), 0) FROM breakers").fetchone()
    return int(row[0]) if row else 0
