"""Measure a running system's throughput, a lone order or a crash, and verify the work that the system did.

Each measurement begins with `WARMUP_ORDERS`, so that it includes no imports and no first connections. An event's time
is the one that PostgreSQL stored with it.
"""

import time
from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from statistics import median
from typing import Any, NamedTuple

import psycopg

from benchmarks.flow import LABEL_BYTES
from benchmarks.peers.job import make_order
from benchmarks.peers.systems import System, Workload
from benchmarks.resource_usage import CpuMeter, pss_mb
from tests.kit.faults.signals import children_of
from tests.kit.servers.simulator import Simulator

CALLS_PER_ORDER = 7
EVENTS_PER_ORDER = 17
WARMUP_ORDERS = 48
SETTLE_S = 1.0  # for the work that follows the last event, such as acknowledgments and read models
LONE_PAUSE_S = 0.4
ARRIVAL_INTERVAL_S = 0.1
MONEY_AND_GOODS = frozenset({"authorize", "capture", "label", "hand_over"})

CALLS = """
    SELECT c.operation, c.subject, r.body_hash FROM calls c LEFT JOIN requests r ON r.key = c.subject
    WHERE c.operation <> 'inquire'"""
LOOKUPS = "SELECT count(*) FROM calls WHERE operation = 'inquire'"
SECONDS_OF_EVENTS = """
    SELECT extract(epoch FROM max(recorded_at) - min(recorded_at))::float FROM events WHERE position > %s"""
AUTHORIZED_AT = "SELECT extract(epoch FROM recorded_at)::float FROM events WHERE stream = %s AND type = 'Authorized'"
# The subject of each call that an event shows, as an intent or as a result.
RECORDED_SUBJECTS = """
    SELECT data ->> 'key' FROM events
    UNION SELECT split_part(stream, '-', 2) || ':risk' FROM events WHERE type = 'RiskAssessed'
    UNION SELECT split_part(stream, '-', 2) || ':notify:1:1' FROM events WHERE type = 'StepSucceeded'
    UNION SELECT data ->> 'tracking' FROM events
        WHERE type = 'LabelPurchased' AND stream IN (SELECT stream FROM events WHERE type = 'Delivered')"""

Figures = dict[str, float]


class Call(NamedTuple):
    """A request that a provider received. `subject` is its idempotency key, or the tracking number that it reads."""

    operation: str
    subject: str
    body_hash: str | None


def throughput(system: System, workload: Workload) -> Figures:
    """Submit all orders as fast as the clients can. Timing runs from their first event to their last.

    CPU time includes PostgreSQL and the broker, but not the client or the simulator. Memory is the proportional set
    size after the last order: `memory_mb` of all the system's processes, and `postgres_mb` of PostgreSQL's.
    """
    _warm_up(system)
    head = system.value("SELECT max(position) FROM events")
    meter = CpuMeter({"all": [system.postmaster, *system.pids()]})
    system.submit(workload.orders, clients=workload.clients)
    system.wait_until_finished()
    time.sleep(SETTLE_S)
    return {
        "orders_per_s": workload.orders / system.value(SECONDS_OF_EVENTS, head),
        "cpu_ms_per_order": 1000 * meter.used()["all"] / workload.orders,
        "memory_mb": sum(map(_memory_mb, system.pids())),
        "postgres_mb": _memory_mb(system.postmaster),
    }


def lone_order(system: System, workload: Workload) -> Figures:
    """Submit one order at a time. `payment_ms` is the median time from the call of `submit` to `Authorized`.

    `statements` counts what all processes send to PostgreSQL per order, including `BEGIN`, `COMMIT` and the polling
    until the next order. It excludes statements inside functions, and requests to RabbitMQ.
    """
    system.database.execute("CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = none")
    _warm_up(system)
    system.database.execute("SELECT pg_stat_statements_reset()")
    seconds = []
    for number in range(system.submitted, system.submitted + workload.orders):
        started_at = system.submit(1)
        time.sleep(LONE_PAUSE_S + number % 7 * 0.013)  # uneven, so that no polling interval stays in phase
        system.wait_until_finished()
        seconds.append(system.value(AUTHORIZED_AT, f"payment-{make_order(number)['order_id']}") - started_at)
    statements = system.value("SELECT sum(calls)::float FROM pg_stat_statements")
    return {"payment_ms": 1000 * median(seconds), "statements": statements / workload.orders}


