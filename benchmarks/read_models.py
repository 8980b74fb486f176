"""`python -m benchmarks.read_models [--happenings N] [--rounds N]`: what finding orders by anything costs the projector, in processor time an event.

The same history is applied in batches as they come under load, first by the read models of old with their three indexes, then with what was added
for the pages, one thing after the other. Rounds are interleaved, the median counts.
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
from benchmarks.processors import Meter, postmaster_of
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresProjector
from tests.application.projections.histories import company, store_events

BATCH = 500
OLD = ("order_summary", "stock_levels")
LATER = """
SELECT indexrelid::regclass::text FROM pg_index
WHERE indrelid = 'order_summary_v1'::regclass AND (indpred IS NOT NULL OR pg_get_indexdef(indexrelid) ~ 'customer_id|payment')"""
INDEXES: Mapping[str, str] = {
    "holds": "(placed_position) WHERE holds <> '{}'",
    "customer": "(customer_id)",
    "statuses": "(payment, fulfillment, stage, placed_position)",
}


@dataclass(frozen=True, slots=True)
class Case:
    """Which read models are kept, and which of the later indexes `order_summary` has."""

    name: str
    models: Sequence[str]
    indexes: Sequence[str] = field(default=())


CASES = (
    Case("order_summary and stock_levels", OLD),
    Case("and the index of holds", OLD, ["holds"]),
    Case("and that of customers", OLD, ["holds", "customer"]),
    Case("and that of statuses", OLD, ["holds", "customer", "statuses"]),
    Case("and the read model overview", [*OLD, "overview"], list(INDEXES)),
)


def cost_us(dsn: str, case: Case) -> float:
    """Of the projector and of PostgreSQL together, an event."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        tables = ", ".join(table.name for model in READ_MODELS.values() for table in model.tables)
        connection.execute(f"TRUNCATE {tables}, checkpoints")
        for name, definition in INDEXES.items():
            connection.execute(f"DROP INDEX IF EXISTS bench_{name}")
            if name in case.indexes:
                connection.execute(f"CREATE INDEX bench_{name} ON order_summary_v1 {definition}")
        connection.execute("CHECKPOINT")
    meter, began, events = Meter({"postgres": [postmaster_of(dsn)]}), time.process_time(), 0
    projector = PostgresProjector(dsn, case.models, page=BATCH)
    while (done := projector.advance()).more:
        events += done.events
    used = meter.used()["postgres"] + time.process_time() - began
    projector.close()
    return used / (events + done.events) * 1e6


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.read_models", description=__doc__)
    parser.add_argument(
        "--happenings", type=int, default=20_000, help="in the life of the company whose orders they are"
    )
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        out("".join(f"{line}\n" for line in describe(dsn)))
        store_events(dsn, company(1, options.happenings).appended)
        with psycopg.connect(dsn, autocommit=True) as connection:
            for (name,) in connection.execute(LATER).fetchall():
                connection.execute(f"DROP INDEX {name}")
        found: dict[str, list[float]] = {case.name: [] for case in CASES}
        for _ in range(options.rounds):
            for case in CASES:
                found[case.name].append(cost_us(dsn, case))
    out(f"\nprocessor time an event, median of {options.rounds}\n")
    for name, costs in found.items():
        out(f"{name:36}{median(costs):>8.0f} µs\n")


if __name__ == "__main__":
    main()
