"""Running processes apply setting changes without a restart, and keep the last valid ones during an outage."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
import pytest

from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.settings_store import PostgresSettings
from tests.kit.program import BackgroundProcess, Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

SETTINGS_APPLIED = "settings in force"


def ready(database: str, step: str, *, attempts: int | None = None) -> int:
    """Count a step's ready runs, optionally only those with the given number of attempts."""
    with psycopg.connect(database) as connection:
        return scalar(
            connection,
            "SELECT count(*) FROM step_runs WHERE step = %s AND state = 'ready' AND attempts = coalesce(%s, attempts)",
            step,
            attempts,
        )


def scalar(connection: psycopg.Connection[Any], query: str, *arguments: object) -> int:
    return int(connection.execute(query, arguments).fetchall()[0][0])


def replace_settings(database: str, **values: Any) -> None:
    """Replace all live settings directly in the store, which is faster than the CLI."""
    with closing(PostgresSettings(database)) as store:
        store.change(store.read().version, values, who="a test", why="a test", request=uuid4().hex)


@pytest.fixture
def roles(
    program: Program, simulator: Simulator, tmp_path: Path
) -> Iterator[tuple[BackgroundProcess, BackgroundProcess]]:
    """A running worker and relay, with stock and a file of ten orders."""
    program.call("stock", "receive", "MAIN", "TEA", "100", "--delivery", "D-1")
    order_file(tmp_path / "o.jsonl", 10)
    with ExitStack() as stack:
        worker = stack.enter_context(program.running("worker", "--gateway-url", simulator.url, "--threads", "2"))
        relay = stack.enter_context(program.running("relay"))
        worker.await_output("registered")
        yield worker, relay


def test_paused_step_does_not_run_until_resumed(
    program: Program, simulator: Simulator, database: str, roles: tuple[BackgroundProcess, BackgroundProcess]
) -> None:
    def captures() -> int:
        return int(simulator.rows("SELECT count(*) FROM captures")[0][0])

    assert program.call("settings", "set", "paused=capture", "--reason", "the bank is down").code == 0
    for role in roles:
        role.await_output(SETTINGS_APPLIED)
    program.call("submit", "o.jsonl")
    await_that(lambda: ready(database, "capture", attempts=0) == 10)
    assert captures() == 0
    report = program.call("doctor", "--json")
    assert "the bank is down" in next(finding["why"] for finding in report.json() if finding["check"] == "paused steps")
    assert program.call("settings", "unset", "paused", "--reason", "it is back").code == 0
    await_that(lambda: captures() == 10)
    with psycopg.connect(database) as connection:
        assert scalar(connection, "SELECT count(*) FROM events WHERE type = 'StepFailed'") == 0


def test_pausing_a_step_releases_queued_calls_without_using_attempts(
    program: Program, simulator: Simulator, database: str, roles: tuple[BackgroundProcess, BackgroundProcess]
) -> None:
    simulator.behave(latency_of={"authorize": {"fixed_ms": 2000}})
    program.call("submit", "o.jsonl")
    await_that(lambda: simulator.rows("SELECT count(*) FROM calls WHERE operation = 'authorize'") != [(0,)])
    replace_settings(database, paused=["authorize"])
    roles[0].await_output(SETTINGS_APPLIED)
    await_that(lambda: not running(database, "authorize"))
    waiting = ready(database, "authorize", attempts=0)
    assert waiting > 0
    assert waiting == ready(database, "authorize")
    simulator.behave(latency_of={})
    replace_settings(database)
    await_that(lambda: not ready(database, "authorize") and not running(database, "authorize"))


def running(database: str, step: str) -> int:
    with psycopg.connect(database) as connection:
        return scalar(connection, "SELECT count(*) FROM step_runs WHERE step = %s AND state = 'running'", step)


def test_thresholds_and_threads_change_under_a_running_worker(
    program: Program, simulator: Simulator, database: str, roles: tuple[BackgroundProcess, BackgroundProcess]
) -> None:
    replace_settings(database, breaker_minimum_calls=2, breaker_failure_rate=1.0, call_threads=8)
    roles[0].await_output(SETTINGS_APPLIED)
    simulator.behave(faults={"error_before": 1.0})
    program.call("submit", "o.jsonl")
    await_that(lambda: breaker_state(database, "risk") in {"open", "half_open"})
    simulator.behave(faults={})
    await_that(lambda: simulator.rows("SELECT count(*) FROM captures") == [(10,)], within_s=60)


