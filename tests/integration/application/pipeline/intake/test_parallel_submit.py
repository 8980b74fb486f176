"""Test that submitting a file with several processes gives the same result as with one."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest

from orderwright.infrastructure.embedded.pid_lookup import find_process
from tests.kit.corpus import document, encoded
from tests.kit.waiting import await_that

ORDERS = 300
IDS = [f"A{number}" for number in range(ORDERS)]


@dataclass(frozen=True)
class Run:
    report: dict[str, Any]
    stored: list[str]
    error: str


def submit(directory: Path, fault: str = "none", **changes: object) -> Run:
    """Submit a file in which every seventh order has the given changes."""
    source, stored = directory / "orders.jsonl", directory / "stored"
    orders = [document(order_id=order_id, **(changes if not number % 7 else {})) for number, order_id in enumerate(IDS)]
    source.write_bytes(b"\n".join(map(encoded, orders)))
    stored.write_text("")
    command = [
        sys.executable,
        "-m",
        "tests.integration.application.pipeline.intake.parallel_submit_script",
        source,
        stored,
        fault,
    ]
    process = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return Run(json.loads(process.stdout or "{}"), stored.read_text().split(), process.stderr)


def test_orders_are_stored_in_file_order(tmp_path: Path) -> None:
    run = submit(tmp_path)
    assert run.stored == IDS
    assert (run.report["read"], run.report["accepted"], run.report["stopped"]) == (ORDERS, ORDERS, None)


def test_rejected_lines_are_reported_in_file_order(tmp_path: Path) -> None:
    run = submit(tmp_path, total=1)
    invalid_lines = list(range(1, ORDERS + 1, 7))
    assert run.report["refused"] == len(invalid_lines)
    assert [line["line"] for line in run.report["first_refused"]] == invalid_lines[:10]
    assert [json.loads(line)["line"] for line in run.report["rejects"].splitlines()] == invalid_lines


@pytest.mark.parametrize(
    ("fault", "message"),
    [("kill", "a child process was killed: submit the file again"), ("outage", "database unavailable")],
)
def test_nothing_is_stored_after_a_failed_batch(tmp_path: Path, fault: str, message: str) -> None:
    run = submit(tmp_path, fault)
    assert run.stored == IDS[:150]
    assert message in run.report["stopped"]
    assert run.report["unreachable"] == (fault == "outage")


def test_connection_failure_is_reported_and_stores_nothing(tmp_path: Path) -> None:
    run = submit(tmp_path, "no connection")
    assert run.stored == []
    assert (run.report["unreachable"], run.report["stopped"]) == (True, "too many connections")


def test_interrupted_submission_reports_the_accepted_count(tmp_path: Path) -> None:
    run = submit(tmp_path, "stop")
    assert run.report["interrupted"]
    assert run.stored == IDS[:160]
    assert run.report["accepted"] == 160


def test_children_exit_with_the_parent(tmp_path: Path) -> None:
    child_pid = int(submit(tmp_path, "orphan").error)
    await_that(lambda: find_process(child_pid) is None)


def test_exception_in_a_child_is_raised_in_the_parent(tmp_path: Path) -> None:
    run = submit(tmp_path, "crash")
    assert "RuntimeError: unexpected error" in run.error
    assert run.stored == IDS[:150]


def test_submit_command_stores_a_large_file_in_order(database: str, tmp_path: Path) -> None:
    ids = [f"A{number}" for number in range(4000)]
    source = tmp_path / "orders.jsonl"
    source.write_bytes(b"\n".join(encoded(document(order_id=order_id)) for order_id in ids))
    assert source.stat().st_size > 1_000_000
    command = [sys.executable, "-m", "orderwright", "submit", source, "--json"]
    environment = {**os.environ, "DATABASE_URL": database}
    for accepted, known in ((4000, 0), (0, 4000)):
        process = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, timeout=120, check=False)
        report = json.loads(process.stdout)
        assert (process.returncode, report["accepted"], report["already_known"]) == (0, accepted, known), process.stderr
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position")
        assert [stream for (stream,) in rows] == [f"order-{order_id}" for order_id in ids]
