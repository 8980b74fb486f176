"""Format the list of chaos scenarios and their results for the terminal and as Markdown."""

import os
import platform
import sys
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from itertools import groupby
from pathlib import Path
from textwrap import shorten

from tests.faults.chaos.matrix import Outcome, Row

SCHEDULES = {"C": "every commit", "N": "on demand", "R": "every release"}
COUNT_COLUMNS = ("attempts", "acknowledged", "ok", "lost", "unexpected", "duplicated", "recovered")
HEADER = (
    f"{'row':6}{'fault':47}{'injected':>9}{'attempts':>9}{'ack':>5}{'ok':>5}{'lost':>5}"
    f"{'unexp':>6}{'dup':>4}{'recov':>6}{'outage':>8}{'took':>7}  verdict"
)
LEGEND = """\
| Column | Meaning |
|---|---|
| injected | Number of faults injected. A row fails if this is 0 |
| attempts, ack, ok | Orders submitted; acknowledged; acknowledged and stored |
| lost, unexp. | Acknowledged but not stored; stored but never submitted. Both must be 0 |
| dup. | Duplicate orders or captures. This must be 0 |
| recov. | Orders stored without an acknowledgment |
| longest outage | Longest time without an event while orders were open, including the fault itself |
| verdict | `valid` if every applicable invariant holds |
"""


def line(outcome: Outcome) -> str:
    """Format one result for the terminal."""
    row, counts = outcome.row, outcome.counts
    figures = f"{outcome.injected or '':>9}"
    widths = (9, 5, 5, 5, 6, 4, 6)
    figures += "".join(
        f"{counts.get(column, ''):>{width}}" for column, width in zip(COUNT_COLUMNS, widths, strict=True)
    )
    outage = f"{outcome.outage_s:.1f} s" if counts else ""
    mark = "" if outcome.passed else "  <-- FAILED"
    notes = f" ({'; '.join(outcome.notes)})" if outcome.notes else ""
    fault = shorten(row.fault, 46, placeholder="…")
    return f"{row.number:6}{fault:47}{figures}{outage:>8}{outcome.took_s:>5.0f} s  {outcome.verdict}{mark}{notes}"


def print_line(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def write(file: Path, outcomes: Sequence[Outcome], result: str) -> None:
    """Write a Markdown report with the summary, machine details and results."""
    ran_on = f"{datetime.now(UTC):%Y-%m-%d %H:%M} UTC, {os.cpu_count()} cores, Python {platform.python_version()}"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"# Fault matrix\n\n{result}; {ran_on}\n\n{markdown(outcomes)}\n{LEGEND}", encoding="utf-8")


def markdown(outcomes: Iterable[Outcome]) -> str:
    """Format the results as a table."""
    lines = [
        (
            "| row | fault | how | injected | attempts | ack | ok | lost | unexp. | dup. | recov. "
            "| longest outage | took | verdict |"
        ),
        "|---|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|---|",
    ]
    for outcome in outcomes:
        row, counts = outcome.row, outcome.counts
        how = "live" if row.inject else ", ".join(f"`{test.rpartition('::')[2]}`" for test in row.tests) or "-"
        figures = (str(counts.get(column, "")) for column in COUNT_COLUMNS)
        outage = f"{outcome.outage_s:.1f} s" if counts else ""
        notes = f" ({'; '.join(outcome.notes)})" if outcome.notes else ""
        verdict = f"{'' if outcome.passed else '**failed**: '}{outcome.verdict}{notes}"
        took = f"{outcome.took_s:.0f} s"
        lines.append(_cells(row.number, row.fault, how, str(outcome.injected or ""), *figures, outage, took, verdict))
    return "\n".join(lines) + "\n"


def faults(rows: Iterable[Row]) -> str:
    """Format the list of faults for `--list`. Rows with the same fault and level share a line."""
    lines = [
        _cells(", ".join(row.number for row in group), fault, SCHEDULES[level])
        for (fault, level), group in groupby(rows, lambda row: (row.fault, row.level))
    ]
    return "\n".join(["| Row | Fault | Runs |", "|---|---|---|", *lines]) + "\n"


def _cells(*texts: str) -> str:
    """Format a Markdown table row, collapsing whitespace and escaping pipes."""
    lines = (" ".join(text.split()).replace("|", r"\|") for text in texts)
    return f"| {' | '.join(lines)} |"
