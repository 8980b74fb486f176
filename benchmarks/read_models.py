"""Measure the projector CPU time per event that the dashboard's search support adds.

The same history is projected in batches of the size seen under load: first into the base read models with their three
indexes, then with each search index and read model added in turn. Results are medians of interleaved rounds.
"""

import argparse
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median

import psycopg

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresProjector
from tests.application.projections.histories import generate_history, store_events

BATCH = 500
BASE_MODELS = ("order_summary", "stock_levels")
SEARCH_INDEXES = """
SELECT indexrelid::regclass::text FROM pg_index
WHERE indrelid = 'order_summary_v1'::regclass
    AND (indpred IS NOT NULL OR pg_get_indexdef(indexrelid) ~ 'customer_id|payment')"""
INDEXES: Mapping[str, str] = {
    "holds": "(placed_position) WHERE holds <> '{}'",
    "customer": "(customer_id)",
    "statuses": "(payment, fulfillment, stage, placed_position)",
}


@dataclass(frozen=True, slots=True)
class Case:
    """The read models to maintain and the search indexes to create on `order_summary`."""

    name: str
    models: Sequence[str]
    indexes: Sequence[str] = field(default=())


CASES = (
    Case("order_summary and stock_levels", BASE_MODELS),
    Case("+ holds index", BASE_MODELS, ["holds"]),
    Case("+ customer index", BASE_MODELS, ["holds", "customer"]),
    Case("+ status index", BASE_MODELS, ["holds", "customer", "statuses"]),
    Case("+ overview read model", [*BASE_MODELS, "overview"], list(INDEXES)),
)


def cost_us(dsn: str, case: Case) -> float:
    """Return the combined CPU microseconds per event of the projector and PostgreSQL."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        tables = ", ".join(table.name for model in READ_MODELS.values() for table in model.tables)
        connection.execute(f"TRUNCATE {tables}, checkpoints")
        for name, definition in INDEXES.items():
            connection.execute(f"DROP INDEX IF EXISTS bench_{name}")
            if name in case.indexes:
                connection.execute(f"CREATE INDEX bench_{name} ON order_summary_v1 {definition}")
        connection.execute("CHECKPOINT")
    meter, began, events = CpuMeter({"postgres": [postmaster_of(dsn)]}), time.process_time(), 0
    projector = PostgresProjector(dsn, case.models, page=BATCH)
    while (progress := projector.advance()).more:
        events += progress.events
    used = meter.used()["postgres"] + time.process_time() - began
    projector.close()
    return used / (events + progress.events) * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.read_models", description=__doc__)
    parser.add_argument("--actions", type=int, default=20_000, help="number of actions in the simulated order history")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        out("".join(f"{line}\n" for line in describe(dsn)))
        store_events(dsn, generate_history(1, options.actions).appended)
        with psycopg.connect(dsn, autocommit=True) as connection:
            for (name,) in connection.execute(SEARCH_INDEXES).fetchall():
                connection.execute(f"DROP INDEX {name}")
        results: dict[str, list[float]] = {case.name: [] for case in CASES}
        for _ in range(options.rounds):
            for case in CASES:
                results[case.name].append(cost_us(dsn, case))
    out(f"\nCPU time per event, median of {options.rounds}\n")
    for name, costs in results.items():
        out(f"{name:36}{median(costs):>8.0f} µs\n")


if __name__ == "__main__":
    main()
