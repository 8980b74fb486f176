"""Two installations, such as production and staging, have the same `outbox_url`."""

import json
from contextlib import ExitStack, contextmanager
from datetime import timedelta

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright import outbox
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime, doctor, processes
from orderwright.infrastructure.outbox import guard
from orderwright.infrastructure.postgres.ownership import UsedByAnotherDatabase
from tests.kit.program import order_line
from tests.kit.waiting import await_that


@pytest.fixture
def application(empty_database):
    with psycopg.connect(empty_database, autocommit=True) as connection:
        outbox.create_table(connection)
        yield connection


@pytest.fixture
def copy(postgres_server, database):
    with contextmanager(postgres_server._database)(template=conninfo_to_dict(database)["dbname"]) as dsn:
        yield dsn


@pytest.fixture
def start(copy, empty_database, tmp_path):  # the processes must end before the copy is dropped
    """Return a function that builds an intake process, and returns its runtime and its forwarder."""
    with ExitStack() as stack:

        def build(dsn):
            settings = Settings(database_url=dsn, outbox_url=empty_database, accept_data_loss=True, data_dir=tmp_path)
            runtime = stack.enter_context(Runtime(settings))
            return runtime, processes.intake_process(runtime)._forwarder

        yield build


def submit(application, order_id):
    with application.transaction():
        outbox.submit(application, json.loads(order_line(order_id)))


def test_a_second_database_forwards_nothing(application, start, database, copy):
    _, production = start(database)
    production.forward_batch()
    submit(application, "o1")
    _, staging = start(copy)
    with pytest.raises(UsedByAnotherDatabase):
        staging.forward_batch()
    _, second_process = start(database)
    assert second_process.forward_batch() == 1


def test_doctor_counts_the_pending_orders_until_the_outbox_can_be_replaced(application, start, database):
    runtime, forwarder = start(database)
    submit(application, "o1")
    [before] = doctor._outbox(runtime.storage)
    forwarder.forward_batch()
    [after] = doctor._outbox(runtime.storage)
    assert (before.why, after.why) == ("pending orders: 1", "pending orders: 0")


def stop(runtime, application):
    runtime.__exit__(None, None, None)
    locks = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND objid = 'orderwright_outbox'::regclass"
    await_that(lambda: not application.execute(locks).fetchall())


def test_a_lasting_refusal_outlasts_a_restart_of_the_owner_until_a_take_over(application, start, database, copy):
    first, production = start(database)
    production.forward_batch()
    second, staging = start(copy)
    with pytest.raises(UsedByAnotherDatabase):
        staging.forward_batch()
    second.storage.store().pool.execute("UPDATE service_claims SET first_refused_at = now() - interval '5 min'")
    assert [finding.state for each in (first, second) for finding in doctor._outbox(each.storage)] == ["ok", "fail"]

    stop(first, application)
    submit(application, "o1")
    with pytest.raises(UsedByAnotherDatabase):
        staging.forward_batch()
    second.messaging.take_over()
    assert staging.forward_batch() == 1

    submit(application, "o2")
    _, restarted = start(database)  # both are admitted now
    assert restarted.forward_batch() == 1


@pytest.mark.parametrize("old_host", ["stopped", "silent"])
def test_a_restored_database_needs_no_person(application, start, database, copy, monkeypatch, old_host):
    runtime, old = start(database)
    old.forward_batch()
    if old_host == "stopped":
        stop(runtime, application)
    else:
        monkeypatch.setattr(guard, "TTL", timedelta(0))
    submit(application, "o1")
    _, restored = start(copy)
    assert restored.forward_batch() == 1
