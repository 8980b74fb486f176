"""Test the transactional outbox, which moves orders from the shop's own database to the event store."""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from uuid import uuid4

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import dict_row
from werkzeug.test import Client

from orderwright import Refusal, StoreUnavailable, outbox
from orderwright.application.back_office.doctor import messaging
from orderwright.application.pipeline.ports.dead_letters import Filter
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.pipeline.submission import MAX_BYTES
from orderwright.application.support.diagnostics import failpoints
from orderwright.application.support.diagnostics.trace_context import use_traceparent
from orderwright.entrypoints.bootstrap import Runtime, order_intake, processes
from orderwright.entrypoints.bootstrap.web import metrics_application
from orderwright.infrastructure.outbox.reader import PostgresOutbox
from orderwright.infrastructure.postgres.database import Database
from orderwright.workers.intake.outbox_forwarder import RETENTION, OutboxForwarder
from tests.kit.docs.page import Page
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that


@pytest.fixture
def connection(empty_database):
    with psycopg.connect(empty_database, autocommit=True) as connection:
        outbox.create_table(connection)
        yield connection


@pytest.fixture
def runtime(database, empty_database, tmp_path):
    settings = Settings(database_url=database, outbox_url=empty_database, accept_data_loss=True, data_dir=tmp_path)
    with Runtime(settings) as runtime:
        yield runtime


@pytest.fixture
def forwarder(runtime):
    return processes.outbox_forwarder(runtime)


def placed(dsn):
    with psycopg.connect(dsn) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position")
        return [stream.removeprefix("order-") for (stream,) in rows]


def rows(connection):
    return connection.execute("SELECT order_id, state, document FROM orderwright_outbox ORDER BY id").fetchall()


def test_only_committed_orders_are_forwarded_once_and_their_documents_are_cleared(connection, forwarder, database):
    with connection.transaction(force_rollback=True):
        outbox.submit(connection, order_line(1))
    with connection.transaction():
        with pytest.raises(Refusal, match="total"):
            outbox.submit(connection, order_line(2, total=1))
        assert outbox.submit(connection, order_line(3).decode()) == "A-3"
        outbox.submit(connection, json.loads(order_line(3)))
    forwarder.forward_batch()
    assert placed(database) == ["A-3"]
    assert rows(connection) == [("A-3", "accepted", None)] * 2
    assert outbox.status(connection, "A-1") is None


def test_the_status_accepts_the_uuid_that_was_submitted(connection):
    order_id = uuid4()
    outbox.submit(connection, json.loads(order_line(1)) | {"order_id": order_id})
    assert outbox.status(connection, order_id).state == "pending"


def test_rows_that_are_forwarded_together_are_checkouts(connection, forwarder, runtime):
    for number in (1, 2):
        outbox.submit(connection, order_line(number))
    forwarder.forward_batch()
    assert [queue.is_checkout for queue in runtime.storage.store().due_queues()] == [True]


def test_the_order_continues_the_checkouts_trace(connection, forwarder, runtime):
    with use_traceparent(traceparent := f"00-{'a' * 32}-{'b' * 16}-01"):
        outbox.submit(connection, order_line(1))
    forwarder.forward_batch()
    assert runtime.storage.store().read_orders(["A-1"])[0].meta.traceparent == traceparent


def test_a_late_commit_neither_blocks_later_orders_nor_is_skipped(connection, empty_database, forwarder, database):
    with psycopg.connect(empty_database, row_factory=dict_row, cursor_factory=psycopg.RawCursor) as slow:
        outbox.submit(slow, order_line(1))
        outbox.submit(connection, order_line(2))
        forwarder.forward_batch()
        assert outbox.status(slow, "A-1").state == "pending"
    forwarder.forward_batch()
    assert placed(database) == ["A-2", "A-1"]


def test_a_forwarder_skips_the_rows_that_another_has_locked(connection, empty_database, forwarder, database):
    def forward_another_order_and_fail(_documents):
        outbox.submit(connection, order_line(2))
        assert forwarder.forward_batch() == 1
        raise StoreUnavailable("the event store is down")

    outbox.submit(connection, order_line(1))
    with closing(Database(empty_database)) as other, pytest.raises(StoreUnavailable, match="event store"):
        PostgresOutbox(other).process_batch(forward_another_order_and_fail)
    forwarder.forward_batch()
    assert placed(database) == ["A-2", "A-1"]


