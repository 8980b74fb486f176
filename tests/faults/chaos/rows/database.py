"""PostgreSQL faults: crashes, restarts, connection exhaustion and blocking transactions."""

import signal
from contextlib import ExitStack
from functools import partial

import psycopg

from tests.faults.chaos.matrix import row
from tests.faults.chaos.run import SCALE, Run
from tests.kit.faults import signals
from tests.kit.waiting import await_that

GROUP = "database"
RESTART_ERRORS = ("error response during SSL exchange",)  # from libpq while the server starts or stops
NO_CONNECTION_ERRORS = ("too many (clients|connections)", "FATAL")
LAG = "SELECT coalesce(max(position), 0) - (SELECT coalesce(min(position), 0) FROM checkpoints) FROM events"

PROJECTED_EVENT = """
    SELECT p.position, p.data FROM events p JOIN events c ON c.stream = p.stream AND c.type = 'OrderClosed'
    WHERE p.type = 'OrderPlaced' AND c.position <= (SELECT min(position) FROM checkpoints) LIMIT 1"""
"""Select the first event of a closed order that all projections have processed."""


@row("F14", "kill -9 of one PostgreSQL backend", group=GROUP, level="N")
def a_backend_dies(run: Run) -> None:
    with run.load(60, seconds=2):
        for _ in range(3):
            run.hold(run.rng.uniform(0.2, 0.6))
            await_that(lambda: bool(run.query("SELECT 1")), within_s=20)
            run.record_fault(run.shop.cluster.kill_backend())


@row("F15", "immediate shutdown and restart of PostgreSQL", group=GROUP, errors=RESTART_ERRORS)
def stopped_immediately(run: Run) -> None:
    with run.load(60, seconds=2):
        for _ in range(2):
            run.await_started(5)
            run.shop.cluster.stop(immediate=True)
            run.record_fault()
            run.shop.cluster.start()


@row("F15b", "fast shutdown and restart of PostgreSQL", group=GROUP, level="N")
def stopped_fast(run: Run) -> None:
    with run.load(40):
        run.await_started(5)
        run.shop.cluster.stop()
        run.record_fault()
        run.assert_doctor_names("Connection refused")
        run.shop.cluster.start()


@row("F15c", "PostgreSQL restarts between buying a label and storing it", group=GROUP, level="N", errors=RESTART_ERRORS)
def restarted_after_a_label_purchase(run: Run) -> None:
    run.shop.configure_simulator(label_bytes=26_000)
    run.arm("after_label_purchase:sleep(2);times=4")
    with run.load(20):
        run.await_fired(1)
        run.shop.cluster.stop(immediate=True)
        run.record_fault()
        run.hold(2)  # until the delayed responses have arrived
        run.shop.cluster.start()
    run.await_closed(0.9)
    assert run.query("SELECT 1 FROM label_documents WHERE key LIKE 'F15c-%'")


@row(
    "F16",
    "kill -9 of the postmaster, then a restart with orphaned backends",
    group=GROUP,
    level="N",
    errors=RESTART_ERRORS,
)
def the_postmaster_dies(run: Run) -> None:
    with run.load(60, seconds=2):
        for _ in range(2):
            run.await_started(5)
            run.shop.cluster.kill()
            run.record_fault()
            run.shop.cluster.start()


@row("F9", "SIGTERM while the database is down", group=GROUP, level="N", errors=("drain",))
def sigterm_without_database(run: Run) -> None:
    with run.load(30):
        run.await_started(5)
        run.shop.cluster.stop(immediate=True)
        for name in ("worker-1", "relay", "projector"):
            role = run.shop.role(name)
            role.send_signal(signal.SIGTERM)
            run.record_fault()
            code = role.wait(14)  # the grace period is 10 s
            assert code in {0, 1}, f"{name} exited with {code}"
        run.shop.cluster.start()
        for name in ("worker-1", "relay", "projector"):
            run.shop.role(name).start()


@row("F21", "other clients use all database connections", group=GROUP, errors=NO_CONNECTION_ERRORS)
def connections_exhausted(run: Run) -> None:
    worker = run.shop.workers()[0]
    worker.kill()
    with run.load(30), run.shop.cluster.connections_exhausted() as taken:
        worker.start()
        run.record_fault(taken)
        run.hold(2)
    run.notes.append("a worker started with no free connections")


@row("F237", "no process gets a database connection", group=GROUP, level="N", errors=NO_CONNECTION_ERRORS, outage_s=60)
def connections_stay_exhausted(run: Run) -> None:
    for role in run.shop.roles:
        role.kill()
    run.submit(20)
    sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'orderwright%'"
    await_that(lambda: run.query(sessions) == [(0,)], within_s=30)
    with run.shop.cluster.connections_exhausted() as taken:
        run.record_fault(taken)
        for role in run.shop.roles:
            role.start()
        run.assert_doctor_names("too many clients")
        assert run.closed() == 0


@row("F22", "pooled connections are held for 1 s at a time", group=GROUP, level="N")
def pools_are_exhausted(run: Run) -> None:
    run.arm(f"holding_connection:sleep(1)@15%;seed={run.seed}")
    run.submit(30)
    run.await_closed(0.9)


@row("F31", "other clients leave write transactions open, in this and another database", group=GROUP, level="N")
def unrelated_open_transaction(run: Run) -> None:
    cluster = run.shop.cluster
    with ExitStack() as stack:
        for database in ("orderwright", "postgres"):
            stack.enter_context(cluster.idle_writer(database))
            run.record_fault()
        run.submit(30)
        await_that(run.shop.observer.is_idle, within_s=20)
        rows = run.query(LAG)
        assert rows, "the database did not respond"
        assert rows[0][0] == 0, f"the read models are {rows[0][0]} positions behind"
    with cluster.connect() as connection:
        connection.execute("DROP TABLE unrelated_table")


