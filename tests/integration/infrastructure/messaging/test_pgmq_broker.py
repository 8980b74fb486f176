"""Broker contract tests for PGMQ, plus malformed rows and database failures."""

import gc
import select
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import LiteralString

import psycopg
import pytest
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.application.pipeline.ports.messaging import TEMPORARY_REPLY_PREFIX, Outbound
from orderwright.domain.errors import BrokerUnavailable, Misconfigured
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.messaging.admin import queue_health
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.consumer import Handlers, Session
from orderwright.infrastructure.messaging.hardening import accept_all
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres.migrate import install_pgmq
from orderwright.infrastructure.sockets.self_pipe import Waker
from tests.kit.contracts.broker import BrokerContract
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox, receiving
from tests.kit.contracts.poison_messages import PoisonMessageContract
from tests.kit.corpus.pgmq_rows import malformed_rows
from tests.kit.faults import signals
from tests.kit.waiting import await_that

SESSIONS = (
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'orderwright-messaging' AND datname = current_database()"
)


def run(dsn: str, statement: LiteralString | sql.Composed, *values: object) -> list[tuple[object, ...]]:
    with psycopg.connect(dsn, autocommit=True) as connection:
        cursor = connection.execute(statement, values)
        return cursor.fetchall() if cursor.description is not None else []


@contextmanager
def frozen(dsn: str) -> Iterator[None]:
    """Suspend the PostgreSQL backends of the messaging connections. Their sockets stay open."""
    pids = [int(str(pid)) for (pid,) in run(dsn, SESSIONS)]
    assert pids
    with signals.frozen(pids):
        yield


def test_a_locked_queue_names_the_session_and_leaves_no_waiting_backend(database: str) -> None:
    message = Outbound(queue="ow_locked", body=b"{}")
    with connect(BrokerSettings(url="pgmq://", dsn=database)).publisher() as publisher:
        publisher.publish([message])
        with psycopg.connect(database, application_name="sql-tool") as tool:
            tool.execute("LOCK TABLE pgmq.q_ow_locked IN SHARE MODE")
            cause = rf"sql-tool \(process {tool.info.backend_pid}\) holds a lock on pgmq.q_ow_locked"
            with pytest.raises(BrokerUnavailable, match=cause):
                publisher.publish([message])
            assert run(database, SESSIONS + " AND wait_event_type = 'Lock'") == []
            with pytest.raises(BrokerUnavailable, match=cause):
                queue_health(publisher, ["ow_missing"])
        assert queue_health(publisher, ["ow_locked", "ow_missing"]).depths == {"ow_locked": 1, "ow_missing": None}


class TestPoisonMessages(PoisonMessageContract):
    @pytest.fixture
    def broker(self, database: str) -> Broker:
        return connect(BrokerSettings(url="pgmq://", dsn=database, visibility_timeout_s=60))

    @pytest.fixture
    def redeliver_now(self, database: str) -> Callable[[str], None]:
        def make_visible(queue: str) -> None:
            run(database, sql.SQL("UPDATE {} SET vt = now()").format(sql.Identifier("pgmq", f"q_{queue}")))

        return make_visible