def test_a_rejection_is_recorded_once_even_after_a_crash(connection, forwarder, runtime, monkeypatch):
    conflicting = order_line(1, note="different")
    outbox.submit(connection, order_line(1))
    outbox.submit(connection, conflicting)
    monkeypatch.setattr(failpoints, "_plan", failpoints.Plan(failpoints.read_plan("before_outbox_commit:raise@1")))
    with pytest.raises(failpoints.InjectedFault):
        forwarder.forward_batch()
    forwarder.forward_batch()
    assert rows(connection) == [("A-1", "accepted", None), ("A-1", "rejected", None)]
    status, dead_letters = outbox.status(connection, "A-1"), runtime.storage.dead_letters()
    assert "different content" in status.errors[0].reason
    [record] = dead_letters.get([status.dead_letter_id])
    assert (record.body, record.deaths, dead_letters.count(Filter())) == (conflicting, 1, 1)
    assert record.owner, "the dead letter must be encrypted"


def test_invalid_rows_from_other_languages_do_not_block_the_outbox(connection, forwarder, runtime, database):
    card, huge = order_line(1, payment={"token": "4242424242424242"}), b"x" * (MAX_BYTES + 5)
    documents = [card, b"", b"\xff\x00", b"null", b"[" * 5000, order_line(1, **{"\0": 1}), huge, huge, order_line(2)]
    for number, document in enumerate(documents):
        connection.execute("INSERT INTO orderwright_outbox (order_id, document) VALUES (%s, %s)", [number, document])
    assert [forwarder.forward_batch(), forwarder.forward_batch()] == [8, 1], "a batch has a size limit"
    assert placed(database) == ["A-2"]
    [record] = runtime.storage.dead_letters().get([outbox.status(connection, "0").dead_letter_id])
    assert b"42424242" not in record.body


def test_the_forwarder_waits_for_the_table_and_for_the_intake_to_open(empty_database, runtime, database):
    polls, is_open = threading.Semaphore(0), threading.Event()

    def poll():
        polls.release()
        return is_open.is_set()

    storage = runtime.storage
    forwarder = OutboxForwarder(
        storage.outbox(), order_intake.intake(runtime), storage.dead_letters().add, is_open=poll
    )
    with ThreadPoolExecutor() as pool, psycopg.connect(empty_database, autocommit=True) as connection:
        running = pool.submit(forwarder.run)
        try:
            assert all(polls.acquire(timeout=30) for _ in range(2))
            outbox.create_table(connection)
            outbox.submit(connection, order_line(1))
            assert forwarder.forward_batch() == 0
            is_open.set()
            await_that(lambda: placed(database) == ["A-1"], within_s=30)
        finally:
            forwarder.stop()
        running.result()


def test_old_pending_orders_are_reported_and_never_pruned(connection, forwarder, runtime):
    table = runtime.storage.outbox()
    outbox.submit(connection, order_line(1))
    forwarder.forward_batch()
    outbox.submit(connection, order_line(2))
    assert [finding.state for finding in messaging.outbox(table)] == ["ok"]
    connection.execute("UPDATE orderwright_outbox SET created_at = now() - interval '1 year'")
    assert (table.prune(RETENTION), table.prune(timedelta(0))) == (0, 1)
    assert [finding.state for finding in messaging.outbox(table)] == ["fail"]


def test_metrics_report_the_backlog_without_an_intake_and_survive_a_blocked_outbox(connection, runtime, monkeypatch):
    def scrape():
        lines = Client(metrics_application(runtime)).get().text.splitlines()
        samples = (line.removeprefix("orderwright_").rpartition(" ") for line in lines if not line.startswith("#"))
        return {name: float(value) for name, _, value in samples if name.startswith(("outbox", "database"))}

    outbox.submit(connection, order_line(1))
    connection.execute("UPDATE orderwright_outbox SET created_at = now() - interval '1 hour'")
    with connection.transaction(), monkeypatch.context() as patch:
        patch.setattr("orderwright.infrastructure.outbox.reader.BACKLOG_TIMEOUT_S", 0.05)
        connection.execute("LOCK orderwright_outbox")
        assert scrape() == {"database_up": 1, "outbox_up": 0}
    metrics = scrape()
    assert metrics.pop("outbox_lag_seconds") >= 3600
    assert metrics == {"database_up": 1, "outbox_up": 1, "outbox_pending_orders": 1}


def test_the_documented_privileges_are_required_and_sufficient(connection, empty_database):
    role = f"forwarder_{uuid4().hex}"
    connection.execute(f"CREATE ROLE {role}; GRANT SELECT (state, created_at) ON orderwright_outbox TO {role}")
    outbox.submit(connection, order_line(1))
    with closing(Database(make_conninfo(empty_database, options=f"-c role={role}"))) as database:
        table = PostgresOutbox(database)
        with pytest.raises(StoreUnavailable, match="needs SELECT, UPDATE and DELETE"):
            list(messaging.outbox(table))
        assert table.backlog()[0] == 1
        connection.execute(f"GRANT SELECT, UPDATE, DELETE ON orderwright_outbox TO {role}")
        table.process_batch(lambda batch: dict.fromkeys(batch, outbox.OutboxStatus(state="accepted")))
        assert table.prune(timedelta(0)) == 1
    connection.execute(f"DROP OWNED BY {role}; DROP ROLE {role}")


