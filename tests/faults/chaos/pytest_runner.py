"""Run the chaos scenarios that are implemented as pytest tests, and report one result per scenario."""

import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ET
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from time import monotonic

from tests.faults.chaos.matrix import Outcome, Row
from tests.kit.paths import ROOT

TIMEOUT_S = 600.0


def run_test_rows(rows: Sequence[Row]) -> list[Outcome]:
    """Run the rows' tests. A row fails if any of its tests fails or is missing."""
    if not rows:
        return []
    started = monotonic()
    with tempfile.TemporaryDirectory() as directory:
        report = Path(directory) / "report.xml"
        tests = {test for row in rows for test in row.tests}
        files = sorted({test.partition("::")[0] for test in tests})
        names = ["-k", " or ".join(sorted({test.rpartition("::")[2] for test in tests}))]  # also matches methods
        command = [sys.executable, "-m", "pytest", "-q", "-n", "2", "--dist", "loadgroup", "-p", "no:randomly"]
        options = [f"--junitxml={report}", "-o", "junit_family=xunit1"]
        subprocess.run(
            [*command, *options, *files, *names], cwd=ROOT, check=False, timeout=TIMEOUT_S, stdout=subprocess.DEVNULL
        )
        results = _results(report)
    took = monotonic() - started
    return [_outcome(row, results, took) for row in rows]


def _results(report: Path) -> dict[str, list[str]]:
    """Parse a JUnit report into results by `path::name`, ignoring parameters and xdist group suffixes."""
    results = defaultdict[str, list[str]](list)
    for case in ET.parse(report).getroot().iter("testcase") if report.exists() else ():
        kinds = {child.tag for child in case} & {"failure", "error", "skipped"}
        name = re.split(r"[\[@]", case.get("name", ""))[0]
        results[f"{_path(case.get('classname', ''))}::{name}"].append(min(kinds, default="passed"))
    return results


def _path(name: str) -> str:
    """Convert a JUnit class name to the file that collected the test, which may not be the file that defines it."""
    parts = name.split(".")
    last = max(index for index, part in enumerate(parts) if part.startswith("test"))
    return "/".join(parts[: last + 1]) + ".py"


def _outcome(row: Row, results: dict[str, list[str]], took_s: float) -> Outcome:
    by_test = {test: results.get(test, ["missing"]) for test in row.tests}
    not_passed = {test: states for test, states in by_test.items() if set(states) - {"passed"}}
    skipped = not_passed and all(set(states) <= {"passed", "skipped"} for states in not_passed.values())
    verdict = "skipped" if skipped else "failed" if not_passed else "passed"
    notes = [
        f"{sum(map(len, by_test.values()))} tests",
        *(f"{test} {states[0]}" for test, states in not_passed.items()),
    ]
    return Outcome(row=row, verdict=verdict, passed=not not_passed or bool(skipped), took_s=took_s, notes=notes)