class TestPgmqBroker(BrokerContract):
    @pytest.fixture
    def broker(self, database: str) -> Broker:
        return connect(BrokerSettings(url="pgmq://", dsn=database, visibility_timeout_s=2))

    def delete_queue(self, broker: Broker, queue: str) -> None:
        run(broker.settings.postgres_dsn, "SELECT pgmq.drop_queue(%s)", queue)

    @pytest.mark.parametrize("name", malformed_rows)
    def test_malformed_row_is_dispatched_and_removed(
        self, broker: Broker, database: str, queue: str, name: str
    ) -> None:
        inbox = Inbox()
        with receiving(broker, queue, inbox), broker.publisher() as publisher:
            broker.declare([queue])
            run(database, "SELECT pgmq.send(%s, %s::jsonb)", queue, malformed_rows[name])
            publisher.publish([Outbound(queue=queue, body=b"{}")])
            await_that(lambda: len(inbox.messages) + len(inbox.rejected) == 2, within_s=TIMEOUT_S)
            await_that(lambda: publisher.depth(queue) == 0, within_s=TIMEOUT_S)
        assert all([*inbox.bodies(), *(inbound.body for inbound, _ in inbox.rejected)])

    def test_message_in_progress_is_not_redelivered(self, broker: Broker, database: str, queue: str) -> None:
        """A consumer may hold an order for hours during a database outage; 20 redeliveries would dead-letter it."""
        short_timeout, unacked = connect(replace(broker.settings, visibility_timeout_s=3)), Inbox(settling=False)
        visibility_query = sql.SQL("SELECT read_ct, vt > enqueued_at + interval '7 s' FROM pgmq.{}").format(
            sql.Identifier(f"q_{queue}")
        )
        with short_timeout.publisher() as publisher, receiving(short_timeout, queue, unacked):
            publisher.publish([Outbound(queue=queue, body=b"1")])
            await_that(
                lambda: run(database, visibility_query)[0][1], "the visibility timeout is extended", within_s=TIMEOUT_S
            )
            assert run(database, visibility_query) == [(1, True)]
        assert unacked.bodies() == [b"1"]

    def test_closing_a_consumer_requeues_its_messages_on_old_pgmq(
        self, broker: Broker, database: str, queue: str
    ) -> None:
        """PGMQ before 1.8 has no `set_vt` for an array of IDs."""
        unacked, inbox = Inbox(settling=False), Inbox()
        long_timeout = connect(replace(broker.settings, visibility_timeout_s=3_600))
        with long_timeout.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"%d" % number) for number in range(5)])
        for kind in ("integer", "timestamptz"):
            run(database, sql.SQL("DROP FUNCTION pgmq.set_vt(text, bigint[], {})").format(sql.SQL(kind)))
        with receiving(long_timeout, queue, unacked):
            assert unacked.wait_for(5)
        with receiving(long_timeout, queue, inbox):
            assert inbox.wait_for(5)

    def test_consumer_reconnects_after_its_backend_is_killed(self, broker: Broker, database: str, queue: str) -> None:
        unacked, inbox = Inbox(settling=False), Inbox()
        with broker.publisher() as publisher:
            with receiving(broker, queue, unacked):
                publisher.publish([Outbound(queue=queue, body=b"1")])
                assert unacked.wait_for(1)
                run(database, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid IN (" + SESSIONS + ")")
                assert unacked.wait_for(2), "the message is redelivered after the visibility timeout"
            with receiving(broker, queue, inbox):
                publisher.publish([Outbound(queue=queue, body=b"2")])
                assert inbox.wait_for(2)

    def test_consumer_with_unacknowledged_messages_stops_while_the_server_is_frozen(
        self, broker: Broker, database: str, queue: str
    ) -> None:
        inbox = Inbox(settling=False)
        consumer = broker.consumer([queue], on_unreadable=inbox.reject)
        consumer.start(inbox.accept)
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)
        with frozen(database):
            assert consumer.stop(TIMEOUT_S)

    def test_publish_to_a_frozen_server_times_out_and_recovers(self, broker: Broker, database: str, queue: str) -> None:
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            with frozen(database), pytest.raises(BrokerUnavailable):
                publisher.publish([Outbound(queue=queue, body=b"2")])
            publisher.publish([Outbound(queue=queue, body=b"3")])

    def test_consumer_and_publisher_survive_a_server_restart(
        self, make_postgres: Callable[[], EmbeddedPostgres], queue: str
    ) -> None:
        server, inbox = make_postgres(), Inbox()
        broker = _broker_on(server)
        with broker.publisher() as publisher, receiving(broker, queue, inbox) as consumer:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)
            server.stop()
            with pytest.raises(BrokerUnavailable):
                publisher.publish([Outbound(queue=queue, body=b"lost")])
            await_that(lambda: not consumer.connected, within_s=TIMEOUT_S)
            server.start()
            publisher.publish([Outbound(queue=queue, body=b"2")])
            assert inbox.wait_for(2)
        assert inbox.bodies() == [b"1", b"2"]

    def test_a_consumer_stops_while_the_server_is_down(
        self, make_postgres: Callable[[], EmbeddedPostgres], queue: str
    ) -> None:
        server, inbox = make_postgres(), Inbox()
        broker = _broker_on(server)
        with receiving(broker, queue, inbox) as consumer:
            await_that(lambda: consumer.connected, within_s=TIMEOUT_S)
            server.stop()
            await_that(lambda: not consumer.connected, within_s=TIMEOUT_S)
            assert consumer.stop(TIMEOUT_S)

    def test_pgmq_insert_trigger_wakes_the_consumer(self, broker: Broker, database: str, queue: str) -> None:
        inbox = Inbox()
        broker.declare([queue])
        run(database, "SELECT pgmq.enable_notify_insert(%s, 0)", queue)
        with receiving(broker, queue, inbox):
            row = '{"body": "{}", "content-type": "application/json", "properties": {}}'
            run(database, "SELECT pgmq.send(%s, %s::jsonb)", queue, row)
            assert inbox.wait_for(1)

    def test_message_without_a_notification_is_found_by_polling(
        self, broker: Broker, database: str, queue: str
    ) -> None:
        inbox = Inbox()
        with receiving(broker, queue, inbox):
            row = '{"body": "{}", "content-type": "application/json", "properties": {}}'
            run(database, "SELECT pgmq.send(%s, %s::jsonb)", queue, row)
            assert inbox.wait_for(1)

    def test_messages_requeued_on_close_wake_another_consumer(self, database: str, queue: str) -> None:
        broker = connect(BrokerSettings(url="pgmq://", dsn=database, visibility_timeout_s=60, poll_interval_s=3_600.0))
        first, second = Inbox(settling=False), Inbox()
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"{}")])
        with ExitStack() as stack:
            with receiving(broker, queue, first):
                assert first.wait_for(1)
                stack.enter_context(receiving(broker, queue, second))
            assert second.wait_for(1)

    def test_notification_received_while_reading_another_queue_is_handled(self, broker: Broker, queue: str) -> None:
        first, other = f"{queue}_1", f"{queue}_2"
        received: list[str] = []
        broker_connection = connect(replace(broker.settings, poll_interval_s=3_600.0))._new_connection(consuming=True)
        broker_connection.open()
        broker_connection.consume([first, other], prefetch=5, on_message=lambda name, _message: received.append(name))
        assert not broker_connection.drain()
        with broker.publisher() as publisher:
            publisher.publish([Outbound(queue=first, body=b"{}")])
        assert select.select([broker_connection.transport.link], [], [], TIMEOUT_S)[0]
        broker_connection.transport.ready_queues.add(other)
        assert broker_connection.drain()
        assert received == [first]
        broker_connection.close()

    def test_cleanup_drops_only_old_temporary_queues_without_a_consumer(
        self, broker: Broker, database: str, queue: str
    ) -> None:
        active, abandoned, recent, other = (
            *(f"{TEMPORARY_REPLY_PREFIX}{name}" for name in ("read", "left", "young")),
            "ow_reply_third_party",
        )
        inbox = Inbox()
        with broker.publisher() as publisher, receiving(broker, active, inbox):
            publisher.declare([abandoned, recent, other])
            publisher.publish([Outbound(queue=name, body=b"{}") for name in (active, abandoned, recent, other)])
            assert inbox.wait_for(1)
            run(
                database,
                "UPDATE pgmq.meta SET created_at = created_at - interval '11 minutes' WHERE queue_name <> %s",
                recent,
            )
            assert publisher.delete_abandoned_queues() == 1
            assert [publisher.depth(name) for name in (active, abandoned, recent, other)] == [0, None, 1, 1]
        with broker.publisher() as publisher:
            await_that(lambda: publisher.delete_abandoned_queues() == 1, "the reader is gone", within_s=TIMEOUT_S)

    def test_without_pgmq_the_error_says_what_to_do(self, empty_database: str, queue: str) -> None:
        broker = connect(BrokerSettings(url="pgmq://", dsn=empty_database))
        with pytest.raises(BrokerUnavailable, match="orderwright migrate"):
            broker.declare([queue])

    def test_a_password_with_spaces_and_quotes_works(self, broker: Broker, database: str, queue: str) -> None:
        role, password = f"r{queue}", "it's a 'long\\ one@/"
        run(database, sql.SQL("CREATE ROLE {} LOGIN SUPERUSER PASSWORD {}").format(sql.Identifier(role), password))
        dsn = make_conninfo(database, user=role, password=password)
        try:
            with connect(BrokerSettings(url="pgmq://", dsn=dsn)).publisher() as publisher:
                publisher.publish([Outbound(queue=queue, body=b"1")])
                assert publisher.depth(queue) == 1
        finally:
            run(database, "SELECT pgmq.drop_queue(%s)", queue)
            run(database, sql.SQL("DROP ROLE {}").format(sql.Identifier(role)))

    def test_the_url_itself_may_name_the_database(self, database: str, queue: str) -> None:
        params = conninfo_to_dict(database)
        rest = "&".join(f"{name}={params[name]}" for name in ("host", "port", "user", "password"))
        with connect(BrokerSettings(url=f"pgmq:///{params['dbname']}?{rest}")).publisher() as publisher:
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert publisher.depth(queue) == 1

    def test_reconnections_leak_neither_memory_nor_file_descriptors(self, broker: Broker, queue: str) -> None:
        sizes: list[tuple[int, int]] = []
        for _ in range(3):
            for _ in range(60):
                broker_connection = broker._new_connection(consuming=True)
                session = Session(
                    broker_connection,
                    waker := Waker(),
                    Handlers(on_message=_drop, on_unreadable=_drop, check=accept_all),
                )
                session.open([queue], prefetch=5)
                session.collect()
                waker.close()
            gc.collect()
            sizes.append((len(gc.get_objects()), len(list(Path("/proc/self/fd").iterdir()))))
        assert sizes[2][0] - sizes[1][0] < 1_000, sizes
        assert sizes[2][1] - sizes[1][1] < 30, sizes  # allow for files opened by other threads

    def test_publisher_and_consumer_use_one_connection_each(self, broker: Broker, database: str, queue: str) -> None:
        inbox = Inbox()
        with broker.publisher() as publisher, receiving(broker, queue, inbox):
            publisher.publish([Outbound(queue=queue, body=b"1")])
            assert inbox.wait_for(1)
            assert len(run(database, SESSIONS)) == 2
        await_that(lambda: not run(database, SESSIONS), within_s=TIMEOUT_S)


