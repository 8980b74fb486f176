"""Order commands, signal handling and exit codes of real processes."""

import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.program import Program, order_file, order_line
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process


def test_held_order_resumes_when_released(program: Program, tmp_path: Path) -> None:
    order_file(tmp_path / "o.jsonl", 1)
    program.call("submit", "o.jsonl")
    assert program.call("orders", "hold", "A-0", "--reason", "OTHER", "--note", "wait").code == 0
    assert program.call("jobs", "list", "--json").json() == []
    assert program.call("orders", "release", "A-0").code == 0
    assert [run["step"] for run in program.call("jobs", "list", "--json").json()] == ["risk"]
    assert "nothing to do" in program.call("orders", "release", "A-0").err
    assert program.call("orders", "cancel", "A-0", "--reason", "customer").code == 0
    assert program.call("orders", "hold", "A-0").code == 3
    assert program.call("orders", "cancel", "NOBODY").code == 3
    assert program.call("orders", "cancel", "no\torder").code == 2


def test_orders_show_includes_the_address_and_notes(program: Program, tmp_path: Path) -> None:
    address = {"name": "Ada", "street": "Weg 1", "city": "Köln", "postal_code": "50667", "country": "DE"}
    (tmp_path / "o.jsonl").write_bytes(order_line(1, ship_to=address, note="Ring at the neighbour's"))
    program.call("submit", "o.jsonl")
    assert "--note: must have a visible character" in program.call("orders", "hold", "A-1", "--note", "\x1b[2J").err
    program.call("orders", "hold", "A-1", "--note", "waits for a call")
    shown = program.call("orders", "show", "A-1").out
    assert "Ada, Weg 1, 50667 Köln, DE" in shown
    assert "Ring at the neighbour's" in shown
    assert "waits for a call" in shown
    placed, held = program.call("orders", "show", "A-1", "--json").json()["events"]
    assert placed["data"]["person"] == {"customer_id": "C-1", "ship_to": address, "note": "Ring at the neighbour's"}
    assert (held["data"]["reason"], held["data"]["note"]) == ("OTHER", "waits for a call")


def test_free_order_closes_as_paid_without_payment_calls(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    program.call("stock", "receive", "MAIN", "TEA", "1", "--delivery", "D-1")
    gift = {"lines": [{"sku": "TEA", "quantity": 1, "amount": 0}], "total": 0}
    (tmp_path / "o.jsonl").write_bytes(order_line(1, **gift))
    with program.running("worker", "--gateway-url", simulator.url):
        assert program.call("submit", "o.jsonl").code == 0
        await_that(lambda: program.call("orders", "show", "A-1", "--json").json()["outcome"] == "delivered")
    assert program.call("orders", "show", "A-1", "--json").json()["payment"] == "paid"
    operations = {row["operation"] for row in simulator.rates()}
    assert operations
    assert not operations & {"authorize", "capture", "void"}
    assert program.call("reconcile", "--gateway-url", simulator.url).code == 0


def test_a_delivery_is_counted_once(program: Program) -> None:
    first, second = (program.call("stock", "receive", "MAIN", "TEA", "5", "--delivery", "D-1") for _ in range(2))
    assert "received 5" in first.err
    assert "already recorded" in second.err
    with program.running("projector"):
        await_that(lambda: [row["on_hand"] for row in program.call("stock", "show", "--json").json()] == [5])


def test_missing_jobs_are_detected_and_rebuilt(program: Program, database: str, tmp_path: Path) -> None:
    import psycopg

    order_file(tmp_path / "o.jsonl", 700)
    program.call("submit", "o.jsonl")
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("DELETE FROM step_runs WHERE order_id <> 'A-5'")
    audit = program.call("jobs", "audit", "--json")
    assert (audit.code, len(audit.json())) == (1, 699)
    assert "P26" in [entry["promise"] for entry in program.call("doctor", "--json").json() if entry["state"] == "fail"]
    rebuilt = program.call("jobs", "rebuild", "--json")
    assert rebuilt.json() == {"orders": 700, "wanted": 700, "missing": 699, "reservations": 0}
    assert program.call("jobs", "audit").code == 0


def test_worker_shuts_down_in_time_without_its_database(
    standalone: Program, simulator: Simulator, make_postgres: Callable[[], EmbeddedPostgres], tmp_path: Path
) -> None:
    server = make_postgres()
    dsn = server.start().dsn
    migrate.up(dsn)
    standalone.environment |= MASTER_KEY_ENV
    order_file(tmp_path / "o.jsonl", 5)
    standalone.call("submit", "o.jsonl", DATABASE_URL=dsn)
    arguments = ("worker", "--gateway-url", simulator.url, "--drain-timeout", "3")
    with standalone.running(*arguments, DATABASE_URL=dsn) as worker:
        worker.await_output("registered")
        server.stop()
        worker.await_output("store unavailable")
        result = worker.stop()
    assert result.code in (0, 1)
    assert "drained" in result.err or "grace period expired" in result.err  # it may be waiting for a connection


@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGINT, 130), pytest.param(signal.SIGTERM, 143, marks=pytest.mark.night)]
)
def test_second_signal_exits_immediately(
    standalone: Program,
    simulator: Simulator,
    make_postgres: Callable[[], EmbeddedPostgres],
    number: signal.Signals,
    code: int,
) -> None:
    server = make_postgres()
    dsn = server.start().dsn
    migrate.up(dsn)
    standalone.environment |= MASTER_KEY_ENV
    # The drain waits for the database only until the lease expires.
    with standalone.running(
        "worker", "--gateway-url", simulator.url, "--drain-timeout", "600", DATABASE_URL=dsn, ORDERWRIGHT_LEASE_S="60"
    ) as worker:
        worker.await_output("registered")
        server.stop()
        worker.await_output("store unavailable")
        worker.process.send_signal(number)
        worker.await_output("draining")
        await_that(lambda: worker.process.send_signal(number) or worker.process.poll() is not None)
        assert worker.stop(number).code == code


def test_worker_lists_all_missing_settings(program: Program) -> None:
    result = program.call("worker")
    assert result.code == 3
    assert "payment_service (stripe, " in result.err
    assert "risk_service (none, rules, " in result.err


def test_unmigrated_database_error_suggests_migrate_up(standalone: Program, empty_database: str) -> None:
    result = standalone.call("orders", "list", DATABASE_URL=empty_database)
    assert result.code == 3
    assert "orderwright migrate up" in result.err
    assert standalone.call("migrate", "check", DATABASE_URL=empty_database).code == 1
    assert standalone.call("migrate", "up", DATABASE_URL=empty_database).code == 0
    assert standalone.call("migrate", "check", DATABASE_URL=empty_database).code == 0
    states = standalone.call("migrate", "status", "--json", DATABASE_URL=empty_database).json()
    assert {line["state"] for line in states} == {"applied"}