def test_sqlalchemy_submits_in_the_sessions_transaction(empty_database):
    pytest.importorskip("sqlalchemy", reason="runs in `make lowest`")
    from sqlalchemy import NullPool, create_engine
    from sqlalchemy.orm import Session

    engine = create_engine("postgresql+psycopg://", connect_args=conninfo_to_dict(empty_database), poolclass=NullPool)
    with engine.begin() as connection:
        outbox.create_table(connection)
    with Session(engine) as session:
        outbox.submit(session, order_line(1))
        session.rollback()
        outbox.submit(session, order_line(2))
        session.commit()
        assert (outbox.status(session, "A-1"), outbox.status(session, "A-2").state) == (None, "pending")
    with pytest.raises(TypeError, match="cannot use this Engine"):
        outbox.submit(engine, order_line(3))


def test_a_sqlalchemy_session_with_several_engines_submits_on_the_models_connection(
    connection, empty_database, database
):
    pytest.importorskip("sqlalchemy", reason="runs in `make lowest`")
    from sqlalchemy import Column, Integer, NullPool, create_engine
    from sqlalchemy.orm import Session, declarative_base

    class Order(declarative_base()):
        __tablename__ = "shop_orders"
        id = Column(Integer, primary_key=True)

    shop, other = (
        create_engine("postgresql+psycopg://", connect_args=conninfo_to_dict(url), poolclass=NullPool)
        for url in (empty_database, database)
    )
    with Session(other, binds={Order: shop}) as session:
        for number, end in enumerate([session.rollback, session.commit]):
            outbox.submit(session.connection(bind_arguments={"mapper": Order}), order_line(number))
            end()
    with Session(shop, binds={Order: other}) as session, session.begin():  # the default engine has the outbox
        outbox.submit(session, order_line(2))
    assert [row[0] for row in rows(connection)] == ["A-1", "A-2"]
    with Session(binds={Order: shop}) as session, pytest.raises(TypeError, match=r"no default engine.*bind_arguments"):
        outbox.submit(session, order_line(3))


def test_async_psycopg_and_sqlalchemy_submit_in_their_transaction(connection, empty_database):
    pytest.importorskip("sqlalchemy", reason="runs in `make lowest`")
    from sqlalchemy import NullPool
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

    async def submit():
        arguments = conninfo_to_dict(empty_database)
        engine = create_async_engine("postgresql+psycopg://", connect_args=arguments, poolclass=NullPool)
        async with await psycopg.AsyncConnection.connect(empty_database) as plain, AsyncSession(engine) as session:
            for number, target in enumerate([plain, session]):
                with pytest.raises(TypeError, match="call submit_async"):
                    outbox.submit(target, order_line(9))
                await outbox.submit_async(target, order_line(9))
                await target.rollback()
                await outbox.submit_async(target, order_line(number))
                await target.commit()
                with pytest.raises(TypeError, match="call status_async"):
                    outbox.status(target, "A-9")
                assert await outbox.status_async(target, "A-9") is None
                assert await outbox.status_async(target, f"A-{number}") == outbox.OutboxStatus(state="pending")
        with pytest.raises(TypeError, match="with a synchronous connection, call status"):
            await outbox.status_async(connection, "A-0")

    asyncio.run(submit())
    assert [row[0] for row in rows(connection)] == ["A-0", "A-1"]


def test_the_guide_works_through_the_cli(tmp_path, database, empty_database):
    program = Program(tmp_path, {"DATABASE_URL": database, "ORDERWRIGHT_OUTBOX_URL": empty_database})
    [finding] = [row for row in program.call("doctor", "--json").json() if row["check"] == "outbox"]
    assert "no table orderwright_outbox" in finding["why"]
    with psycopg.connect(empty_database, autocommit=True) as connection:
        connection.execute(program.call("migrate", "sql", "--outbox").out)
        connection.execute("CREATE TABLE baskets (id int, submitted bool)")
        names = {"connection": connection, "basket_id": 1, "order": json.loads(order_line(1))}
        *examples, _producer = Page("docs/how-to/submit-orders.md").blocks("python")
        exec("\n".join(examples), names)
        outbox.submit(connection, order_line(1, note="different"))
        with program.running("intake") as intake:
            intake.await_output("an order from the outbox was rejected")
            assert intake.stop().code == 0
    assert placed(database) == ["A-1"]
    assert "different content" in program.call("dlq", "list", "--json").out
