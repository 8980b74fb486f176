"""Measure how long a customer waits for a payment beside an order file, and the cost of a provider's callbacks.

The deployment and the orders are those of `benchmarks.peers`, with `orderwright web`. The payment gateway responds in
300 ms, and the other services at once. A checkout submits one order through the HTTP API, and calls `wait_for` until the
payment is authorized. The figure `commit to client` is the median time from the `Authorized` event to that call's return.

Three cases time 20 checkouts without a file, and 20 during `orderwright submit`. One of those starts after each
twentieth of the file's authorizations and captures. The file's time runs from its first stored to its last closed order.

- `plain`: default settings. PGQueuer runs the same orders as one task each, and gives the file a lower priority. Each
  of its workers runs at most 100 jobs, because a priority has no effect on jobs that have already started. Its checkouts
  use the database without an API, and wait with its `CompletionWatcher`.
- `rates`: `rates.payment` limits the calls of the payment gateway.
- `callbacks`: the gateway answers each authorization with `pending`, and sends a callback 300 ms later.

Two further cases measure the callbacks alone:

- `callback-rate`: the database is 2 ms away. The case measures the orders per second of a file without callbacks. It
  then times the callbacks of pending payments, from the first stored to the last processed one, while the workers
  continue those orders. One set is already in the inbox, and the other arrives over eight HTTP connections.
- `early-callback`: the callback arrives while the authorization is running. The payment needs two calls, or 0.6 s.

The case `waiters` times half as many single submissions from eight threads, without and beside 500 clients in `wait_for`.

With `--compare`, the three cases with checkouts beside a file also run on another checkout. Every ratio is computed
within a round.
"""

import argparse
import signal
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import Path

from benchmarks.checkout_wait import measurements
from benchmarks.deployed import Deployment
from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.peers.measurements import Figures
from benchmarks.result_tables import median_and_range, ratios
from benchmarks.saved_results import Rounds, save_results

FILE_CASES = ("plain", "rates", "callbacks")
CASES = (*FILE_CASES, "callback-rate", "early-callback", "waiters")
MIN_ORDERS = 20


def _runs(case: str, options: argparse.Namespace) -> dict[str, Callable[[], Figures]]:
    """Return the case's measurement for each system."""
    cases: dict[str, Callable[[Path, int], Figures]] = {
        "plain": measurements.plain,
        "rates": partial(measurements.with_rate_limit, per_s=options.rate),
        "callbacks": measurements.with_callbacks,
        "callback-rate": measurements.callback_rate,
        "early-callback": measurements.early_callback,
        "waiters": measurements.beside_waiters,
    }
    runs: dict[str, Callable[[], Figures]] = {}
    runs["orderwright"] = partial(cases[case], options.executable.absolute(), options.orders)
    if options.compare and case in FILE_CASES:
        runs["other checkout"] = partial(cases[case], options.compare.absolute(), options.orders)
    if case == "plain" and not options.no_peer:
        runs["pgqueuer"] = partial(measurements.plain_on_pgqueuer, options.orders)
    return runs


def _print_table(case: str, systems: Mapping[str, Rounds]) -> None:
    print()
    _print_row(f"{case}: median (range)", systems)
    for figure in systems["orderwright"][0]:
        columns = [[run[figure] for run in runs] for runs in systems.values()]
        _print_row(figure, map(median_and_range, columns))
        if len(columns) > 1 and figure in {"commit to client ms", "slowest s", "file s"}:
            _print_row("  orderwright / this", (median_and_range(ratios(columns[0], column)) for column in columns))


def _print_row(name: str, cells: Iterable[str]) -> None:
    print(f"{name:32}" + "".join(f"{cell:>24}" for cell in cells))


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.checkout_wait",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--orders", type=int, default=3000, help="orders in the file")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES, metavar="CASE")
    parser.add_argument("--rate", type=int, default=250, help="`rates.payment` in the case `rates`")
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    parser.add_argument(
        "--executable", type=Path, default=Deployment(orders=0).executable, help="the `orderwright` command to measure"
    )
    parser.add_argument("--no-peer", action="store_true", help="neither install nor run PGQueuer")
    parser.add_argument("--save", type=Path, metavar="FILE", help="save the rounds as JSON")
    options = parser.parse_args()
    if options.orders < MIN_ORDERS:
        parser.error(f"--orders must be at least {MIN_ORDERS}")
    with fresh_database() as dsn:
        machine = describe(dsn)
    print(*machine, sep="\n")
    results: dict[str, dict[str, list[Figures]]] = defaultdict(lambda: defaultdict(list))
    sequence = [(case, system, run) for case in options.cases for system, run in _runs(case, options).items()]
    for _ in range(options.rounds):
        for case, system, run in sequence:
            figures = run()
            results[case][system].append(figures)
            cells = "; ".join(f"{figure}: {value:.4g}" for figure, value in figures.items())
            print(f"{case:16}{system:16}{cells}", flush=True)
        sequence.reverse()  # so that no system always runs first
    for case, systems in results.items():
        _print_table(case, systems)
    if options.save:
        save_results(options.save, machine=machine, cases=results)


if __name__ == "__main__":
    main()