def _drop(*_: object) -> None:
    """Ignore a message."""


def _broker_on(server: EmbeddedPostgres) -> Broker:
    dsn = server.start().dsn
    with psycopg.connect(dsn) as connection:
        install_pgmq(connection)
    return connect(BrokerSettings(url="pgmq://", dsn=dsn, io_timeout_s=2.0))


@pytest.mark.parametrize("settings", [BrokerSettings(url="pgmq://"), BrokerSettings(url="pgmq://", dsn="host='")])
def test_missing_or_invalid_dsn_is_rejected_before_connecting(settings: BrokerSettings) -> None:
    with pytest.raises(Misconfigured, match="DSN" if settings.dsn else "does not specify a database"):
        connect(settings)


@pytest.mark.parametrize("url", ["redis://x", "sqla+postgresql://x", "filesystem://", "localhost", ""])
def test_unsupported_transport_is_rejected(url: str) -> None:
    with pytest.raises(Misconfigured, match="scheme"):
        connect(BrokerSettings(url=url))


@pytest.mark.parametrize("durable", [True, False])
def test_durable_setting_controls_synchronous_commit(database: str, durable: bool) -> None:
    broker_connection = connect(BrokerSettings(url="pgmq://", dsn=database, durable=durable))._new_connection(
        consuming=False
    )
    broker_connection.open()
    with broker_connection.transport.link.connection() as connection:
        assert connection.execute("SHOW synchronous_commit").fetchone() == ("on" if durable else "off",)
    broker_connection.close()
