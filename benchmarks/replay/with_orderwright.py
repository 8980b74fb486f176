"""The cases that read Orderwright's event log. The command line names one of them."""

from functools import partial

import msgspec
import psycopg

from benchmarks.replay.case_runner import run_case
from benchmarks.replay.projections import PerOrder, PerOrderWithGet, RevenueByStoredEvents
from orderwright import Projection
from orderwright.application.support.diagnostics import logs
from orderwright.entrypoints.bootstrap.projections import Projections

HANDLED_TYPES = [kind.__name__ for kind in PerOrder.handlers]
READ = "SELECT position, stream, type, recorded_at, data::text FROM events WHERE type = ANY(%s) ORDER BY position"


def bare_read(dsn: str) -> None:
    """Read the events that `PerOrder` handles with one query, and decode their JSON."""
    with psycopg.connect(dsn) as connection:
        for row in connection.cursor(binary=True).stream(READ, [HANDLED_TYPES], size=1000):
            msgspec.json.decode(row[-1])


def replay_example(dsn: str) -> None:
    from examples.daily_revenue import DailyRevenue  # a compared commit may lack `MoneyMoved`

    replay(dsn, custom=DailyRevenue)


def replay(dsn: str, *, custom: type[Projection] | None = None) -> None:
    """Replay one custom projection, or else all built-in ones, as `orderwright replay` does."""
    paths = [f"{custom.__module__}:{custom.__name__}"] if custom else []
    names = [custom.name] if custom else None
    projections = Projections(dsn, direct=dsn, paths=paths)
    outcomes = projections.replay(names, on_progress=lambda *_: None, stopping=lambda: False)
    if not outcomes or any(outcome.reason for outcome in outcomes):
        raise SystemExit(f"the replay failed: {outcomes}")


CASES = {
    "bare_read": bare_read,
    "built_in": replay,
    "daily_revenue": replay_example,
    RevenueByStoredEvents.name: partial(replay, custom=RevenueByStoredEvents),
    PerOrder.name: partial(replay, custom=PerOrder),
    PerOrderWithGet.name: partial(replay, custom=PerOrderWithGet),
}

if __name__ == "__main__":
    logs.configure(pretty=False, level="error")
    run_case(CASES)
