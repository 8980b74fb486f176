"""Tests for a rebuild that uses a child process."""

import multiprocessing
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest

from orderwright.application.pipeline.ports.projector import RebuildInProgress
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.projections import PostgresRebuild, bulk_load, parallel_load, status, verify
from orderwright.workers.projector.replay import replay
from tests.kit.event_histories import generate_history, store_events
from tests.kit.faults.signals import children_of
from tests.kit.postgres.projections import (
    ORDER_MODEL_NAMES,
    STOCK_MODEL_NAMES,
    catch_up,
    execute,
    insert_unknown_event,
    tables,
)
from tests.kit.waiting import await_that

BLOCKED = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


def always_use_a_child(monkeypatch) -> None:
    monkeypatch.setattr(parallel_load, "MIN_EVENTS", 1)
    monkeypatch.setattr(parallel_load, "usable_cores", lambda: 2)


@pytest.fixture(autouse=True)
def later_events(database, monkeypatch):
    always_use_a_child(monkeypatch)
    history = generate_history(21, 400).appended
    store_events(database, history[:300])
    catch_up(database)
    return history[300:]


@pytest.fixture
def filled_by_parent(monkeypatch) -> set[str]:
    names = set()
    fill = bulk_load.BulkLoader.fill

    def record(loader, *, up_to):
        names.add(loader.tables.model.name)
        fill(loader, up_to=up_to)

    monkeypatch.setattr(bulk_load.BulkLoader, "fill", record)
    return names


@contextmanager
def blocked_child(dsn: str):
    """Yield a rebuild and the ID of its child, which waits for a table lock."""
    others = set(children_of(os.getpid()))
    with psycopg.connect(dsn) as blocker, PostgresRebuild(dsn, page=20) as rebuild:
        blocker.execute("LOCK orderwright_build.stock_levels_v1")
        (child,) = set(children_of(os.getpid())) - others
        await_that(lambda: execute(dsn, BLOCKED), within_s=30)
        yield rebuild, child
        blocker.rollback()


def fill_all(rebuild: PostgresRebuild) -> None:
    while len(set(rebuild.fill())) > 1:
        pass


def assert_resumes(dsn: str) -> None:
    await_that(lambda: {line.state for line in status(dsn)} == {"running"}, within_s=30)
    assert {line.rebuilds for line in status(dsn)} == {0}
    before = tables(dsn)
    assert {outcome.reason for outcome in replay(PostgresRebuild(dsn, resume="required"))} == {""}
    assert tables(dsn) == before


def test_a_replay_in_a_thread_reproduces_the_rows(database, filled_by_parent) -> None:
    before = tables(database)
    with ThreadPoolExecutor(1) as thread:
        outcomes = thread.submit(replay, PostgresRebuild(database, page=30)).result()
    assert {(outcome.resumed_from, outcome.reason) for outcome in outcomes} == {(0, "")}
    assert filled_by_parent == {"order_summary", "attention"}
    assert tables(database) == before


def test_the_child_reads_audited_events_of_every_type(database) -> None:
    execute(
        database,
        """INSERT INTO events (stream, version, type, schema, data, meta, recorded_at)
           SELECT stream, 1000, type, schema, data, jsonb_build_object('audit', type, 'actor', 'cli:test'), recorded_at
           FROM events WHERE type = 'AuthorizationStarted' LIMIT 1""",
    )
    replay(PostgresRebuild(database))
    assert execute(database, "SELECT type FROM decisions_v1 WHERE who = 'cli:test'") == [("AuthorizationStarted",)]


def test_the_parent_applies_later_events_and_excludes_other_rebuilds(database, later_events) -> None:
    with PostgresRebuild(database, page=30) as rebuild:
        with pytest.raises(RebuildInProgress):
            replay(PostgresRebuild(database, ["overview"]))
        store_events(database, later_events)
        catch_up(database)
        live = tables(database)
        fill_all(rebuild)
        assert {outcome.reason for outcome in rebuild.switch()} == {""}
    assert tables(database) == live


def test_an_unknown_stock_event_stops_the_projections_of_the_child(database) -> None:
    insert_unknown_event(database, "stock-berlin+new")
    stopped = {outcome.name for outcome in replay(PostgresRebuild(database)) if "OrderTeleported" in outcome.reason}
    assert stopped == set(STOCK_MODEL_NAMES)


def test_both_processes_set_a_damaged_order_aside(database) -> None:
    insert_unknown_event(database, "order-order.1")
    outcomes = replay(PostgresRebuild(database))
    assert [outcome.name for outcome in outcomes if "order.1" in outcome.damaged_orders] == ORDER_MODEL_NAMES


def test_a_stopped_replay_saves_the_progress_of_both_processes(database) -> None:
    with blocked_child(database) as (rebuild, child):
        rebuild.fill()
    assert child not in children_of(os.getpid())
    assert all(line.build_position for line in status(database))
    assert_resumes(database)


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_dead_or_frozen_child_fails_the_replay(database, fault) -> None:
    def run() -> None:
        with blocked_child(database) as (rebuild, child):
            os.kill(child, fault)
            if fault == signal.SIGSTOP:  # as the server does after the idle timeout
                execute(database, f"SELECT pg_terminate_backend(pid) FROM ({BLOCKED}) AS blocked")
            fill_all(rebuild)

    with pytest.raises(StoreUnavailable, match="child process of the replay failed"):
        run()
    assert_resumes(database)


def die_while_the_child_works(dsn: str) -> None:
    always_use_a_child(pytest.MonkeyPatch())
    with blocked_child(dsn):
        os.kill(os.getpid(), signal.SIGKILL)


def test_a_killed_parent_leaves_no_writer(database) -> None:
    parent = multiprocessing.get_context("spawn").Process(target=die_while_the_child_works, args=(database,))
    parent.start()
    parent.join(60)
    assert parent.exitcode == -signal.SIGKILL
    await_that(lambda: {line.state for line in status(database)} == {"running"}, within_s=30)
    assert {line.build_position for line in status(database)} == {0}
    assert_resumes(database)
    assert verify(database) == []
