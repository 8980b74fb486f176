"""Time reservations and payment retries through the CLI, the HTTP API and both clients, in a small and a large shop.

Each shop has as many softly declined renewals as open reservations of one SKU. A figure is the median of several calls,
in milliseconds. A command's time includes the start of its process. The ratio divides the large shop's time by the
small one's, so it should stay near 1, except for the bulk retry, which is given per order.
"""

import argparse
import asyncio
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from itertools import count
from statistics import median

from benchmarks.checkout import WEB, api_port
from benchmarks.deployed import PROCESSES, Pipeline
from benchmarks.peers.job import make_order
from benchmarks.peers.systems import Workload, start_orderwright, submission
from orderwright import AsyncClient, Client
from orderwright.commands import ReleaseReservation, ReserveStock, RetryPayment

CALLS = 9
COMMANDS = 3
SMALL = 50
DECLINE_CODE = "SELECT max(decline_code) FROM order_summary_v1"
ARE_DECLINED = "SELECT count(*) >= %s FROM order_summary_v1 WHERE decline_code <> ''"
SCOPES = ("--scope", "submit", "--scope", "read", "--scope", "payments")

Figures = dict[tuple[str, str], float]
Run = Callable[[str, tuple[object, ...], dict[str, object]], object]


def measure(size: int) -> Figures:
    """Return the milliseconds by operation and interface."""
    with ExitStack() as stack:
        environment = {"ORDERWRIGHT_WAREHOUSES": "MAIN"}
        system = stack.enter_context(
            start_orderwright(Workload(orders=1, entrance=None), environment=environment, processes=(*PROCESSES, WEB))
        )
        pipeline = system.pipeline
        system.simulator.behave(soft_decline_share=1.0, soft_recovery_share=0.0)
        database = stack.enter_context(pipeline.client())
        database.submit_many(map(_renewal, range(size)))
        for number in range(size):
            database.execute(_cart(f"open-{number}"))
        pipeline.wait_until(ARE_DECLINED, size)
        pipeline.kill_workers()  # so that no retry or renewal competes with the next call
        [code] = pipeline.row(DECLINE_CODE)
        [token] = re.findall(r"ow_[0-9a-f]{64}", pipeline.cli("tokens", "create", "shop", *SCOPES))
        http = stack.enter_context(Client.connect(f"http://127.0.0.1:{api_port(pipeline)}", token=token))
        loop = stack.enter_context(asyncio.Runner())
        async_client = AsyncClient(database)
        interfaces: dict[str, Run] = {
            "database": lambda name, args, options: getattr(database, name)(*args, **options),
            "async": lambda name, args, options: loop.run(getattr(async_client, name)(*args, **options)),
            "HTTP": lambda name, args, options: getattr(http, name)(*args, **options),
        }
        declined = (str(make_order(number)["order_id"]) for number in range(size))
        numbers = count(size)
        figures = {}
        for interface, run in interfaces.items():
            for operation, ms in _time_client(run, code, declined, numbers).items():
                figures[operation, interface] = ms
        for operation, ms in _time_commands(pipeline, code, declined).items():
            figures[operation, "CLI"] = ms
        remaining = len(list(declined))
        bulk_ms = _ms(lambda _: pipeline.cli("payments", "retry", "--decline-code", code, "--yes"), 1)
        return figures | {("retry all, per order", "CLI"): bulk_ms / remaining}


def _time_client(run: Run, code: str, declined: Iterator[str], numbers: Iterator[int]) -> dict[str, float]:
    carts = [f"cart-{next(numbers)}" for _ in range(CALLS)]
    return {
        "reserve": _ms(lambda n: run("execute", (_cart(carts[n]),), {})),
        "read reservations": _ms(lambda n: run("get_reservation", (carts[n],), {})),
        "release": _ms(lambda n: run("execute", (ReleaseReservation(carts[n]),), {})),
        "submit a renewal": _ms(lambda _: run("submit", (_renewal(next(numbers)),), {})),
        "list 10 declined": _ms(lambda _: run("list_orders", (), {"decline_code": code, "limit": 10})),
        "list by a rare tag": _ms(lambda _: run("list_orders", (), {"tag": "subscription-0"})),
        "retry": _ms(lambda _: run("execute", (RetryPayment(next(declined)),), {})),
    }


def _time_commands(pipeline: Pipeline, code: str, declined: Iterator[str]) -> dict[str, float]:
    commands: dict[str, Callable[[int], list[str]]] = {
        "read reservations": lambda _: ["stock", "reservations", "--sku", "SKU0", "--limit", "10"],
        "release": lambda n: ["stock", "release", f"open-{n}"],
        "list 10 declined": lambda _: ["orders", "list", "--decline-code", code, "--limit", "10"],
        "list by a rare tag": lambda _: ["orders", "list", "--tag", "subscription-0"],
        "retry": lambda _: ["payments", "retry", next(declined)],
    }
    return {name: _ms(lambda n: pipeline.cli(*words(n)), COMMANDS) for name, words in commands.items()}  # noqa: B023


def _renewal(number: int) -> dict[str, object]:
    terms = {"token": make_order(number)["payment_token"], "capture": "immediate", "retry_days": [1, 3, 7]}
    return submission(number) | {"payment": terms, "channel": "renewal", "tags": [f"subscription-{number}"]}


def _cart(reference: str) -> ReserveStock:
    return ReserveStock(reference, {"SKU0": 1}, datetime.now(UTC) + timedelta(hours=1))


def _ms(call: Callable[[int], object], calls: int = CALLS) -> float:
    durations = []
    for number in range(calls):
        started = time.perf_counter()
        call(number)
        durations.append(time.perf_counter() - started)
    return 1000 * median(durations)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.interfaces", description=__doc__)
    parser.add_argument("--orders", type=int, default=5_000, help=f"in the large shop; the small one has {SMALL}")
    options = parser.parse_args()
    small, large = measure(SMALL), measure(options.orders)
    print("| Operation | Interface | Small | Large | Ratio |\n|---|---|--:|--:|--:|")
    for key in sorted(small):
        print(f"| {' | '.join(key)} | {small[key]:.1f} | {large[key]:.1f} | {large[key] / small[key]:.2f} |")


if __name__ == "__main__":
    main()