@row("F31b", "a worker hangs in a stock transaction while holding its locks", group=GROUP, level="N")
def worker_hangs_in_transaction(run: Run) -> None:
    run.arm("before_stock_commit:hang@1", "worker-1")
    run.shop.role("worker-2").kill()
    with run.load(30):
        run.await_fired(1)
    run.shop.role("worker-2").start()
    run.hold(2)
    run.kill("worker-1")


@row("F85", "the sessions that listen for wake-ups are terminated", group=GROUP, level="N")
def listeners_terminated(run: Run) -> None:
    with run.load(40, seconds=2):
        for _ in range(4):
            run.hold(0.4)
            run.record_fault(run.shop.cluster.terminate_backends("orderwright-messaging%"))
    assert run.injected, "no session of the broker was found"


@row("F17", "the database restarts every few seconds", group=GROUP, level="N", outage_s=30, errors=RESTART_ERRORS)
def repeated_restarts(run: Run) -> None:
    cluster = run.shop.cluster
    with run.load(400 * SCALE, seconds=50 * SCALE):
        for number in range(10 * SCALE):
            run.hold(run.rng.uniform(2, 7))
            (cluster.kill, lambda: cluster.stop(immediate=True), cluster.stop)[number % 3]()
            run.record_fault()
            cluster.start()


@row(
    "F18",
    "the database restarts while a crashed worker's jobs are recovered",
    group=GROUP,
    level="N",
    errors=RESTART_ERRORS,
)
def during_recovery(run: Run) -> None:
    with run.load(60, seconds=2):
        for point in ("before_orphans", "after_wake_before_publish", "before_register", "before_disown", "after_sweep"):
            run.await_started(3)
            victim = "relay" if point in {"before_orphans", "after_wake_before_publish"} else "worker-1"
            run.arm(f"{point}:sleep(0.5)", victim)
            run.kill("worker-2")
            run.hold(0.3)
            run.shop.cluster.kill()
            run.record_fault()
            run.shop.cluster.start()


@row("F20", "every session is terminated each second", group=GROUP, level="N")
def terminated_each_second(run: Run) -> None:
    with run.load(200 * SCALE, seconds=15 * SCALE):
        for _ in range(15 * SCALE):
            run.hold(1)
            run.record_fault(run.shop.cluster.terminate_backends())


@row("F24", "the database is frozen for over 15 s", group=GROUP, level="N", outage_s=55)
def frozen(run: Run) -> None:
    with run.load(60, seconds=2):
        run.await_started(5)
        with run.shop.cluster.frozen():
            run.record_fault()
            run.hold(15)
            run.assert_doctor_names("did not answer: connection timeout")


@row("F32", "a long read-only transaction under load", group=GROUP, level="N")
def a_long_reader(run: Run) -> None:
    with run.load(400, seconds=15), run.shop.cluster.long_reader():
        run.record_fault()
        run.await_closed(1)


@row(
    "F33",
    "VACUUM FULL and a new index under load",
    group=GROUP,
    level="N",
    errors=("deadlock detected", "lock timeout"),
    outage_s=30,
)
def rebuilt_under_load(run: Run) -> None:
    with run.load(200, seconds=8), run.shop.cluster.connect() as connection:
        run.await_started(10)
        for statement in (
            "VACUUM FULL events",
            "VACUUM FULL step_runs",
            "REINDEX TABLE events",
            "CREATE INDEX unrelated_index ON events (type)",
            "DROP INDEX unrelated_index",
        ):
            await_that(partial(succeeds, connection, statement), within_s=60)
            run.record_fault()


def succeeds(connection: psycopg.Connection, statement: str) -> bool:
    """PostgreSQL can end a deadlock by cancelling the operator's statement instead of the worker's."""
    try:
        connection.execute(statement.encode())
    except psycopg.errors.DeadlockDetected:
        return False
    return True


@row("F57", "a stored event is corrupted; `doctor` reports its position", group=GROUP, level="N")
def corrupt_event(run: Run) -> None:
    run.submit(10)
    await_that(lambda: bool(run.query(PROJECTED_EVENT)), within_s=60)
    with run.shop.cluster.connect() as connection:
        result = connection.execute(PROJECTED_EVENT).fetchone()
        assert result is not None
        position, data = result
        connection.execute("ALTER TABLE events DISABLE TRIGGER USER")
        try:
            connection.execute("UPDATE events SET data = data - 'lines' WHERE position = %s", [position])
            run.record_fault()
            output = run.shop.command_line.read("doctor", "--verify-all")
            assert f"at position {position})" in output, f"doctor did not report the position: {output[-500:]}"
        finally:
            from psycopg.types.json import Jsonb

            connection.execute("UPDATE events SET data = %s WHERE position = %s", [Jsonb(data), position])
            connection.execute("ALTER TABLE events ENABLE TRIGGER USER")


@row(
    "F88",
    "file descriptors are exhausted",
    group=GROUP,
    level="N",
    errors=("Too many open files", "Traceback", "EMFILE"),
)
def no_descriptors(run: Run) -> None:
    import resource

    with run.load(40, seconds=2):
        run.await_started(3)
        pid = run.shop.role("worker-1").pid
        used = signals.open_files(pid)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (used, used + 4096))
        run.record_fault()
        run.shop.cluster.terminate_backends()
        run.hold(3)
        if signals.state(pid):
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (4096, used + 4096))
        run.hold(1)
