"""Fill the manual's tables with the medians of the saved results. `benchmarks.chart` writes the pages."""

import re
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from benchmarks.peers.environment import ROOT
from benchmarks.saved_results import Rounds, SavedResults

BENCHMARKS = ROOT / "docs" / "reference" / "benchmarks.md"
SCALING = ROOT / "docs" / "operations" / "scaling.md"
WORKERS = ("2", "8", "24")
LABELS = {
    "orderwright-pgmq": "Orderwright on PGMQ",
    "orderwright-rabbitmq": "Orderwright on RabbitMQ",
    "celery": "Celery on RabbitMQ",
}


def updated_pages(results: SavedResults) -> dict[Path, str]:
    """Return the new text of each page."""
    bursts = []
    connections = []
    for workers in WORKERS:
        systems = results.cases[f"{workers}-workers"]
        bursts += [[workers, *_row(name, systems[name], "statements_per_order")] for name in LABELS]
        warm = results.cases.get(f"{workers}-warm-workers", {})
        bursts += [[f"{workers}, warm", *_row(name, rounds, "statements_per_order")] for name, rounds in warm.items()]
        on_pgmq = _median(systems["orderwright-pgmq"], "connections")
        on_rabbitmq = _median(systems["orderwright-rabbitmq"], "connections")
        reads = _median(systems["orderwright-pgmq"], "single_order_queue_reads")
        connections.append([workers, on_pgmq, on_rabbitmq, reads])
    late = [_row(name, results.cases["late-workers"][name], "first_call_s") for name in LABELS]
    benchmarks = _fill(BENCHMARKS.read_text(encoding="utf-8"), header="| Workers | System |", rows=bursts)
    return {
        BENCHMARKS: _fill(benchmarks, header="| System | Seconds |", rows=late),
        SCALING: _fill(SCALING.read_text(encoding="utf-8"), header="| Workers | Peak connections", rows=connections),
    }


def _row(system: str, rounds: Rounds, last_figure: str) -> list[str]:
    shares = f"{_median(rounds, 'smallest_share')} to {_median(rounds, 'largest_share')}"
    return [LABELS[system], _median(rounds, "seconds", digits=1), shares, _median(rounds, last_figure, digits=1)]


def _median(rounds: Rounds, figure: str, *, digits: int = 0) -> str:
    if any(figure not in run for run in rounds):
        return "-"
    return f"{median(run[figure] for run in rounds):z.{digits}f}"


def _fill(page: str, *, header: str, rows: Sequence[Sequence[str]]) -> str:
    """Replace the rows of the table whose first line starts with `header`."""
    body = "".join(f"| {' | '.join(row)} |\n" for row in rows)
    page, tables = re.subn(rf"(?m)^({re.escape(header)}.*\n.*\n)(?:\|.*\n)*", rf"\g<1>{body}", page)
    assert tables == 1, f"{tables} tables start with {header}"
    return page
