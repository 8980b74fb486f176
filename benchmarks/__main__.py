"""`python -m benchmarks`: all figures that somebody decides by, in one run with what the machine allows.

Rounds are interleaved and medians are shown. Where others use the machine, trust ratios and processor time, not rates.
"""

import argparse
import json
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import asdict
from itertools import count

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from benchmarks import history, projectors
from benchmarks.ceilings import commits, copied_per_s, python_per_s
from benchmarks.figures import PAGE, Figure, renewed, rows, text
from benchmarks.flow import Case, Figures, carry, fresh_database, measure
from benchmarks.idle import idle
from benchmarks.latency import RATE, times_ms
from benchmarks.machine import describe
from benchmarks.older import FREE, old_store
from benchmarks.submission import submitted_per_s
from benchmarks.waiting import serve_all

CEILING_S = 3.0
IDLE_S = 15.0
IN_PROCESS = "whole flow, gateways in the process"
Measure = Callable[[], Iterator[Figure]]


def ceilings() -> Iterator[Figure]:
    yield Figure(name="ceiling: commits of one row, 1 connection", value=commits(CEILING_S)[0], unit="commits/s")
    yield Figure(name="ceiling: binary COPY of events, 1 connection", value=copied_per_s(CEILING_S), unit="events/s")
    yield Figure(name="ceiling: small functions in Python, 1 process", value=python_per_s(CEILING_S), unit="calls/s")


def whole_flow(orders: int) -> Iterator[Figure]:
    """The calls at once are those to each service."""
    one = Case(name=f"{IN_PROCESS}, 1 worker", orders=orders)
    found = measure(one)
    yield _flow(one.name, found)
    yield Figure(name="a worker's largest size meanwhile", value=found.worker_mb, unit="MB")
    name = f"{IN_PROCESS}, 1 worker, people in plain text"
    yield _flow(name, measure(Case(name=name, orders=orders, sealed=False)))
    http = "whole flow, HTTP simulator at"
    for case in (
        Case(name=f"{IN_PROCESS}, 2 workers", orders=orders, workers=2),
        Case(name=f"{http} 0 ms, 2 workers with 64 calls at once", orders=orders, workers=2, latency_ms=0, threads=64),
        Case(
            name=f"{http} 50 ms, 2 workers with 64 calls at once", orders=orders, workers=2, latency_ms=50, threads=64
        ),
    ):
        yield _flow(case.name, measure(case))


def with_history(dsn: str, events: int, orders: int) -> Measure:
    """The same store in every round, with more and more new orders."""
    numbers = count(FREE, orders)

    def found() -> Iterator[Figure]:
        figures = carry(dsn, Case(name="", orders=orders), next(numbers))
        yield _flow(f"{IN_PROCESS}, 1 worker, {events:,} older events", figures)
        name = "from the start of a cold worker's work there to the first plan"
        yield Figure(name=name, value=figures.planned_s, unit="s")

    return found


def restarts(orders: int, events: int) -> Iterator[Figure]:
    for start in history.measure(orders, events):
        name = f"orders of {history.LINES} articles, {events:,} older events, {start.name} start"
        yield Figure(name=f"{name}: first plan after", value=start.planned_s, unit="s")
        yield Figure(name=f"{name}: then", value=start.per_s, unit="orders/s")


def delivery(orders: int) -> Iterator[Figure]:
    served, name = (
        serve_all(Case(name="", orders=orders)),
        f"{orders:,} orders wait for one article, and it is delivered",
    )
    yield Figure(name=name, value=served.per_s, unit="orders/s", cost_us=served.cost_us)


def submission(orders: int) -> Iterator[Figure]:
    yield Figure(name="`orderwright submit` of a file", value=submitted_per_s(orders), unit="orders/s")


def read_models(events: int) -> Iterator[Figure]:
    with fresh_database() as template:
        events = projectors.fill(template, events)
        server, name = make_conninfo(template, dbname="template1"), str(conninfo_to_dict(template)["dbname"])
        seconds = projectors.measure(server, name, projectors.Case(partitions=1, processes=1))
    yield Figure(name="read models catching up, 1 projector", value=events / seconds, unit="events/s")


def latency(orders: int) -> Iterator[Figure]:
    for name, value in zip(("p50", "p99"), times_ms(orders), strict=True):
        yield Figure(
            name=f"from accepted to handed over at {RATE:.0f} orders/s, HTTP simulator at 0 ms, {name}",
            value=value,
            unit="ms",
        )


def idleness() -> Iterator[Figure]:
    for name, value in idle(IDLE_S).items():
        yield Figure(name=f"idle: {name}", value=value, unit="a second" if name == "transactions" else "% of a core")


def _flow(name: str, found: Figures) -> Figure:
    return Figure(name=name, value=found.flow_per_s, unit="orders/s", cost_us=(found.worker_us, found.postgres_us))


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=3000, help="of a whole flow")
    parser.add_argument("--older", type=int, default=200_000, help="events in the store with a history")
    parser.add_argument("--waiting", type=int, default=10_000, help="orders that wait for one article")
    parser.add_argument(
        "--only", default="", help="letters in the names of what is measured: ceilings, flow, history ..."
    )
    parser.add_argument("--json", action="store_true", help="JSON instead of a table")
    parser.add_argument("--markdown", action="store_true", help="renew the table of docs/reference/benchmarks.md, too")
    options = parser.parse_args()
    if options.markdown and options.only:
        parser.error("the table of the manual is renewed as a whole: leave out --only")
    return options


def _measure_all(options: argparse.Namespace) -> list[Figure]:
    """Every round measures everything once."""
    orders, found = options.orders, list[Figure]()
    measures: dict[str, Measure] = {
        "ceilings": ceilings,
        "flow": lambda: whole_flow(2 * orders),
        "history": lambda: iter(()),
        "restart": lambda: restarts(orders // 10, options.older),
        "waiting": lambda: delivery(options.waiting),
        "submission": lambda: submission(5 * orders),
        "read models": lambda: read_models(20 * orders),
        "latency": lambda: latency(100),
        "idle": idleness,
    }
    wanted = {name: figures for name, figures in measures.items() if options.only in name}
    with ExitStack() as stack:
        if "history" in wanted:
            store = stack.enter_context(old_store(options.older))
            wanted["history"] = with_history(store, options.older, orders)
        for number in range(options.rounds):
            for name, figures in wanted.items():
                sys.stderr.write(f"round {number + 1}: {name}\n")
                found += figures()
    return found


def main() -> None:
    """Measure and print."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers end, too
    options = _options()
    with fresh_database() as dsn:
        machine = describe(dsn)
    found = rows(_measure_all(options))
    if options.markdown:
        PAGE.write_text(renewed(PAGE.read_text(encoding="utf-8"), machine, found), encoding="utf-8")
    if options.json:
        settings = {name: vars(options)[name] for name in ("rounds", "orders", "older", "waiting")}
        report = {"machine": machine, "settings": settings, "figures": [asdict(row) for row in found]}
        sys.stdout.write(json.dumps(report, indent=2) + "\n")
    else:
        sys.stdout.write("\n".join(machine) + "\n\n" + text(found))


if __name__ == "__main__":
    main()
