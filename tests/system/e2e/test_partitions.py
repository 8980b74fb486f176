"""Projectors and relays share partitions, and rebalance after repartitioning or a crash."""

import signal
from collections import Counter
from contextlib import ExitStack

from orderwright.infrastructure.postgres.projections import partition, status, verify
from tests.kit.event_histories import generate_history, store_events
from tests.kit.postgres.projections import execute
from tests.kit.program import Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

ACTIVE_LEASES = """SELECT h.name, count(*) FROM leases l JOIN holders h ON h.id = l.holder
WHERE l.name LIKE %s AND l.expires_at > clock_timestamp() AND NOT holder_is_gone(h.id) GROUP BY 1"""


def lease_counts(dsn: str, role: str) -> dict[int, int]:
    """Count the role's leases by process ID."""
    held = execute(dsn, ACTIVE_LEASES, f"{role}:%")
    return {int(name.rpartition(":")[2]): count for name, count in held}


def are_balanced(dsn: str, pids: set[int]) -> bool:
    """Return whether all partitions are leased and the projectors' lease counts differ by at most one."""
    held, wanted = lease_counts(dsn, "projector"), sum(line.partitions for line in status(dsn))
    return held.keys() == pids and sum(held.values()) == wanted and max(held.values()) - min(held.values()) <= 1


def are_caught_up(dsn: str, partitions: int) -> bool:
    return all((line.partitions, line.wanted, line.lag_events) == (partitions, None, 0) for line in status(dsn))


def test_projectors_rebalance_after_a_crash_during_repartitioning(program: Program, database: str) -> None:
    history = generate_history(81, 500).appended
    store_events(database, history[:300])
    with ExitStack() as stack:
        first = stack.enter_context(program.running("projector", "--partitions", "6"))
        others = [stack.enter_context(program.running("projector")) for _ in range(2)]
        pids = {projector.process.pid for projector in (first, *others)}
        await_that(lambda: are_balanced(database, pids), lambda: lease_counts(database, "projector"), within_s=60)
        store_events(database, history[300:400])
        partition(database, 3)
        first.process.kill()
        store_events(database, history[400:])
        pids.remove(first.process.pid)
        await_that(lambda: are_caught_up(database, 3))
        await_that(lambda: are_balanced(database, pids), lambda: lease_counts(database, "projector"))
        partition(database, 1)
        await_that(lambda: are_caught_up(database, 1))
        assert [other.stop(signal.SIGTERM).code for other in others] == [0, 0]
    assert verify(database) == []
    assert lease_counts(database, "projector") == {}


def test_surviving_relay_takes_over_all_partitions(program: Program, database: str, simulator: Simulator) -> None:
    program.call("stock", "receive", "MAIN", "TEA", "50", "--delivery", "D-1")
    with ExitStack() as stack:
        first = stack.enter_context(program.running("relay", "--partitions", "5"))
        second = stack.enter_context(program.running("relay"))
        pids = {first.process.pid, second.process.pid}
        await_that(lambda: lease_counts(database, "relay") == dict.fromkeys(pids, 3))
        stack.enter_context(program.running("worker", "--gateway-url", simulator.url))
        order_file(program.folder / "o.jsonl", 20)
        assert program.call("submit", "o.jsonl").code == 0
        first.process.kill()
        await_that(lambda: lease_counts(database, "relay") == {second.process.pid: 6})
        closed = "SELECT count(*) FROM events WHERE type = 'OrderClosed'"
        await_that(lambda: execute(database, closed) == [(20,)])
        assert second.stop().code == 0
    assert Counter(simulator.summary()["captured"]) == {"EUR": 20 * 500}
