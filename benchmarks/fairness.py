"""Check from the event log that every order completed once and in sequence, and measure scheduling fairness.

Fairness has three metrics: Jain's index of the times from acceptance to close (1 means all equal), the slowest time as
a multiple of the median, and the largest number of later orders that closed before any one order.
"""

from bisect import bisect_left, insort
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

import psycopg

ORDERS = """
    SELECT split_part(substr(stream, strpos(stream, '-') + 1), '+', 1) AS order_id, array_agg(type ORDER BY position)
    FROM events WHERE stream LIKE 'order-%' OR stream LIKE 'fulfillment-%' GROUP BY 1
"""
OUT_OF_ORDER = """
    SELECT count(*) FROM (
        SELECT version, row_number() OVER (PARTITION BY stream ORDER BY position) AS place FROM events) AS numbered
    WHERE version <> place
"""
TIMES = """
    SELECT extract(epoch FROM closed.recorded_at - placed.recorded_at)::float, closed.position
    FROM events placed JOIN events closed ON closed.stream = placed.stream AND closed.type = 'OrderClosed'
    WHERE placed.type = 'OrderPlaced' ORDER BY placed.position
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fairness:
    """Fairness metrics of one run. `median_s` is the median time from acceptance to close."""

    jain: float
    slowest: float
    overtaken: int
    median_s: float


def check_event_order(dsn: str, orders: int) -> None:
    """Assert that each order starts with its only OrderPlaced, ends with its only OrderClosed, and is in sequence."""
    with psycopg.connect(dsn) as connection:
        rows = connection.execute(ORDERS).fetchall()
        misplaced = connection.execute(OUT_OF_ORDER).fetchone()
    assert misplaced == (0,), f"{misplaced} events are out of sequence"
    assert len(rows) == orders, f"{len(rows)} of {orders} orders are stored"
    for order_id, types in rows:
        ends = (types[0], types[-1], types.count("OrderPlaced"), types.count("OrderClosed"))
        assert ends == ("OrderPlaced", "OrderClosed", 1, 1), f"{order_id}: {types}"


def measure_fairness(dsn: str) -> Fairness:
    """Compute the fairness metrics over all closed orders."""
    with psycopg.connect(dsn) as connection:
        rows = connection.execute(TIMES).fetchall()
    times = [float(seconds) for seconds, _ in rows]
    return Fairness(
        jain=jain(times),
        slowest=max(times) / median(times),
        overtaken=most_overtaken([position for _, position in rows]),
        median_s=median(times),
    )


def jain(values: Sequence[float]) -> float:
    return sum(values) ** 2 / (len(values) * sum(value * value for value in values))


def most_overtaken(closed: Sequence[int]) -> int:
    """Return the most times any order was overtaken (0 for FIFO), given the close positions in arrival order."""
    later: list[int] = []
    maximum = 0
    for position in reversed(closed):
        maximum = max(maximum, bisect_left(later, position))
        insort(later, position)
    return maximum
