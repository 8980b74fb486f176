"""Test event feed subscriptions on PostgreSQL: checkpoints, handler errors and takeover by another consumer."""

import asyncio
import logging
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from logging.handlers import BufferingHandler

import psycopg
import pytest

from orderwright import CommandRefused, Subscription, Transient
from orderwright.application.pipeline.feed.checkpoint_moves import CheckpointMover
from orderwright.application.pipeline.ports.leases import LeaseLost
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import append_request
from tests.kit.waiting import await_that

BLOCKS_ON_B = """
import sys
from orderwright import Subscription
from orderwright.application.pipeline.feed import subscriptions

def handle(envelope):
    if envelope.order_id == "B":
        print("blocked", flush=True)
        sys.stdin.read()

subscriptions.CHECKPOINT_INTERVAL_S = 0
Subscription.connect("test").run(handle)
"""


@pytest.fixture
def subscription(store, database, tmp_path, monkeypatch):
    """A subscription with unread events of the orders A, B and C."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DATABASE_URL", database)
    with Subscription.connect("test") as subscription:
        append(store, "ABC")
        yield subscription


@pytest.fixture
def mover(store):
    return CheckpointMover(feed=store.open_feed(), store=store, actor="operator", reason="test")


def append(store, orders):
    store.append([append_request({}, *((f"order-{order}", "") for order in orders))])


def unread(name="test", **options):
    seen = []
    with Subscription.connect(name, **options) as subscription:
        assert subscription.catch_up(lambda envelope: seen.append(envelope.order_id)) == len(seen)
    return "".join(seen)


@contextmanager
def running(subscription, handler):
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(subscription.run, handler)
        try:
            yield
        finally:
            subscription.stop()
        result.result()


@pytest.mark.usefixtures("subscription")
def test_start_applies_only_to_a_new_subscription(store):
    assert (unread("all", start="beginning"), unread("new")) == ("ABC", "")
    append(store, "D")
    assert (unread("all", start="beginning"), unread("new")) == ("D", "D")


@pytest.mark.usefixtures("subscription")
def test_the_checkpoint_passes_events_of_other_types(store):
    assert unread(types=["Captured"]) == ""
    assert store.open_feed().subscriptions()[0].lag == 0


def test_a_handler_error_is_reported_and_skips_nothing(subscription, store):
    with pytest.raises(KeyError):
        subscription.catch_up(lambda envelope: {"A": 1}[envelope.order_id])
    [status] = store.open_feed().subscriptions()
    assert (status.lag, status.error) == (2, "KeyError on HoldPlaced at position 2")
    assert unread() == "BC"
    assert store.open_feed().subscriptions()[0].error is None


def test_run_retries_the_failed_event_before_later_ones(subscription, caplog, monkeypatch):
    seen = []
    tracker = BufferingHandler(capacity=10)
    monkeypatch.setattr(logging.getLogger("orderwright.exceptions"), "handlers", [tracker])

    def handle(envelope):
        seen.append(envelope.order_id)
        if seen == ["A", "B"]:
            raise ConnectionError("receiver is down")

    with running(subscription, handle):
        await_that(lambda: "C" in seen)
    assert seen == list("ABBC")
    assert "in handle\nConnectionError" in caplog.text
    assert [(record.levelname, record.exc_info) for record in caplog.records if record.exc_text] == [("WARNING", None)]
    [record] = tracker.buffer
    assert (record.levelname, record.order_id, str(record.exc_info[1])) == ("ERROR", "B", "receiver is down")


def test_a_running_consumer_follows_a_skip_during_its_backoff_and_a_rewind_while_idle(subscription, mover, monkeypatch):
    monkeypatch.setattr("orderwright.application.pipeline.feed.subscriptions.MOVE_CHECK_INTERVAL_S", 0)
    monkeypatch.setattr("orderwright.application.pipeline.feed.subscriptions.Backoff.next_delay", lambda _: 600)
    seen = []
    with running(subscription, lambda envelope: seen.append({"A": "A", "C": "C"}[envelope.order_id])):
        await_that(lambda: mover.feed.subscriptions()[0].error)
        mover.skip("test", 2)
        await_that(lambda: mover.feed.checkpoint("test") == 3)
        mover.rewind("test", 2)
        await_that(lambda: seen == list("ACC"))


def test_a_consumer_does_not_overwrite_a_rewind_that_happens_during_an_event(subscription, mover, store):
    assert unread() == "ABC"
    append(store, "D")
    seen = []

    def handle(envelope):
        if not seen:
            mover.rewind("test", 1)
        seen.append(envelope.order_id)

    assert subscription.catch_up(handle) == 4
    assert seen == list("DBCD")


@pytest.mark.usefixtures("subscription")
def test_a_rewind_to_a_time_repeats_only_the_events_since_then(mover, store):
    since = store.now()
    append(store, "DE")
    assert unread() == "ABCDE"
    mover.rewind("test", since)
    assert unread() == "DE"


@pytest.mark.usefixtures("subscription")
def test_a_skip_does_not_move_back_a_consumer_that_has_just_recovered(mover, store, monkeypatch):
    read_all = store.read_all
    monkeypatch.setattr(store, "read_all", lambda **options: unread() and read_all(**options))
    with pytest.raises(CommandRefused, match="moved in the meantime"):
        mover.skip("test", 1)
    assert unread() == ""


def test_stopping_within_a_page_leaves_the_rest_unread(subscription):
    subscription.run(lambda _: subscription.stop())
    assert unread() == "BC"


def test_an_async_handler_finishes_each_event_on_the_same_loop(subscription):
    loops = {}

    async def handle(envelope):
        await asyncio.sleep(0)
        loops[envelope.position] = asyncio.get_running_loop()

    assert subscription.catch_up(handle) == len(loops) == 3
    assert len(set(loops.values())) == 1
    assert unread() == ""


def test_a_cancelled_handler_is_retried_and_logs_its_frames_without_the_message(subscription, caplog):
    errors = [asyncio.CancelledError("customer@example.com")]

    async def notify_crm(_):
        if errors:
            raise errors.pop()
        subscription.stop()

    subscription.run(notify_crm)
    assert unread() == "BC"
    assert "in notify_crm\nCancelledError" in caplog.text
    assert "customer@example.com" not in caplog.text


def test_a_handler_can_end_its_program_without_losing_events(subscription):
    with pytest.raises(SystemExit):
        subscription.run(lambda _: sys.exit())
    assert unread() == "ABC"


@pytest.mark.usefixtures("subscription")
@pytest.mark.parametrize("arguments", [{"name": "a b"}, {"start": "begin"}, {"types": ["Shipped"]}])
def test_invalid_arguments_are_rejected(arguments):
    with pytest.raises(CommandRefused):
        unread(**arguments)


def test_a_replaced_consumer_cannot_move_the_checkpoint_back(subscription, store, database):
    def lose_the_lease(envelope):
        if envelope.order_id == "A":
            with psycopg.connect(database) as connection:
                connection.execute("UPDATE leases SET expires_at = now() - interval '1 s'")
            append(store, "D")
            assert unread() == "ABCD"

    with pytest.raises(LeaseLost):
        subscription.catch_up(lose_the_lease)
    assert unread() == ""


def test_a_killed_consumer_is_taken_over_at_its_current_event(subscription, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_LEASE_S", "3")
    seen = []
    with subprocess.Popen([sys.executable, "-c", BLOCKS_ON_B], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
        try:
            assert first.stdout.readline() == b"blocked\n"
            with running(subscription, lambda envelope: seen.append(envelope.order_id)):
                with pytest.raises(Transient, match="another process"):
                    unread()
                assert seen == []
                first.kill()
                await_that(lambda: "C" in seen)
        finally:
            first.kill()
    assert seen == ["B", "C"]


def test_run_resumes_after_a_database_restart(make_postgres, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ORDERWRIGHT_LEASE_S", "3")
    server, seen = make_postgres(), set()
    dsn = server.start().dsn
    migrate.up(dsn)
    with (
        Subscription.connect("test", url=dsn) as subscription,
        running(subscription, lambda envelope: seen.add(envelope.order_id)),
    ):
        with closing(PostgresStore(dsn)) as store:
            append(store, "A")
        await_that(lambda: seen == {"A"})
        server.stop()
        server.start()
        with closing(PostgresStore(dsn)) as store:
            append(store, "B")
        await_that(lambda: seen == {"A", "B"})
