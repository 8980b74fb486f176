"""Run the chaos scenarios (the rows of the fault matrix) and print each result. Exit with 1 if any fails.

See `python -m tests.faults.chaos --help` for the options. The results are also written to `chaos-evidence/table.md`. A failed
row saves its history, logs, tables, ledger and verdict in `chaos-evidence/` and prints a command to rerun it.
"""

import argparse
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock
from time import monotonic

from orderwright.application.support.diagnostics.failpoints import POINTS
from tests.faults.chaos.group_runner import run_group
from tests.faults.chaos.matrix import Outcome, Row, load_rows, select, sort_key
from tests.faults.chaos.pytest_runner import run_test_rows
from tests.faults.chaos.report import HEADER, faults, line, print_line, write
from tests.kit.paths import ROOT

EVIDENCE = ROOT / "chaos-evidence"
TABLE = EVIDENCE / "table.md"


class Matrix:
    """One execution of the selected rows."""

    def __init__(self, rows: Sequence[Row], seed: int, directory: Path) -> None:
        self.rows = rows
        self.seed = seed
        self.directory = directory
        self.outcomes: list[Outcome] = []
        self._lock = Lock()

    def run(self, jobs: int) -> None:
        """Run the groups (largest first) and the test-backed rows in parallel, printing each result as it arrives."""
        print_line(HEADER)
        sizes = Counter(row.group for row in self.rows if row.inject)
        groups = [group for group, _ in sizes.most_common()]
        with ThreadPoolExecutor(jobs) as pool:
            futures = [pool.submit(self._run_group, group) for group in groups]
            futures.append(pool.submit(self._run_test_rows))
            for future in futures:
                future.result()

    def rerun_failed(self, limit: int) -> None:
        """Rerun failed rows one at a time with the same seed, if all are retryable. The verdict records the rerun."""
        failed = [outcome for outcome in self.outcomes if not outcome.passed]
        if not failed or len(failed) > limit or not all(outcome.retryable for outcome in failed):
            return
        print_line(f"\nrerunning: {', '.join(outcome.row.number for outcome in failed)}")
        for outcome in failed:
            self.outcomes.remove(outcome)
            directory = self.directory / "again" / outcome.row.number
            run_group(outcome.row.group, [outcome.row], seed=self.seed, directory=directory, done=self._record)
            self.outcomes[-1].verdict += f" (second attempt; the first: {outcome.verdict})"

    def _run_group(self, group: str) -> None:
        rows = [row for row in self.rows if row.group == group and row.inject]
        run_group(group, rows, seed=self.seed, directory=self.directory / group, done=self._record)

    def _run_test_rows(self) -> None:
        for outcome in run_test_rows([row for row in self.rows if row.tests]):
            self._record(outcome)

    def _record(self, outcome: Outcome) -> None:
        with self._lock:
            self.outcomes.append(outcome)
            print_line(line(outcome))


def main(arguments: list[str] | None = None) -> int:
    parser = _parser()
    options = parser.parse_args(arguments)
    all_rows = list(load_rows().values())
    if options.list:
        print_line(faults(all_rows).rstrip())
        return 0
    rows = select(all_rows, options.row, options.level or ["C"])
    rows = [row for row in rows if not options.group or row.group in options.group]
    rows = [row for row in rows if row.inject or not options.live]
    if not rows or not all(select(all_rows, [number], []) for number in options.row):
        parser.error("no such row; use --list to see the available rows")
    is_full_run = not options.row and not options.group and {"C", "N"} <= set(options.level or ())
    return _run(rows, options, must_reach=POINTS if is_full_run else ())


def _run(rows: Sequence[Row], options: argparse.Namespace, *, must_reach: Collection[str]) -> int:
    """Run the rows and report the results. Fail if a failpoint in `must_reach` was never reached."""
    started = monotonic()
    directory = Path(tempfile.mkdtemp(prefix="orderwright-chaos-"))
    directory.chmod(0o755)
    matrix = Matrix(rows, options.seed, directory)
    matrix.run(options.jobs)
    if options.again:
        matrix.rerun_failed(options.again)
    outcomes = sorted(matrix.outcomes, key=lambda outcome: sort_key(outcome.row.number))
    failed = [outcome for outcome in outcomes if not outcome.passed]
    for outcome in failed:
        _save_evidence(outcome, directory)
        print_line(f"\n{outcome.row.number} failed: {outcome.verdict}\n  evidence: {outcome.evidence or 'see above'}")
        print_line(f"  rerun:    make chaos ROW={outcome.row.number} SEED={options.seed}")
    missed = sorted(set(must_reach) - _reached_failpoints(directory))
    shutil.rmtree(directory, ignore_errors=True)
    result = f"{_summary(outcomes)}, seed {options.seed}, {monotonic() - started:.0f} s"
    if missed:
        result += f"; failpoints never reached: {', '.join(missed)}"
    print_line(f"\n{result}")
    write(options.markdown, outcomes, result)
    print_line(f"full results: {options.markdown}")
    return 1 if failed or missed else 0


def _summary(outcomes: Sequence[Outcome]) -> str:
    ran = [outcome for outcome in outcomes if outcome.tested]
    return f"{sum(outcome.passed for outcome in ran)} of {len(ran)} rows passed, {len(outcomes) - len(ran)} not tested"


def _reached_failpoints(directory: Path) -> set[str]:
    logs = directory.rglob("failpoints.log")
    lines = [line for log in logs for line in log.read_text(encoding="utf-8").splitlines()]
    return {line.split()[1] for line in lines if line.startswith("reached ")}


def _save_evidence(outcome: Outcome, directory: Path) -> None:
    """Copy a failed row's files, except the database's data directory, to the evidence directory."""
    if not outcome.evidence:
        return
    destination = EVIDENCE / f"{outcome.row.number}"
    shutil.rmtree(destination, ignore_errors=True)
    shutil.copytree(
        directory / outcome.evidence, destination, ignore=shutil.ignore_patterns("postgres", "data", "*.pipe")
    )
    outcome.evidence = str(destination)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="chaos", description="Run the fault matrix.")
    parser.add_argument(
        "--level", action="append", choices=["C", "N", "R"], help="C: every commit, N: on demand, R: every release"
    )
    parser.add_argument("--row", action="append", default=[], help="only this row")
    parser.add_argument("--group", action="append", default=[], help="only the live rows of this group")
    parser.add_argument("--live", action="store_true", help="skip the rows that are covered by pytest tests")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=2, help="number of groups to run in parallel")
    parser.add_argument(
        "--again", type=int, default=0, metavar="N", help="rerun up to N rows that failed because of the environment"
    )
    parser.add_argument(
        "--markdown", type=Path, default=TABLE, metavar="FILE", help="results file (default: %(default)s)"
    )
    parser.add_argument("--list", action="store_true", help="list the rows and exit")
    return parser


if __name__ == "__main__":
    sys.exit(main())
