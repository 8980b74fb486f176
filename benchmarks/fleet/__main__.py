"""Measure how several workers share a burst of slow calls, beside Celery on RabbitMQ.

All orders arrive at once, and each needs one call of three seconds. Each worker is a process that makes 16 calls at a
time. Timing runs from the start of the submission to the end of the last call. Orderwright makes the call in a custom
step, and also runs the whole order workflow, with a relay and a projector. Celery makes only the call and stores
nothing, which favors it. The benchmark fails unless each order had exactly one call.

In `late-workers`, two workers start once the first worker has finished a call. `first_call_s` is the longest time from
such a worker's registration to the start of its first call. It is absent if one of them made no call.

In the `warm` cases, three bursts of orders whose call returns at once come first. Not every worker needs to get one.
The figures omit those orders.

Only Orderwright has these figures:

- `closed_s`: the time until the last order is closed.
- `connections`: the highest of five samples per second, for all processes and the client.
- `statements_per_order`: from pg_stat_statements, including BEGIN and COMMIT, without the benchmark's own queries.
- `single_order_*`: after the burst, ten orders without the slow step arrive one at a time. These are the reads of PGMQ
  queues and the statements per order, including periodic ones, and the median time until an order is closed.
"""

import argparse
import json
import math
import os
import signal
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from benchmarks.commit_comparison import ROOT, copy_of
from benchmarks.deployed import CONNECTIONS, IS_IDLE, TIMEOUT_S, Deployment, Pipeline, deploy
from benchmarks.fleet.slow_call import FAST_PREFIX, Call, read_calls
from benchmarks.fleet.with_orderwright import SINGLE_PREFIX
from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.peers.environment import peer_python
from benchmarks.peers.systems import peer_process, rabbitmq_server
from benchmarks.resource_usage import peak_mb
from benchmarks.result_tables import median_and_range
from benchmarks.saved_results import Rounds, save_results
from orderwright import Client
from tests.kit.servers.rabbitmq import find_server_script

THREADS = 16
SINGLE_ORDERS = 10
FAST_BURSTS = 3
WARMUP_S = 3.0  # a worker registers before it consumes its queues
POLL_S = 0.2
SYSTEMS = ("orderwright-pgmq", "orderwright-rabbitmq", "celery")
CELERY = "benchmarks.fleet.with_celery"
CELERY_WORKER = (
    f"celery -A {CELERY} worker --loglevel ERROR --without-gossip --without-mingle --without-heartbeat "
    f"--pool gevent --concurrency {THREADS}"
)
POSTGRES_SETTINGS = {"max_connections": "400", "shared_preload_libraries": "pg_stat_statements"}
STATEMENTS = """
    SELECT coalesce(sum(calls), 0)::float, coalesce(sum(calls) FILTER (WHERE strpos(query, 'pgmq.read(') > 0), 0)::float
    FROM pg_stat_statements"""
CLOSED_ORDERS = """
    SELECT count(*), extract(epoch FROM max(recorded_at))::float FROM events
    WHERE type = 'OrderClosed' AND NOT starts_with(stream, %s)"""
REGISTERED_AT = "SELECT extract(epoch FROM min(started_at))::float FROM holders WHERE name LIKE %s"
ORDER_MS = "SELECT 1000 * extract(epoch FROM max(recorded_at) - min(recorded_at))::float FROM events WHERE stream = %s"


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    workers: int
    orders: int
    late_workers: int = 0
    call_s: float = 3.0
    is_warm: bool = False

    @property
    def ideal_s(self) -> float:
        """The time if all workers ran from the start, and only the calls took time."""
        return self.call_s * math.ceil(self.orders / (THREADS * (self.workers + self.late_workers)))


@dataclass(frozen=True, slots=True)
class Result:
    """The figures of one run, and the number of calls that each worker made. Late workers come last."""

    figures: dict[str, float]
    shares: list[int]


CASES = {
    "2-workers": Case(workers=2, orders=200),
    "8-workers": Case(workers=8, orders=200),
    "24-workers": Case(workers=24, orders=600),
    "2-warm-workers": Case(workers=2, orders=200, is_warm=True),
    "8-warm-workers": Case(workers=8, orders=200, is_warm=True),
    "24-warm-workers": Case(workers=24, orders=600, is_warm=True),
    "late-workers": Case(workers=1, late_workers=2, orders=200),
}