def test_rate_limit_is_shared_by_all_workers(
    program: Program, simulator: Simulator, database: str, roles: tuple[BackgroundProcess, BackgroundProcess]
) -> None:
    replace_settings(database, rates={"risk": 0.1})
    with program.running("worker", "--gateway-url", simulator.url) as second:
        for worker in (roles[0], second):
            worker.await_output(SETTINGS_APPLIED)
        program.call("submit", "o.jsonl")
        await_that(lambda: simulator.rows("SELECT count(*) FROM calls") != [(0,)])
        assert ready(database, "risk", attempts=0) >= 5
        replace_settings(database)
        await_that(lambda: ready(database, "risk") == 0)


def breaker_state(database: str, dependency: str) -> str:
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT state FROM breakers WHERE dependency = %s", [dependency]).fetchall()
    return str(rows[0][0]) if rows else "closed"


def test_closed_intake_rejects_orders_until_reopened(program: Program, tmp_path: Path, database: str) -> None:
    order_file(tmp_path / "o.jsonl", 3)
    replace_settings(database, intake_open=False)
    refused = program.call("submit", "o.jsonl", "--json")
    assert (refused.code, refused.json()["accepted"]) == (5, 0)
    assert "order intake is closed" in refused.err
    assert "intake" in {
        finding["check"] for finding in program.call("doctor", "--json").json() if finding["state"] == "warn"
    }
    replace_settings(database)
    assert program.call("submit", "o.jsonl", "--json").json()["accepted"] == 3


def test_worker_keeps_its_settings_while_the_store_is_unavailable(
    make_postgres: Callable[[], EmbeddedPostgres], simulator: Simulator, tmp_path: Path
) -> None:
    server = make_postgres()
    database = server.start().dsn
    migrate.up(database)
    program = Program(tmp_path, {"DATABASE_URL": database})
    replace_settings(database, paused=["risk"])
    with program.running("worker", "--gateway-url", simulator.url) as worker:
        worker.await_output("registered")
        server.stop()
        worker.await_output("the settings store is unavailable")
        server.start()
        worker.await_output("the settings store is available again")
        assert worker.has_output(SETTINGS_APPLIED)
        assert worker.stop().code == 0


def test_worker_starts_with_cached_settings_if_the_store_is_unavailable(
    program: Program, simulator: Simulator, tmp_path: Path, database: str
) -> None:
    replace_settings(database, paused=["risk"])
    with program.running("worker", "--gateway-url", simulator.url) as worker:
        worker.await_output(SETTINGS_APPLIED)
    rename(database, "settings_changes", "nowhere")
    with program.running("worker", "--gateway-url", simulator.url) as worker:
        worker.await_output("the settings store is unavailable")
        worker.await_output("registered")
        order_file(tmp_path / "o.jsonl", 3)
        program.call("submit", "o.jsonl")
        worker.await_output(SETTINGS_APPLIED)
        assert ready(database, "risk", attempts=0) == 3
        rename(database, "nowhere", "settings_changes")
        replace_settings(database)
        await_that(lambda: ready(database, "risk") == 0)


def rename(database: str, old: str, new: str) -> None:
    """Rename a table, to make only the settings store unavailable."""
    with psycopg.connect(database) as connection:
        connection.execute(f"ALTER TABLE {old} RENAME TO {new}")


def test_breaker_commands_do_not_print_settings_logs(program: Program, database: str) -> None:
    replace_settings(database, breaker_open_s=600.0, breaker_open_cap_s=600.0)
    outputs = [
        program.call("breakers", *arguments).err
        for arguments in (
            ["open", "payment", "--reason", "a test"],
            ["auto", "payment", "--reason", "a test"],
            ["list"],
        )
    ]
    assert outputs == [
        "payment: forced open until `breakers auto payment`\n",
        "payment: back in automatic mode, now open\n",
        "",
    ]
