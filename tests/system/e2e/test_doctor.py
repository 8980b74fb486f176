"""`orderwright doctor` detects damaged data and reports which guarantee is violated."""

import re

import psycopg
import pytest

from tests.kit.program import Program, order_file
from tests.kit.waiting import await_that

DISABLE_TRIGGERS = "SET session_replication_role = replica"  # lets a superuser modify append-only tables


def problems(program: Program, *arguments: str) -> dict[str, tuple[str, str]]:
    """Return {check: (guarantee, reason)} for all problems except those expected in the test environment."""
    report = program.call("doctor", "--json", *arguments).json()
    expected = {
        "fsync",
        "synchronous_commit",
        "full_page_writes",
        "event privileges",
        "master key",
        "gateway",
        "broker",
    }
    expected.add("required settings")  # like "gateway", because these tests configure no services
    return {
        finding["check"]: (finding["promise"], finding["why"])
        for finding in report
        if finding["state"] != "ok" and finding["check"] not in expected
    }


@pytest.fixture
def with_orders(program: Program) -> Program:
    order_file(program.folder / "o.jsonl", 5)
    program.call("submit", "o.jsonl")
    return program


def test_intact_event_log_passes_verify_all(with_orders: Program) -> None:
    assert problems(with_orders, "--verify-all") == {}


def test_corrupt_event_is_reported(with_orders: Program, database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(DISABLE_TRIGGERS)
        connection.execute("UPDATE events SET data = '{}' WHERE stream = 'order-A-3'")
    guarantee, reason = problems(with_orders, "--verify-all")["events"]
    assert guarantee == "P4"
    assert "OrderPlaced" in reason


def test_version_gap_in_a_stream_is_reported(with_orders: Program, database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(DISABLE_TRIGGERS)
        connection.execute("UPDATE events SET version = 2 WHERE stream = 'order-A-3'")
    assert problems(with_orders, "--verify-all")["event streams"] == (
        "P15",
        "event versions are missing or duplicated in order-A-3",
    )


def test_disabled_append_only_trigger_is_reported(with_orders: Program, database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("ALTER TABLE events DISABLE TRIGGER events_are_for_ever")
    assert problems(with_orders)["append-only events"][0] == "P41"


def test_orphaned_stock_allocation_is_reported(with_orders: Program, database: str) -> None:
    with_orders.call("stock", "receive", "MAIN", "TEA", "5", "--delivery", "D-1")
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute(
            "INSERT INTO events (stream, version, type, schema, data, meta) SELECT stream, 2, 'StockAllocated', 1,"
            """ '{"fulfillment_id": "A-1+1", "order_id": "A-1", "quantity": 2}', meta"""
            " FROM events WHERE type = 'StockReceived'"
        )
    assert problems(with_orders, "--verify-all")["stock"][0] == "P11"


def make_jobs_overdue(database: str) -> None:
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("UPDATE step_runs SET due_at = due_at - interval '1 day'")


def test_overdue_jobs_get_advice_that_fits_the_cause(with_orders: Program, database: str, simulator) -> None:
    def advice() -> str:
        return next(
            each["fix"] for each in with_orders.call("doctor", "--json").json() if each["check"] == "oldest job"
        )

    make_jobs_overdue(database)
    assert "orderwright run" in advice()
    with psycopg.connect(database) as tool:
        tool.execute("SELECT FROM step_runs FOR UPDATE")
        assert f"pg_terminate_backend({tool.info.backend_pid})" in advice()
    with with_orders.running("worker", "--steps", "label", ORDERWRIGHT_GATEWAY_URL=simulator.url):
        await_that(lambda: "a worker is running" in advice(), within_s=60)


def test_jobs_behind_an_open_breaker_are_not_reported_as_overdue(with_orders: Program, database: str) -> None:
    make_jobs_overdue(database)
    assert "oldest job" in problems(with_orders)
    with_orders.call("breakers", "open", "risk", "--reason", "fraud alarm")
    report = {finding["check"]: finding for finding in with_orders.call("doctor", "--json").json()}
    assert "oldest job" not in report
    assert report["breaker risk"]["state"] == "warn"
    assert (
        report["breaker risk"]["fix"]
        == "Return the breaker to automatic control. Run: orderwright breakers auto risk --reason ..."
    )
    assert re.fullmatch(
        r"forced open since [0-9: -]{16} UTC by cli:.+: fraud alarm; 5 jobs waiting", report["breaker risk"]["why"]
    )


def test_tripped_breaker_suggests_checking_its_service(with_orders: Program, database: str) -> None:
    assert "circuit breakers" not in problems(with_orders)
    with_orders.call("breakers", "open", "mail", "--reason", "9 of 10 calls failed")
    with psycopg.connect(database, autocommit=True) as connection:
        connection.execute("UPDATE breakers SET forced = false, probe_at = now() + interval '1 h'")
    report = {finding["check"]: finding for finding in with_orders.call("doctor", "--json").json()}["breaker mail"]
    assert report["why"].startswith("open since")
    assert report["fix"].startswith("Check the mail service")


def test_jobs_of_a_paused_step_are_not_reported_as_overdue(with_orders: Program, database: str) -> None:
    make_jobs_overdue(database)
    with_orders.call("settings", "set", "paused=risk", "--reason", "audit")
    assert set(problems(with_orders)) == {"paused steps", "long pause"}
