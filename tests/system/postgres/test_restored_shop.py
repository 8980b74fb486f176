"""What real processes do with the orders of a restored database, of a snapshot, and of a server that has only restarted."""

import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.kit.faults.postgres import Cluster
from tests.kit.postgres.backups import count_events, execute, run, run_script
from tests.kit.program import Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

UNAVAILABLE = 5
KEY_WINDOW_S = 2


def install(folder: Path, dsn: str, simulator: Simulator, *, orders: int = 1) -> Program:
    program = Program(folder, {"DATABASE_URL": dsn, "ORDERWRIGHT_GATEWAY_URL": simulator.url})
    order_file(folder / "orders.jsonl", orders)
    for command in ("migrate up", "stock receive MAIN TEA 100 --delivery D-1", "submit orders.jsonl"):
        run(program, command)
    return program


def close_order(program: Program, dsn: str, **environment: str) -> None:
    with program.running("worker", DATABASE_URL=dsn, **environment) as worker:
        await_that(lambda: count_events(dsn, "OrderClosed"), within_s=60)
        assert worker.stop().code == 0


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path / "original")) as server:
        yield server


def restore_dump(folder: Path, dsn: str) -> None:
    run_script('psql --quiet --set ON_ERROR_STOP=1 --file dump.sql "$DATABASE_URL"', folder, DATABASE_URL=dsn)


def test_an_order_that_was_cancelled_after_the_dump_is_not_charged(
    database: str, empty_database: str, simulator: Simulator, tmp_path: Path
) -> None:
    program = install(tmp_path, database, simulator)
    run_script('pg_dump "$DATABASE_URL" >dump.sql', tmp_path, DATABASE_URL=database)
    run(program, "orders cancel A-0")
    restore_dump(tmp_path, empty_database)
    restored = Program(tmp_path, {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url})

    assert restored.call("worker").code == UNAVAILABLE
    run(restored, "recover --yes")
    assert restored.call("worker").code == UNAVAILABLE
    run(restored, "orders cancel A-0")
    run(restored, "resume")
    close_order(restored, empty_database)
    assert simulator.rows("SELECT key FROM authorizations") == []


def test_a_reader_at_the_end_of_the_lost_log_gets_every_new_event(
    database: str, empty_database: str, simulator: Simulator, tmp_path: Path
) -> None:
    program = install(tmp_path, database, simulator)
    run_script('pg_dump "$DATABASE_URL" >dump.sql', tmp_path, DATABASE_URL=database)
    order_file(tmp_path / "orders.jsonl", 4)
    run(program, "submit orders.jsonl")
    [(read_up_to,)] = execute(database, "SELECT max(position) FROM events")
    restore_dump(tmp_path, empty_database)

    order_file(tmp_path / "orders.jsonl", 9)
    for command in ("recover --yes", "resume", "submit orders.jsonl"):
        run(program, command, DATABASE_URL=empty_database)
    feed = run(program, f"events --after {read_up_to} --type OrderPlaced", DATABASE_URL=empty_database)
    assert feed.out.count("OrderPlaced") == 8


def test_a_snapshot_repeats_no_call_whose_key_has_expired(
    server: Cluster, simulator: Simulator, tmp_path: Path
) -> None:
    program = install(tmp_path, server.dsn, simulator)
    server.stop()
    shutil.copytree(tmp_path / "original", tmp_path / "snapshot")
    server.start()
    close_order(program, server.dsn)
    simulator.behave(key_ttl_s=0.0, inquiry_ttl_s=10**7)

    with closing(Cluster(tmp_path / "snapshot")) as snapshot:
        has_expired = f"SELECT max(recorded_at) < now() - interval '{KEY_WINDOW_S} s' FROM events"
        await_that(lambda: execute(snapshot.dsn, has_expired) == [(True,)], within_s=60)
        close_order(program, snapshot.dsn, ORDERWRIGHT_GATEWAY_KEY_WINDOW_S=str(KEY_WINDOW_S))
    for table in ("authorizations", "captures", "labels"):
        assert len(simulator.rows(f"SELECT key FROM {table}")) == 1


@pytest.mark.parametrize("command", ["webhook-sender --until-idle", "webhooks test 1", "shops sync main"])
def test_a_command_that_sends_something_refuses_a_copy(database: str, tmp_path: Path, command: str) -> None:
    execute(database, "UPDATE installation SET database_id = 'the original'")
    result = Program(tmp_path, {"DATABASE_URL": database}).call(*command.split())
    assert (result.code, "orderwright resume" in result.err) == (UNAVAILABLE, True), result


def test_the_operator_can_synchronize_a_shop_between_recover_and_resume(
    database: str, simulator: Simulator, tmp_path: Path
) -> None:
    program = install(tmp_path, database, simulator)
    execute(database, "UPDATE installation SET events_oid = 1")
    run(program, "recover --yes")
    assert program.call("shops", "sync", "unknown").code != UNAVAILABLE
