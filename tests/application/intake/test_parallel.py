"""Several processes submit one file: what is stored, in which order, and what is said of it are as with one."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest

from orderwright.infrastructure.embedded.processes import find_process
from tests.corpus import document, encoded
from tests.waiting import await_that

ORDERS = 300
IDS = [f"A{number}" for number in range(ORDERS)]


@dataclass(frozen=True)
class Run:
    report: dict[str, Any]
    stored: list[str]
    error: str


def submit(folder: Path, mischief: str = "none", **changes: object) -> Run:
    """Every order of the file has these changes that has a number that 7 divides."""
    source, stored = folder / "orders.jsonl", folder / "stored"
    orders = [document(order_id=one, **(changes if not number % 7 else {})) for number, one in enumerate(IDS)]
    source.write_bytes(b"\n".join(map(encoded, orders)))
    stored.write_text("")
    command = [sys.executable, "-m", "tests.application.intake.helped", source, stored, mischief]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return Run(json.loads(done.stdout or "{}"), stored.read_text().split(), done.stderr)


def test_the_orders_are_stored_as_they_follow_each_other_in_the_file(tmp_path: Path) -> None:
    run = submit(tmp_path)
    assert run.stored == IDS
    assert (run.report["read"], run.report["accepted"], run.report["stopped"]) == (ORDERS, ORDERS, None)


def test_refused_lines_are_told_with_their_numbers_in_their_order(tmp_path: Path) -> None:
    run = submit(tmp_path, total=1)
    wrong = list(range(1, ORDERS + 1, 7))
    assert run.report["refused"] == len(wrong)
    assert [line["line"] for line in run.report["first_refused"]] == wrong[:10]
    assert [json.loads(line)["line"] for line in run.report["rejects"].splitlines()] == wrong


@pytest.mark.parametrize(
    ("mischief", "said"), [("kill", "one of its processes was ended: submit the file again"), ("away", "it is away")]
)
def test_after_the_batch_that_fails_nothing_is_stored(tmp_path: Path, mischief: str, said: str) -> None:
    run = submit(tmp_path, mischief)
    assert run.stored == IDS[:150]
    assert said in run.report["stopped"]
    assert run.report["unreachable"] == (mischief == "away")


def test_helpers_that_find_no_way_to_the_database_store_nothing_and_say_so(tmp_path: Path) -> None:
    run = submit(tmp_path, "no way")
    assert run.stored == []
    assert (run.report["unreachable"], run.report["stopped"]) == (True, "it has no connection left")


def test_who_is_interrupted_knows_what_was_accepted(tmp_path: Path) -> None:
    run = submit(tmp_path, "stop")
    assert run.report["interrupted"]
    assert run.stored == IDS[:160]
    assert run.report["accepted"] == 160


def test_helpers_do_not_outlive_who_forked_them(tmp_path: Path) -> None:
    helper = int(submit(tmp_path, "orphan").error)
    await_that(lambda: find_process(helper) is None, within_s=10)


def test_a_mistake_in_a_helper_is_raised_here(tmp_path: Path) -> None:
    run = submit(tmp_path, "crash")
    assert "RuntimeError: a mistake of ours" in run.error
    assert run.stored == IDS[:150]


@pytest.mark.slow
def test_a_large_file_is_accepted_by_the_command_whole_and_in_order(database: str, tmp_path: Path) -> None:
    ids = [f"A{number}" for number in range(4000)]
    source = tmp_path / "orders.jsonl"
    source.write_bytes(b"\n".join(encoded(document(order_id=one)) for one in ids))
    assert source.stat().st_size > 1_000_000
    command = [sys.executable, "-m", "orderwright", "submit", source, "--json"]
    environment = {**os.environ, "DATABASE_URL": database}
    for accepted, known in ((4000, 0), (0, 4000)):
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, timeout=120, check=False)
        told = json.loads(done.stdout)
        assert (done.returncode, told["accepted"], told["already_known"]) == (0, accepted, known), done.stderr
    with psycopg.connect(database) as connection:
        found = connection.execute("SELECT stream FROM events WHERE type = 'OrderPlaced' ORDER BY position")
        assert [stream for (stream,) in found] == [f"order-{one}" for one in ids]
