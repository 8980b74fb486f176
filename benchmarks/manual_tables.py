"""Write saved results into the Markdown tables of the manual."""

import re
from collections.abc import Sequence
from statistics import median

from benchmarks.peers.environment import ROOT
from benchmarks.saved_results import Rounds

BENCHMARKS = ROOT / "docs" / "reference" / "benchmarks.md"


def median_of(rounds: Rounds, figure: str, *, digits: int = 0) -> str:
    if any(figure not in run for run in rounds):
        return "-"
    return f"{median(run[figure] for run in rounds):z.{digits}f}"


def fill_table(page: str, *, header: str, rows: Sequence[Sequence[str]]) -> str:
    """Replace the rows of the table whose first line starts with `header`."""
    body = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    page, tables = re.subn(rf"(?m)^({re.escape(header)}.*\n.*\n)(?:\|.*\n)*", rf"\g<1>{body}", page)
    assert tables == 1, f"{tables} tables start with {header}"
    return page