def measure_orderwright(case: Case, *, rabbitmq: bool, checkout: Path = ROOT) -> Result:
    """Run the checkout's Orderwright once on new servers. The client always comes from the working tree."""
    with (
        _calls_file() as calls_file,
        deploy(_deployment(case, calls_file=calls_file, rabbitmq=rabbitmq, checkout=checkout)) as pipeline,
        pipeline.client() as client,
    ):
        orders = (pipeline.simulator.folder / "orders.jsonl").read_bytes().splitlines()

        def run_fast_orders(prefix: str) -> None:
            pipeline.cli("stock", "receive", "--file", "stock.csv", "--delivery", prefix)
            documents = map(json.loads, orders[: case.orders])
            client.submit_many([order | {"order_id": prefix + order["order_id"]} for order in documents])
            pipeline.wait_until(IS_IDLE)

        pipeline.execute("CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = none")
        _warm_up(case, calls_file=calls_file, submit=run_fast_orders)
        pipeline.execute("SELECT pg_stat_statements_reset()")
        started = time.time()
        client.submit_many(orders[: case.orders])
        connections = [pipeline.row(CONNECTIONS)[0] for _ in _poll(calls_file, until=1)]
        late = [pipeline.add_worker() for _ in range(case.late_workers)]
        connections += [pipeline.row(CONNECTIONS)[0] for _ in _poll(calls_file, until=case.orders)]
        pipeline.wait_until(IS_IDLE)
        statements, _ = pipeline.row(STATEMENTS)
        closed, closed_at = pipeline.row(CLOSED_ORDERS, f"order-{FAST_PREFIX}")
        assert closed == case.orders, f"{closed} of {case.orders} orders are closed"
        workers = pipeline.pids("worker")
        registered = {pid: pipeline.row(REGISTERED_AT, f"worker@%:{pid}")[0] for pid in late}
        result = summarize(case, calls=read_calls(calls_file), started=started, workers=workers, late=registered)
        figures = {
            **result.figures,
            "closed_s": closed_at - started,
            "connections": max(connections),
            "statements_per_order": statements / case.orders,
            "worker_peak_mb": max(map(peak_mb, workers)),
            **_single_orders(pipeline, client=client, orders=orders[case.orders :]),
        }
    return Result(figures, result.shares)


def measure_celery(case: Case) -> Result:
    """Run Celery once on a new RabbitMQ node."""
    peer_python()  # install it before several threads need it
    with _calls_file() as calls_file, rabbitmq_server() as broker, ExitStack() as stack:
        environment = {**os.environ, **_call_environment(case, calls_file), broker.variable: broker.address}

        def start_worker(_number: int) -> tuple[int, float]:
            process = stack.enter_context(peer_process(CELERY_WORKER, environment))
            return process.pid, time.time()

        def start_workers(count: int) -> dict[int, float]:
            with ThreadPoolExecutor() as threads:
                return dict(threads.map(start_worker, range(count)))

        def submit(prefix: str) -> None:
            stack.enter_context(peer_process(f"{CELERY} {case.orders} {prefix}", environment))

        first = start_workers(case.workers)
        _warm_up(case, calls_file=calls_file, submit=submit)
        submit("SLOW-")
        started = time.time()
        list(_poll(calls_file, until=1))
        late = start_workers(case.late_workers)
        list(_poll(calls_file, until=case.orders))
        return summarize(case, calls=read_calls(calls_file), started=started, workers=[*first, *late], late=late)


def summarize(
    case: Case, *, calls: Sequence[Call], started: float, workers: Sequence[int], late: Mapping[int, float]
) -> Result:
    """Return the figures that both systems have. `late` has each late worker's registration time, by process ID."""
    called = len({call.order_id for call in calls})
    assert len(calls) == called == case.orders, f"{len(calls)} calls served {called} of {case.orders} orders"
    calls_by_worker = Counter(call.pid for call in calls)
    shares = [calls_by_worker[pid] for pid in workers]
    figures = {
        "orders": case.orders,
        "seconds": max(call.ended for call in calls) - started,
        "smallest_share": min(shares),
        "largest_share": max(shares),
    }
    if late and all(calls_by_worker[pid] for pid in late):
        delays = [min(call.started for call in calls if call.pid == pid) - since for pid, since in late.items()]
        figures["first_call_s"] = max(delays)
    return Result(figures, shares)


