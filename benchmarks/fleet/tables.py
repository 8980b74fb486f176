"""Fill the manual's tables with the medians of the saved results. `benchmarks.chart` writes the pages."""

from pathlib import Path

from benchmarks.manual_tables import BENCHMARKS, fill_table, median_of
from benchmarks.peers.environment import ROOT
from benchmarks.saved_results import Rounds, SavedResults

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
        warm = results.cases[f"{workers}-warm-workers"]
        for name, label in LABELS.items():
            cells = [*_cells(systems[name], "statements_per_order"), *_cells(warm[name], "statements_per_order")]
            bursts.append([workers, label, *cells])
        on_pgmq = median_of(systems["orderwright-pgmq"], "connections")
        on_rabbitmq = median_of(systems["orderwright-rabbitmq"], "connections")
        reads = median_of(systems["orderwright-pgmq"], "single_order_queue_reads")
        connections.append([workers, on_pgmq, on_rabbitmq, reads])
    late = [[label, *_cells(results.cases["late-workers"][name], "first_call_s")] for name, label in LABELS.items()]
    benchmarks = fill_table(BENCHMARKS.read_text(encoding="utf-8"), header="| Workers | System |", rows=bursts)
    return {
        BENCHMARKS: fill_table(benchmarks, header="| System | Seconds |", rows=late),
        SCALING: fill_table(
            SCALING.read_text(encoding="utf-8"), header="| Workers | Peak connections", rows=connections
        ),
    }


def _cells(rounds: Rounds, last_figure: str) -> list[str]:
    shares = f"{median_of(rounds, 'smallest_share')}\N{EN DASH}{median_of(rounds, 'largest_share')}"
    return [median_of(rounds, "seconds", digits=1), shares, median_of(rounds, last_figure, digits=1)]
