"""Tests that concurrent and killed writers cause no missed, duplicated or conflicting events."""

import random
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from threading import Barrier

import psycopg
import pytest
from psycopg import sql

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import DesiredJob, Step
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.store import PostgresStore, PostgresTransaction
from tests.kit.contracts.store_helpers import (
    HOUR,
    append_request,
    claim,
    enqueue,
    outcomes,
    queue_request,
    run_key,
    settle,
    state,
    texts,
)
from tests.kit.contracts.transactions import in_threads
from tests.kit.paths import ROOT
from tests.kit.waiting import await_that

DEADLINE_S = 120.0


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    with closing(PostgresStore(database, size=4)) as store:
        yield store


class Reader:
    """Follows the global order by the low-water mark, as a projector does."""

    def __init__(self, store: PostgresStore) -> None:
        self._store = store
        self.events: list[RecordedEvent] = []

    def poll(self) -> None:
        mark = self._store.low_water_mark()
        after = self.events[-1].position if self.events else 0
        self.events += self._store.read_all(after=after, up_to=mark)

    def poll_through_errors(self, times: int) -> None:
        """Poll until `times` reads have succeeded, ignoring connection errors."""
        deadline = time.monotonic() + DEADLINE_S
        while times > 0:
            assert time.monotonic() < deadline, "the database does not come back"
            with suppress(StoreUnavailable):
                self.poll()
                times -= 1

    def read_until(self, done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while not done():
            assert time.monotonic() < deadline, f"the reader is stuck after {len(self.events)} events"
            self.poll()


class WriterProcess:
    """Runs `tests.integration.infrastructure.postgres.writer` and captures its output."""

    def __init__(self, dsn: str, name: str, directory: Path) -> None:
        self._output_path = directory / name
        with self._output_path.open("wb") as output:
            command = [sys.executable, "-m", "tests.integration.infrastructure.postgres.writer", dsn, name]
            self.process = subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=output)

    def kill(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.communicate(timeout=DEADLINE_S)

    def finish(self) -> None:
        self.process.communicate(timeout=DEADLINE_S)
        assert self.process.returncode == 0

    def texts(self, outcome: str) -> set[str]:
        lines = self._output_path.read_text().split("\n")[:-1]
        return {line.removeprefix(f"{outcome} ") for line in lines if line.startswith(f"{outcome} ")}


@contextmanager
def unrelated_transaction(dsn: str) -> Iterator[psycopg.Connection]:
    """Hold a write transaction open in another database, with the same advisory lock ID that appends use."""
    with psycopg.connect(dsn) as connection:
        connection.execute("CREATE TABLE theirs (n integer)")
        connection.execute("INSERT INTO theirs VALUES (1)")
        connection.execute("SELECT pg_advisory_xact_lock_shared(7301, 1)")
        yield connection
        assert connection.info.transaction_status == psycopg.pq.TransactionStatus.INTRANS


def test_a_reader_misses_nothing_while_writers_race_roll_back_and_are_killed(
    database: str, empty_database: str, store: PostgresStore, tmp_path: Path
) -> None:
    reader = Reader(store)
    with unrelated_transaction(empty_database), ExitStack() as stack:
        writers = [WriterProcess(database, f"w{n}", tmp_path) for n in range(4)]
        for writer in writers:
            stack.callback(writer.process.kill)
        reader.read_until(lambda: len(reader.events) > 300)
        writers[0].kill()
        reader.read_until(lambda: len(reader.events) > 800)
        writers[1].kill()
        reader.read_until(lambda: len(reader.events) > 1500)
        for writer in writers[2:]:
            writer.finish()
        last = _last_position(database)
        reader.read_until(lambda: reader.events[-1].position >= last)

    assert [event.position for event in reader.events] == _positions(database)
    _assert_streams_in_order(reader.events)
    read = set(texts(reader.events))
    for writer in writers:
        assert writer.texts("appended") <= read
        assert not writer.texts("undone") & read


def _positions(dsn: str) -> list[int]:
    with psycopg.connect(dsn) as connection:
        return [row[0] for row in connection.execute("SELECT position FROM events ORDER BY position")]


def _last_position(dsn: str) -> int:
    """Return the last position after the backends of killed clients have exited."""
    others = (
        "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND classid = 7301 "
        "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
    )
    with psycopg.connect(dsn, autocommit=True) as connection:
        await_that(lambda: connection.execute(others).fetchone() == (0,))
    return _positions(dsn)[-1]


def _assert_streams_in_order(events: list[RecordedEvent]) -> None:
    versions: defaultdict[str, list[int]] = defaultdict(list)
    for event in events:
        versions[event.stream].append(event.version)
    for stream_versions in versions.values():
        assert stream_versions == list(range(1, len(stream_versions) + 1))


# --- the low-water mark, step by step ---


def test_open_append_holds_back_the_low_water_mark_until_rollback(database: str, store: PostgresStore) -> None:
    reader = Reader(store)
    with closing(PostgresStore(database)) as other, pytest.raises(ZeroDivisionError):
        _append_read_and_fail(other, store, reader)
    reader.read_until(lambda: len(reader.events) == 1)
    assert texts(reader.events) == ["after"]


def _append_read_and_fail(other: PostgresStore, store: PostgresStore, reader: Reader) -> None:
    with other.transaction() as transaction:
        transaction.append([append_request({}, ("order-o1", "undone"))])
        store.append([append_request({}, ("order-o2", "after"), lock="o2")])
        for _ in range(5):
            reader.poll()
        assert reader.events == []
        raise ZeroDivisionError


def test_an_append_that_commits_late_is_read_before_what_follows_it(database: str, store: PostgresStore) -> None:
    reader = Reader(store)
    with closing(PostgresStore(database)) as other, other.transaction() as transaction:
        transaction.append([append_request({}, ("order-o1", "late"))])
        store.append([append_request({}, ("order-o2", "after"), lock="o2")])
        reader.poll()
        reader.poll()
        assert reader.events == []
    reader.read_until(lambda: len(reader.events) == 2)
    assert texts(reader.events) == ["late", "after"]


@contextmanager
def prepared_append(dsn: str, reader: Reader) -> Iterator[None]:
    """Leave an append in a prepared transaction that the reader saw in progress, and disconnect its client."""
    with closing(PostgresStore(dsn)) as store, psycopg.connect(dsn, autocommit=True) as connection:
        if connection.execute("SHOW max_prepared_transactions").fetchone() == ("0",):
            pytest.skip("this server takes no prepared transactions")
        connection.execute("BEGIN")
        PostgresTransaction(store, connection).append([append_request({}, ("order-o1", "in doubt"))])
        store.append([append_request({}, ("order-o2", "after"), lock="o2")])
        reader.poll()
        connection.execute(sql.SQL("PREPARE TRANSACTION {}").format(f"in doubt in {connection.info.dbname}"))
    try:
        yield
    finally:
        _end_prepared(dsn, "ROLLBACK PREPARED {}")


def _end_prepared(dsn: str, how: str) -> None:
    """Commit or roll back all prepared transactions."""
    statement = sql.SQL(how)
    with psycopg.connect(dsn, autocommit=True) as connection:
        in_doubt = connection.execute("SELECT gid FROM pg_prepared_xacts WHERE database = current_database()")
        for (name,) in in_doubt.fetchall():
            connection.execute(statement.format(name))


ENDS = [("COMMIT PREPARED {}", ["in doubt", "after"]), ("ROLLBACK PREPARED {}", ["after"])]


@pytest.mark.parametrize(("how", "read"), ENDS, ids=["committed", "rolled back"])
def test_a_prepared_append_holds_the_mark_back_until_it_is_decided(
    database: str, store: PostgresStore, how: str, read: list[str]
) -> None:
    reader = Reader(store)
    with prepared_append(database, reader):
        for _ in range(5):
            reader.poll()
        assert reader.events == []
        _end_prepared(database, how)
    reader.read_until(lambda: len(reader.events) == len(read))
    assert texts(reader.events) == read


@pytest.mark.parametrize(("how", "read"), ENDS, ids=["committed", "rolled back"])
def test_a_prepared_append_holds_the_mark_back_across_a_restart(
    make_postgres: Callable[[], EmbeddedPostgres], how: str, read: list[str]
) -> None:
    server = make_postgres()
    dsn = server.start().dsn
    migrate.up(dsn)
    with closing(PostgresStore(dsn)) as store:
        reader = Reader(store)
        with prepared_append(dsn, reader):
            server.stop()
            assert server.start().dsn == dsn
            reader.poll_through_errors(5)
            assert reader.events == []
            _end_prepared(dsn, how)
        reader.read_until(lambda: len(reader.events) == len(read))
        assert texts(reader.events) == read


# --- concurrent append requests ---


def test_concurrent_requests_cannot_cause_write_skew(store: PostgresStore) -> None:
    rounds, barrier = 60, Barrier(2, timeout=DEADLINE_S)
    results: list[list[str]] = [[], []]

    def write(number: int) -> None:
        for n in range(rounds):
            mine, theirs = (f"{kind}-{n}+x" for kind in ("ab" if number else "ba"))
            expected = {f"stock-{mine}": 0, f"stock-{theirs}": 0}
            barrier.wait()
            results[number] += outcomes(
                store.append([append_request(expected, (f"stock-{mine}", "x"), lock=f"{number}")])
            )

    in_threads(2, write)
    assert ("appended", "appended") not in list(zip(*results, strict=True))
    assert {"appended", "conflict"} == set(results[0]) | set(results[1])


def test_requests_with_different_locks_on_one_stream_conflict(store: PostgresStore) -> None:
    rounds, barrier = 30, Barrier(2, timeout=DEADLINE_S)
    results: list[list[str]] = [[], []]

    def write(number: int) -> None:
        for n in range(rounds):
            barrier.wait()
            results[number] += outcomes(store.append([append_request({}, (f"order-{n}", "x"), lock=f"{number}")]))

    in_threads(2, write)
    assert {tuple(sorted(pair)) for pair in zip(*results, strict=True)} == {("appended", "conflict")}


def test_many_streams_in_any_order_never_deadlock(store: PostgresStore) -> None:
    streams = [f"stock-w+{n}" for n in range(8)]

    def write(number: int) -> None:
        order = random.Random(number)
        for _ in range(15):
            sample = order.sample(streams, 5)
            versions = {event.stream: event.version for event in store.read(dict.fromkeys(sample, 0))}
            units = [append_request({stream: versions.get(stream, 0)}, (stream, "x"), lock=stream) for stream in sample]
            with store.transaction() as transaction:  # unlike append, this does not retry
                transaction.append(units)

    in_threads(4, write)


def test_new_stock_for_the_same_orders_in_any_order_never_deadlocks(store: PostgresStore) -> None:
    orders = [f"o{n}" for n in range(30)]
    plans = [run_key(order_id, Step.ALLOCATE) for order_id in orders]

    def expedite(number: int) -> None:
        order = random.Random(number)
        for _ in range(10):
            waiting = [DesiredJob(key, store.now() + HOUR) for key in plans]
            with store.transaction() as transaction:
                transaction.append([queue_request(dropped=plans, new_jobs=waiting, lock="plans")])
            with store.transaction() as transaction:
                transaction.append([queue_request(due_now=order.sample(orders, 30), lock=f"stock-w+{number}")])

    in_threads(4, expedite)


def test_jobs_are_orphaned_as_soon_as_their_owner_disconnects(database: str, store: PostgresStore) -> None:
    enqueue(store, run_key())
    with closing(PostgresStore(database)) as gone:
        holder = gone.register("worker", HOUR)
        claim(gone, run_key(), holder)
        assert store.requeue_orphans() == 0
    await_that(lambda: store.requeue_orphans() == 1)
    assert state(store, run_key()) == "ready"


@pytest.mark.parametrize(("ending", "outcome"), [("COMMIT", "fenced"), ("ROLLBACK", "appended")])
def test_completing_a_job_waits_for_a_concurrent_takeover(
    database: str, store: PostgresStore, ending: str, outcome: str
) -> None:
    enqueue(store, run_key())
    run = claim(store, run_key(), store.register("worker", HOUR))
    blocked = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
    with psycopg.connect(database, autocommit=True) as new_owner, ThreadPoolExecutor(1) as pool:
        new_owner.execute("BEGIN")
        new_owner.execute("UPDATE step_runs SET holder = holder + 1, epoch = epoch + 1")
        settling = pool.submit(settle, store, run, "done")
        assert wait_until(lambda: new_owner.execute(blocked).fetchone() == (1,), timeout_s=DEADLINE_S)
        new_owner.execute(ending)
        assert settling.result(DEADLINE_S) == outcome
