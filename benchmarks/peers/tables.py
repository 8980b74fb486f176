"""Fill the manual's tables of the comparison with the medians of the saved results. `benchmarks.chart` writes the page."""

from pathlib import Path
from statistics import median

from benchmarks.manual_tables import BENCHMARKS, fill_table, median_of
from benchmarks.result_tables import ratios
from benchmarks.saved_results import Rounds, SavedResults

THROUGHPUT_CASES = {"8-clients": "8 clients", "8-clients-300ms": "8 clients, 300 ms", "1-client": "1 client"}
LABELS = {
    "orderwright": "Orderwright",
    "pgqueuer-one-task": "PGQueuer, one task",
    "celery-one-task": "Celery, one task",
    "pgqueuer-steps": "PGQueuer, steps",
    "celery-gevent": "Celery, steps",
    "dbos-steps": "DBOS, steps",
}


def updated_pages(results: SavedResults) -> dict[Path, str]:
    """Return the new text of the page."""
    throughput = []
    for case, workload in THROUGHPUT_CASES.items():
        systems = results.cases[case]
        throughput += [
            [workload, LABELS[name], *_throughput(rounds, ours=systems["orderwright"])]
            for name, rounds in systems.items()
        ]
    lone_and_crash = [
        [label, *_lone(results.cases["lone"][name]), *_crash(results.cases["crash"][name])]
        for name, label in LABELS.items()
    ]
    page = fill_table(BENCHMARKS.read_text(encoding="utf-8"), header="| Workload | System |", rows=throughput)
    return {BENCHMARKS: fill_table(page, header="| System | Milliseconds to payment |", rows=lone_and_crash)}


def _throughput(rounds: Rounds, *, ours: Rounds) -> list[str]:
    ratio = median(ratios([run["orders_per_s"] for run in ours], [run["orders_per_s"] for run in rounds]))
    return [
        median_of(rounds, "orders_per_s"),
        f"{ratio:.2f}",
        median_of(rounds, "cpu_ms_per_order", digits=1),
        f"{median_of(rounds, 'memory_mb')}+{median_of(rounds, 'postgres_mb')}",
    ]


def _lone(rounds: Rounds) -> list[str]:
    return [median_of(rounds, "payment_ms", digits=1), median_of(rounds, "statements")]


def _crash(rounds: Rounds) -> list[str]:
    calls = [
        f"{median_of(rounds, figure)} ({median_of(rounds, f'{figure}_money_goods')})"
        for figure in ("repeated", "unrecorded")
    ]
    return [median_of(rounds, "open_orders"), *calls, median_of(rounds, "lookups")]