def _deployment(case: Case, *, calls_file: Path, rabbitmq: bool, checkout: Path) -> Deployment:
    environment = {
        **_call_environment(case, calls_file),
        "PYTHONPATH": f"{checkout / 'src'}{os.pathsep}{ROOT}",
        "ORDERWRIGHT_CUSTOM_STEPS": "benchmarks.fleet.with_orderwright:STEP",
    }
    return Deployment(
        orders=case.orders + SINGLE_ORDERS,
        processes=[["worker"]] * case.workers + [["relay"], ["projector"]],
        environment=environment,
        rabbitmq=rabbitmq,
        postgres_settings=POSTGRES_SETTINGS,
    )


def _warm_up(case: Case, *, calls_file: Path, submit: Callable[[str], None]) -> None:
    """Wait for the workers, and in a warm case for their fast calls. `submit` takes the prefix of a burst's order IDs."""
    time.sleep(WARMUP_S)
    if not case.is_warm:
        return
    for burst in range(1, FAST_BURSTS + 1):
        submit(f"{FAST_PREFIX}{burst}-")
        list(_poll(calls_file, until=burst * case.orders))
    calls_file.write_bytes(b"")


def _single_orders(pipeline: Pipeline, *, client: Client, orders: Sequence[bytes]) -> dict[str, float]:
    time.sleep(WARMUP_S)  # the workers discard the burst's remaining wake-ups
    pipeline.execute("SELECT pg_stat_statements_reset()")
    times_ms = []
    for number, order in enumerate(orders):
        order_id = f"{SINGLE_PREFIX}{number}"
        client.submit(json.loads(order) | {"order_id": order_id})
        pipeline.wait_until(IS_IDLE)
        times_ms.append(pipeline.row(ORDER_MS, f"order-{order_id}")[0])
    statements, reads = pipeline.row(STATEMENTS)
    return {
        "single_order_queue_reads": reads / len(orders),
        "single_order_statements": statements / len(orders),
        "single_order_ms": median(times_ms),
    }


@contextmanager
def _calls_file() -> Iterator[Path]:
    with tempfile.NamedTemporaryFile(prefix="ow-bench-") as file:
        yield Path(file.name)


def _call_environment(case: Case, calls_file: Path) -> dict[str, str]:
    return {"CALL_S": str(case.call_s), "CALLS_FILE": str(calls_file)}


def _poll(calls_file: Path, *, until: int) -> Iterator[None]:
    """Yield at once, and then at intervals until that many calls have ended."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        yield
        ended = len(read_calls(calls_file))
        if ended >= until:
            return
        assert time.monotonic() < deadline, f"{ended} of {until} calls have ended"
        time.sleep(POLL_S)


def _compare(case: Case, *, systems: Sequence[str], checkout: Path, rounds: int) -> Mapping[str, Rounds]:
    """Print each run and a table of the case, and return each system's rounds."""
    results: dict[str, list[dict[str, float]]] = defaultdict(list)
    for _ in range(rounds):
        for system in systems:
            if system == "celery":
                result = measure_celery(case)
            else:
                result = measure_orderwright(case, rabbitmq=system == "orderwright-rabbitmq", checkout=checkout)
            results[system].append(result.figures)
            print(f"{system:26}{result.figures['seconds']:5.1f} s; calls per worker:", *result.shares, flush=True)
    _print_row("median (range)", list(results))
    for name in dict.fromkeys(name for runs in results.values() for run in runs for name in run):
        _print_row(name, [median_and_range([run[name] for run in runs if name in run]) for runs in results.values()])
    return results


def _print_row(name: str, cells: Sequence[str]) -> None:
    print(f"{name:26}" + "".join(f"{cell:>26}" for cell in cells), flush=True)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.fleet", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--cases", nargs="+", choices=list(CASES), default=list(CASES))
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    output = parser.add_mutually_exclusive_group()  # saved results name the working tree's version
    output.add_argument("--commit", help="measure this commit's processes instead of the working tree's")
    output.add_argument("--save", type=Path, metavar="FILE", help="save the rounds as JSON")
    options = parser.parse_args()
    if set(options.systems) != {"orderwright-pgmq"} and find_server_script() is None:
        parser.exit(1, "RabbitMQ is not installed (Debian: apt install rabbitmq-server)\n")
    with fresh_database() as dsn:
        machine = describe(dsn)
    print(*machine, sep="\n")
    measured = {}
    with copy_of(options.commit) if options.commit else nullcontext(ROOT) as checkout:
        for name in options.cases:
            case = CASES[name]
            print(f"\n{name}: the calls need at least {case.ideal_s:g} s", flush=True)
            measured[name] = _compare(case, systems=options.systems, checkout=checkout, rounds=options.rounds)
    if options.save:
        save_results(options.save, machine=machine, cases=measured)


if __name__ == "__main__":
    main()
