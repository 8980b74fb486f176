"""However many differences there are, only those that are shown are kept."""

import tracemalloc

from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.entrypoints.cli.reconcile import DifferenceCounter


def test_differences_are_counted_and_not_kept() -> None:
    some = (
        Difference(kind="unknown here", order_id=f"N-{number}", subject="x" * 500, here="", there="")
        for number in range(20_000)
    )
    listed = DifferenceCounter(some)
    tracemalloc.start()
    shown = list(listed.first(3))
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert ([one.order_id for one in shown], listed.number) == (["N-0", "N-1", "N-2"], 20_000)
    assert peak < 1_000_000
