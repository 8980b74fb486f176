"""Compare the CPU time of `reconcile --since 1d` with and without older orders in the database.

The figures include PostgreSQL and exclude the start of the command. The gateway's ledger is in memory and holds the
day's entries, as a gateway that supports `since` returns them.
"""

import argparse
import time
from contextlib import closing
from datetime import timedelta

from benchmarks.flow import fresh_database
from benchmarks.preloaded_database import add_past_and_today
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.application.back_office.reconcile.payments import PaymentReconciler, RecentOperations
from orderwright.application.back_office.reconcile.stock import RecentStockReconciler
from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.domain.reconciliation.ledgers import COMPLETED, LedgerEntry
from orderwright.infrastructure.postgres.store import PostgresStore


def reconcile_cpu_s(dsn: str, rounds: int = 3) -> float:
    """Return the CPU seconds of the cheapest run on a database from `add_past_and_today`."""
    with closing(PostgresStore(dsn)) as store:
        since, log = store.now() - timedelta(days=1), LogReader(store)
        events = [recorded.event for recorded in log.events("payment", after=log.position_before(since))]
        ledger = [
            LedgerEntry(key=e.key, operation=COMPLETED[type(e)], reference=e.reference, amount=e.amount, at=e.at)
            for e in events
            if type(e) in COMPLETED
        ]
        assert ledger, "the database has no payments of today"
        costs = []
        for _ in range(rounds):
            meter, started = CpuMeter({"postgres": [postmaster_of(dsn)]}), time.process_time()
            payments = PaymentReconciler(store, RecentOperations(store, lambda _since: [ledger], since))
            differences = [*payments.compare(), *RecentStockReconciler(store, store.stock, since).compare()]
            costs.append(time.process_time() - started + meter.used()["postgres"])
            assert not differences, differences[0]
        return min(costs)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.reconcile", description=__doc__)
    parser.add_argument("--today", type=int, default=1000, help="orders in the period")
    parser.add_argument("--older", type=int, default=1_000_000, help="orders before the period")
    options = parser.parse_args()
    for older in (0, options.older):
        with fresh_database() as dsn:
            add_past_and_today(dsn, older=older, today=options.today)
            print(f"{options.today} orders after {older} older ones: {reconcile_cpu_s(dsn):.2f} s of CPU", flush=True)


if __name__ == "__main__":
    main()
