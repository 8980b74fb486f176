"""Run a group of chaos scenarios in sequence on one deployment. The deployment is replaced after a failure."""

import shutil
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from time import monotonic

import pytest

from tests.faults.chaos.groups import GROUPS, Installation
from tests.faults.chaos.matrix import Outcome, Row, UnsupportedEnvironment
from tests.faults.chaos.run import Run
from tests.faults.chaos.stall_monitor import StallMonitor
from tests.faults.chaos.verification import count_outcomes, judge_shop
from tests.kit.checker.sources import record
from tests.kit.deployment.deployment import format_violations
from tests.kit.deployment.processes import Supervisor
from tests.kit.retryable_failures import is_environmental
from tests.kit.waiting import comes_true

IDLE_TIMEOUT_S = 90.0
OutcomeCallback = Callable[[Outcome], None]


def run_group(group: str, rows: Sequence[Row], *, seed: int, directory: Path, done: OutcomeCallback) -> None:
    """Run the rows and call `done` with each outcome."""
    remaining = list(rows)
    while remaining:
        row_directory = directory / remaining[0].number
        row_directory.mkdir(parents=True)
        try:
            remaining = _in_one_installation(group, remaining, seed, row_directory, done)
        except UnsupportedEnvironment as reason:
            for row in remaining:
                done(Outcome(row=row, verdict=f"not tested here: {reason}", passed=True, tested=False))
            return
        except (Exception, pytest.fail.Exception) as error:  # noqa: BLE001 - the remaining rows must still run
            done(_startup_failure(remaining[0], error, row_directory))
            remaining = remaining[1:]


def _in_one_installation(
    group: str, rows: Sequence[Row], seed: int, directory: Path, done: OutcomeCallback
) -> list[Row]:
    """Run rows until one fails, and return the remaining rows."""
    errors: list[str] = []
    dead_letters = doubled = False  # cumulative, because the data of earlier rows remains
    with GROUPS[group](directory, Random(seed)) as installation:
        installation.shop.watch()
        shop = installation.shop
        supervisor = Supervisor(lambda: [*shop.roles, shop.simulator])
        try:
            for number, row in enumerate(rows):
                errors += row.errors
                dead_letters, doubled = dead_letters or row.letters, doubled or row.doubled_numbers
                allowed = AllowedAnomalies(errors=errors, letters=dead_letters, doubled_numbers=doubled)
                outcome = _run(installation, row, seed, supervisor, allowed)
                done(outcome)
                if not outcome.passed:
                    return list(rows[number + 1 :])
        finally:
            supervisor.close()
    if directory.exists():
        shutil.rmtree(directory / "postgres", ignore_errors=True)
    return []


@dataclass(frozen=True, slots=True, kw_only=True)
class AllowedAnomalies:
    """The log errors, dead letters and duplicate tracking numbers that the rows so far may have caused."""

    errors: Sequence[str]
    letters: bool
    doubled_numbers: bool


def _run(installation: Installation, row: Row, seed: int, supervisor: Supervisor, allowed: AllowedAnomalies) -> Outcome:
    shop, started = installation.shop, monotonic()
    monitor = StallMonitor(shop.dsn)
    run = Run(shop, row, seed, supervisor)
    run.node, run.clock = installation.node, installation.clock
    run.etcd, run.disk = installation.etcd, installation.disk
    outcome = Outcome(row=row)
    try:
        assert row.inject is not None
        row.inject(run)
        run.heal()
        assert comes_true(shop.is_idle, within_s=IDLE_TIMEOUT_S), (
            f"work is still open {IDLE_TIMEOUT_S:g} s after the fault"
        )
        _check_invariants(run, outcome, allowed)
    except UnsupportedEnvironment as reason:
        outcome.verdict, outcome.passed, outcome.tested = f"not tested here: {reason}", True, False
    except (Exception, pytest.fail.Exception) as error:  # noqa: BLE001 - any error fails the row
        _record_error(run, outcome, error, allowed)
    outcome.outage_s = monitor.stop()
    outcome.injected, outcome.took_s = run.injected, monotonic() - started
    outcome.notes += run.notes
    if outcome.passed and outcome.outage_s > row.outage_s:
        outcome.passed, outcome.verdict = False, f"outage longer than {row.outage_s:g} s"
    if not outcome.passed:
        outcome.evidence = str(shop.folder)
    return outcome


def _check_invariants(run: Run, outcome: Outcome, allowed: AllowedAnomalies) -> None:
    evidence, verdict = judge_shop(
        run.shop,
        allowed.errors,
        letters=allowed.letters,
        doubled_numbers=allowed.doubled_numbers,
        attempts=run.row.attempts,
        backoff_cap_s=run.row.backoff_cap_s,
    )
    outcome.counts = count_outcomes(evidence, f"{run.row.number}-")
    outcome.verdict = {True: "valid", False: "broken", None: "unknown"}[verdict.valid]
    outcome.passed = verdict.valid is True and run.injected > 0
    if run.injected == 0:
        outcome.notes.append("nothing was injected")
        outcome.retryable = verdict.valid is True
    if verdict.valid is not True:
        outcome.notes.append(", ".join(verdict.broken()) or "some invariants could not be checked")
        directory = run.shop.folder
        (directory / "verdict.txt").write_text(verdict.as_text(), encoding="utf-8")
        (directory / "evidence.jsonl").write_text("\n".join(record(evidence)) + "\n", encoding="utf-8")
        (directory / "findings.txt").write_text(format_violations(verdict), encoding="utf-8")


def _record_error(run: Run, outcome: Outcome, error: BaseException, allowed: AllowedAnomalies) -> None:
    """Save the error and the verdict. A timeout is retryable only if all work then ends and every invariant holds."""
    outcome.verdict, outcome.passed = f"{type(error).__name__}: {error}"[:200].replace("\n", " "), False
    directory = run.shop.folder
    (directory / "error.txt").write_text("".join(traceback.format_exception(error)), encoding="utf-8")
    try:
        run.heal()
        recovered = is_environmental(error, real_processes=True) and comes_true(
            run.shop.is_idle, within_s=IDLE_TIMEOUT_S
        )
        evidence, verdict = judge_shop(
            run.shop,
            allowed.errors,
            letters=allowed.letters,
            doubled_numbers=allowed.doubled_numbers,
            attempts=run.row.attempts,
            backoff_cap_s=run.row.backoff_cap_s,
        )
        outcome.retryable = recovered and verdict.valid is True
    except Exception as secondary_error:  # noqa: BLE001 - must not hide the original error
        (directory / "error.txt").open("a", encoding="utf-8").write(
            f"\ncollecting evidence also failed: {secondary_error!r}\n"
        )
        return
    outcome.counts = count_outcomes(evidence, f"{run.row.number}-")
    (directory / "verdict.txt").write_text(verdict.as_text(), encoding="utf-8")
    (directory / "evidence.jsonl").write_text("\n".join(record(evidence)) + "\n", encoding="utf-8")


def _startup_failure(row: Row, error: BaseException, directory: Path) -> Outcome:
    (directory / "error.txt").write_text("".join(traceback.format_exception(error)), encoding="utf-8")
    retryable = is_environmental(error, real_processes=True)
    return Outcome(row=row, retryable=retryable, verdict=f"startup failed: {error}"[:200], evidence=str(directory))