def crash(system: System, workload: Workload) -> Figures:
    """Kill all workers after the last submission, and let new workers finish the orders.

    The orders arrive at a steady rate that every system sustains, so the kill interrupts each of the seven calls about
    equally often, whatever a system's concurrency. A call is unrecorded if a provider had received it at the kill, but
    no stored event showed it. A lookup of a call's outcome is not a repeated call, and has its own figure.
    """
    _warm_up(system)
    started = time.monotonic()
    for number in range(workload.orders):
        time.sleep(max(0, started + number * ARRIVAL_INTERVAL_S - time.monotonic()))
        system.submit(1)
    system.kill_workers()
    _wait_for_last_call(system.simulator)
    unrecorded = unrecorded_calls(system.database, received_calls(system.simulator))
    unfinished = system.submitted - system.value("SELECT count(*) FROM events WHERE type = 'OrderClosed'")
    system.start_workers()
    system.wait_until_finished()
    _wait_for_last_call(system.simulator)  # a redelivered job can outlast its order
    calls = received_calls(system.simulator)
    assert not unrecorded_calls(system.database, calls), "the events of the finished orders do not show every call"
    repeated = repeated_calls(calls)
    return {
        "open_orders": unfinished,
        "repeated": len(repeated),
        "repeated_money_goods": sum(call.operation in MONEY_AND_GOODS for call in repeated),
        "unrecorded": len(unrecorded),
        "unrecorded_money_goods": sum(call.operation in MONEY_AND_GOODS for call in unrecorded),
        "lookups": system.simulator.rows(LOOKUPS)[0][0],
    }


def received_calls(simulator: Simulator) -> list[Call]:
    return [Call(*row) for row in simulator.rows(CALLS)]


def repeated_calls(calls: Sequence[Call]) -> list[Call]:
    """Return every call that is not the first of its kind."""
    return list((Counter(calls) - Counter(set(calls))).elements())


def unrecorded_calls(database: psycopg.Connection[Any], calls: Sequence[Call]) -> set[Call]:
    recorded = {subject for (subject,) in database.execute(RECORDED_SUBJECTS)}
    return {call for call in calls if call.subject not in recorded}


def check_stored(system: System) -> None:
    """Fail unless each order has its events and its label file, and was captured once."""
    orders = system.submitted
    events = system.value("SELECT count(*) FROM events WHERE type <> 'StockReceived'")
    assert events == EVENTS_PER_ORDER * orders, f"{events} events are stored for {orders} orders"
    labels = system.value(system.STORED_LABELS, LABEL_BYTES)
    assert labels == orders, f"{labels} label files are stored for {orders} orders"
    assert system.simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures") == [(orders, orders)]


def check_calls(calls: Collection[Call], *, orders: int, reference: Collection[Call]) -> None:
    """Fail unless there are seven distinct calls per order, each with a key and body from the reference run."""
    expected = CALLS_PER_ORDER * orders
    distinct = set(calls)
    assert len(distinct) == expected, f"the system made {len(distinct)} distinct calls instead of {expected}"
    different = distinct - set(reference)
    assert not different, f"{len(different)} calls differ from Orderwright's, such as {different.pop()}"


def _warm_up(system: System) -> None:
    system.submit(WARMUP_ORDERS, clients=8)
    system.wait_until_finished()
    time.sleep(SETTLE_S)


def _wait_for_last_call(simulator: Simulator) -> None:
    """Return when the providers have received no call for `SETTLE_S`."""
    previous = None
    while (current := simulator.rows("SELECT count(*) FROM calls")) != previous:
        previous = current
        time.sleep(SETTLE_S)


def _memory_mb(pid: int) -> float:
    """Return the memory of a process and its children."""
    total = pss_mb(pid)
    for child in children_of(pid):
        with suppress(OSError):  # an autovacuum worker can exit at any time
            total += pss_mb(child)
    return total
