"""`orderwright reconcile` keeps only the displayed differences in memory."""

import tracemalloc

from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.entrypoints.cli.reconcile import DifferenceCounter


def test_differences_are_counted_and_not_kept() -> None:
    differences = (
        Difference(kind="unknown here", order_id=f"N-{number}", subject="x" * 500, here="", there="")
        for number in range(20_000)
    )
    counter = DifferenceCounter(differences)
    tracemalloc.start()
    first = list(counter.first(3))
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert ([difference.order_id for difference in first], counter.number) == (["N-0", "N-1", "N-2"], 20_000)
    assert peak < 1_000_000
