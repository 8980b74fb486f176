"""Benchmark recovery from a one-minute payment gateway outage while orders keep arriving.

Two workers and a relay process a steady stream of orders against the HTTP simulator. During the outage, either all
payment operations return 503 or all services refuse connections. The results come from the simulator's call log and the
database: dead letters, attempts consumed, calls admitted while the circuit breaker was half-open, the peak call rate
after the outage relative to normal, and how quickly the backlog drained. The backlog consists of the orders that arrived
before the breaker admitted calls again, and has drained when all of them are authorized. Checkouts are the orders that
arrive in between.

With `--compare`, another commit runs the same case at the same time, so that both runs see the same machine load.
"""

import argparse
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict, dataclass, field, replace
from http.client import HTTPConnection
from pathlib import Path
from typing import Literal

import psycopg

from benchmarks.flow import LABEL_BYTES, _accept, _order_id, _place, fresh_database
from orderwright.application.pipeline.breakers.model import Limits, State, Transition
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from orderwright.infrastructure.postgres.database import Database
from tests.kit.keys import MASTER_KEY_ENV

SERVICES = {
    "risk": ("risk",),
    "payment": ("authorize", "capture", "void"),
    "carrier": ("label", "refund_label", "hand_over", "track"),
    "mail": ("notify",),
}
PAYMENT = SERVICES["payment"]
TICK_S = 0.1
WARMUP_ORDERS = 10  # processed before timing starts, so that all processes are running
LAG_S = 0.6  # time for a circuit breaker change to reach every process
TIMEOUT_S = 600.0
CHECKOUT_S = 5.0  # how long the manual's checkout waits for the payment
BULK_ORDERS = 100
AUTHORIZATION_TIMES = """
    SELECT date_part('epoch', placed.recorded_at), date_part('epoch', authorized.recorded_at)
    FROM events placed JOIN events authorized ON authorized.stream = replace(placed.stream, 'order-', 'payment-')
    WHERE placed.type = 'OrderPlaced' AND authorized.type = 'Authorized'"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """Outage parameters. `rate` is in orders per second; the outage starts after `before_s` and lasts `outage_s`.

    In addition to the steady `orders`, `waiting` orders arrive in bulk during the outage.
    """

    kind: Literal["503", "refused"]
    orders: int = 2000
    waiting: int = 0
    rate: float = 20.0
    before_s: float = 25.0
    outage_s: float = 60.0
    workers: int = 2
    latency_ms: int = 20
    settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def service(self) -> str:
        """The service that blocks all orders. If all services are down, it is the first one that an order calls."""
        return "payment" if self.kind == "503" else "risk"


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The results of one run. Ratios are relative to the service's call rate before the outage."""

    kind: str
    dead: int
    attempts_consumed: int
    calls_while_open: int
    phases: int
    spare_probes: int
    normal_per_s: float
    peak: int
    peak_ratio: float
    other: str
    drain_ratio: float
    back_after_s: float
    drain_s: float
    recovery_s: float
    backlog_s: float
    checkouts: int
    prompt_percent: float


def measure(case: Case, dsn: str, directory: Path) -> Figures:
    """Run one case on a migrated, empty database."""
    with ExitStack() as stack:
        settings, _ = load({"database_url": dsn}, environment=MASTER_KEY_ENV)
        runtime = stack.enter_context(Runtime(settings))
        _accept(runtime.storage.store(), 0)
        simulator = Simulator(directory, case.latency_ms)
        stack.callback(simulator.kill)
        environment = _environment(case, dsn, simulator.url)
        for role in [*["worker"] * case.workers, "relay"]:
            stack.enter_context(_running(role, environment, directory))
        _place_orders(runtime, 0, WARMUP_ORDERS)
        _await_closed(dsn, WARMUP_ORDERS)
        began = time.time()
        arrivals = threading.Thread(target=_submit_steadily, args=(runtime, case), daemon=True)
        arrivals.start()
        _wait(case.before_s)
        down_at = time.time()
        consumed = _outage(case, simulator, runtime, dsn)
        back_at = time.time()
        _await_closed(dsn, case.orders + case.waiting)
        arrivals.join()
        closed_at = time.time()
        transitions = _transitions(dsn)
        dead = _scalar(dsn, "SELECT count(*) FROM dead_letters")
        with psycopg.connect(dsn) as connection:
            orders = connection.execute(AUTHORIZATION_TIMES).fetchall()
    times = Times(began=began, down=down_at, back=back_at, closed=closed_at, orders=orders)
    return _figures(case, simulator.ledger, times, transitions, dead=dead, consumed=consumed)


def _outage(case: Case, simulator: "Simulator", runtime: Runtime, dsn: str) -> int:
    """Run the outage. Return the attempts that retries use in its last quarter, when the breaker is open."""
    if case.kind == "refused":
        simulator.kill()
    else:
        simulator.behave(faults_of={name: {"unavailable": 1.0} for name in (*PAYMENT, "inquire")})
    retries = "SELECT coalesce(sum(cardinality(failed_at[2:])), 0) FROM step_runs"
    last_quarter_at = time.monotonic() + case.outage_s * 0.75
    _wait(case.outage_s * 0.25)
    end = case.orders + case.waiting
    for first in range(case.orders, end, BULK_ORDERS):
        _place_orders(runtime, first, min(end, first + BULK_ORDERS))
    _wait(last_quarter_at - time.monotonic())
    before = _scalar(dsn, retries)
    _wait(case.outage_s * 0.25)
    consumed = _scalar(dsn, retries) - before
    if case.kind == "refused":
        simulator.start()
    else:
        simulator.behave(faults_of={})
    return consumed


class CallLog:
    """The calls that one simulated service received, with the simulator's timestamps."""

    def __init__(self, ledger: Path, service: str) -> None:
        operations = SERVICES[service]
        with closing(sqlite3.connect(f"file:{ledger}?mode=ro", uri=True)) as connection:
            rows = connection.execute("SELECT at, operation, subject FROM calls").fetchall()
        keys = {key for _, operation, key in rows if operation in operations}
        self.calls = sorted(
            (at / 1000, key)
            for at, operation, key in rows
            if operation in operations or (operation == "inquire" and key in keys)
        )

    def between(self, begin: float, end: float) -> list[str]:
        return [key for at, key in self.calls if begin <= at < end]

    def busiest_second(self, begin: float, end: float) -> int:
        """Return the most calls in any sliding one-second window."""
        times = [at for at, _ in self.calls if begin <= at < end]
        return max((bisect_left(times, at + 1.0) - number for number, at in enumerate(times)), default=0)


@dataclass(frozen=True, slots=True, kw_only=True)
class Times:
    """Timestamps of the first arrival, the start and end of the outage, and the last close."""

    began: float
    down: float
    back: float
    closed: float
    orders: Sequence[tuple[float, ...]]  # when each order was placed and authorized

    def normal(self, call_log: CallLog) -> float:
        """Return calls per second before the outage, excluding warm-up."""
        warm = self.began + min(5.0, (self.down - self.began) / 3)
        return len(call_log.between(warm, self.down)) / (self.down - warm)


def _figures(
    case: Case, ledger: Path, times: Times, transitions: Sequence[Transition], *, dead: int, consumed: int
) -> Figures:
    call_logs = {service: CallLog(ledger, service) for service in SERVICES}
    call_log = call_logs[case.service]
    changes = [change for change in reversed(transitions) if change.dependency == case.service]
    probes = [len(set(call_log.between(begin, end))) for begin, end in _phases(changes, State.HALF_OPEN)]
    opened = [(begin + LAG_S, min(end, times.back)) for begin, end in _phases(changes, State.OPEN)]
    recovering = [phase for phase in _phases(changes, State.RECOVERING) if phase[0] >= times.back]
    released, drained = recovering[0] if recovering else (times.back, times.closed)
    drained = min(drained, times.closed)
    normal = times.normal(call_log)
    peaks = {name: log.busiest_second(times.back, times.closed) for name, log in call_logs.items()}
    ratios = {name: peak / times.normal(call_logs[name]) for name, peak in peaks.items()}
    other = max(set(SERVICES) - {case.service}, key=lambda name: ratios[name])
    backlog_end = max(authorized for placed, authorized in times.orders if placed < released)
    waits_s = [authorized - placed for placed, authorized in times.orders if released <= placed < backlog_end]
    return Figures(
        kind=case.kind,
        dead=dead,
        attempts_consumed=consumed,
        calls_while_open=sum(len(call_log.between(begin, end)) for begin, end in opened),
        phases=len(probes),
        spare_probes=sum(max(0, count - Limits().permits) for count in probes),
        normal_per_s=normal,
        peak=peaks[case.service],
        peak_ratio=ratios[case.service],
        other=f"{ratios[other]:.2f} ({other})",
        drain_ratio=len(call_log.between(released, drained)) / (drained - released) / normal,
        back_after_s=released - times.back,
        drain_s=times.closed - times.back,
        recovery_s=drained - released,
        backlog_s=backlog_end - released,
        checkouts=len(waits_s),
        prompt_percent=100 * sum(wait_s <= CHECKOUT_S for wait_s in waits_s) / max(1, len(waits_s)),
    )


def _phases(changes: Sequence[Transition], state: State) -> list[tuple[float, float]]:
    """Return the intervals that the circuit breaker spent in a state."""
    times = [change.at.timestamp() for change in changes] + [float("inf")]
    return [(times[n], times[n + 1]) for n, change in enumerate(changes) if change.after is state]


def _transitions(dsn: str) -> Sequence[Transition]:
    with closing(Database(dsn, size=1)) as database:
        return PostgresBreakers(database).transitions(limit=100_000)


def _submit_steadily(runtime: Runtime, case: Case) -> None:
    """Submit orders at a constant rate, regardless of the outage."""
    began, placed = time.monotonic(), WARMUP_ORDERS
    while placed < case.orders:
        due = min(case.orders, WARMUP_ORDERS + int((time.monotonic() - began) * case.rate))
        if due > placed:
            _place_orders(runtime, placed, due)
            placed = due
        _wait(TICK_S)


def _place_orders(runtime: Runtime, first: int, end: int) -> None:
    store = runtime.storage.store()
    store.append([_place(number, store) for number in range(first, end)])
    runtime.messaging.wake_ups().send([("risk", _order_id(number)) for number in range(first, end)])


class Simulator:
    """The simulator process. Its ledger and port survive `kill` and `start`."""

    def __init__(self, directory: Path, latency_ms: int) -> None:
        self.ledger = directory / "ledger.db"
        self._directory = directory
        self._latency_ms = latency_ms
        self._port = 0
        self.start()
        self.url = f"http://127.0.0.1:{self._port}"

    def start(self) -> None:
        port_file = self._directory / "port"
        port_file.unlink(missing_ok=True)
        options = [f"--ledger={self.ledger}", f"--port-file={port_file}", f"--latency-ms={self._latency_ms}"]
        options.append(f"--config={json.dumps({'label_bytes': LABEL_BYTES})}")
        command = [sys.executable, "-m", "orderwright.infrastructure.simulator", *options, f"--port={self._port}"]
        with (self._directory / "simulator.log").open("ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log)
        deadline = time.monotonic() + 20
        while not port_file.exists() or not port_file.read_text().strip():
            assert time.monotonic() < deadline, "the simulator did not start"
            _wait(0.02)
        self._port = int(port_file.read_text())

    def kill(self) -> None:
        self._process.kill()
        self._process.wait(10)

    def behave(self, **changes: Mapping[str, Mapping[str, float]]) -> None:
        connection = HTTPConnection("127.0.0.1", self._port, timeout=10)
        connection.request("PUT", "/control", json.dumps(changes), {"content-type": "application/json"})
        assert connection.getresponse().status == 200
        connection.close()


def _environment(case: Case, dsn: str, url: str) -> dict[str, str]:
    excluded = ("ORDERWRIGHT_", "PG", "DATABASE_URL")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(excluded)}
    overrides = {
        **MASTER_KEY_ENV,
        "DATABASE_URL": dsn,
        "ORDERWRIGHT_GATEWAY_URL": url,
        "ORDERWRIGHT_LOG_FORMAT": "json",
        **case.settings,
    }
    return {**inherited, **overrides}


@contextmanager
def _running(role: str, environment: Mapping[str, str], directory: Path) -> Iterator[None]:
    with (directory / f"{role}.log").open("ab") as log:
        process = subprocess.Popen([sys.executable, "-m", "orderwright", role], env=environment, stdout=log, stderr=log)
    try:
        yield
    finally:
        process.terminate()
        try:
            process.wait(20)
        finally:
            process.kill()


def _await_closed(dsn: str, count: int) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    query = "SELECT (SELECT count(*) FROM events WHERE type = 'OrderClosed') - (SELECT count(*) FROM step_runs)"
    while (closed := _scalar(dsn, query)) < count:
        assert time.monotonic() < deadline, f"{closed} of {count} orders are closed"
        _wait(0.5)


def _scalar(dsn: str, query: str) -> int:
    with psycopg.connect(dsn, autocommit=True) as connection:
        row = connection.execute(query.encode()).fetchone()
    assert row is not None
    return int(row[0])


def _wait(seconds: float) -> None:
    threading.Event().wait(seconds)


ROWS = (
    ("dead letters", "dead", "0"),
    ("attempts consumed", "attempts_consumed", "0"),
    ("calls while open", "calls_while_open", "0"),
    ("half-open phases", "phases", ""),
    ("probes beyond 3 per phase", "spare_probes", "100 at most"),
    ("normal calls/s", "normal_per_s", ""),
    ("peak calls/s after outage", "peak", ""),
    ("  relative to normal", "peak_ratio", "1.5 at most, without --waiting"),
    ("  worst other service", "other", ""),
    ("drain, relative to normal", "drain_ratio", "0.7 at least"),
    ("seconds until released", "back_after_s", ""),
    ("seconds until all closed", "drain_s", ""),
    ("seconds recovering", "recovery_s", ""),
    ("seconds to authorize backlog", "backlog_s", ""),
    ("checkouts meanwhile", "checkouts", ""),
    ("  % authorized within 5 s", "prompt_percent", ""),
)


def show(results: Sequence[Figures]) -> None:
    out = sys.stdout.write
    out(f"{'':32}" + "".join(f"{result.kind:>16}" for result in results) + "   target\n")
    for title, name, target in ROWS:
        values = [getattr(result, name) for result in results]
        cells = "".join(f"{value:>16.2f}" if isinstance(value, float) else f"{value:>16}" for value in values)
        out(f"{title:32}{cells}   {target}\n")


def _measure_commit(case: Case, commit: str) -> Figures:
    """Run this file in a copy of the commit, which supplies the product and its migrations."""
    with tempfile.TemporaryDirectory(prefix="ow-outage-") as checkout:
        archive = subprocess.check_output(["git", "archive", commit], cwd=Path(__file__).parents[1])
        subprocess.run(["tar", "--extract", "--directory", checkout], input=archive, check=True)
        shutil.copy(__file__, Path(checkout, "benchmarks"))
        output = Path(checkout, "figures.json")
        command = [sys.executable, "-m", "benchmarks.outage", f"--output={output}", f"--kind={case.kind}"]
        command += [f"--orders={case.orders}", f"--waiting={case.waiting}"]
        command += [f"--rate={case.rate}", f"--outage-s={case.outage_s}"]
        subprocess.run(command, cwd=checkout, env={**os.environ, "PYTHONPATH": f"{checkout}/src"}, check=True)
        [figures] = json.loads(output.read_text())
    return replace(Figures(**figures), kind=commit)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.outage", description=__doc__)
    parser.add_argument("--orders", type=int, default=2000)
    parser.add_argument("--rate", type=float, default=20.0)
    parser.add_argument("--outage-s", type=float, default=60.0)
    parser.add_argument("--kind", choices=["503", "refused"], action="append")
    parser.add_argument("--waiting", type=int, default=0, help="further orders that arrive during the outage")
    parser.add_argument("--compare", metavar="COMMIT", help="the commit to compare with")
    parser.add_argument("--output", type=Path, help="write the results to this JSON file instead of printing them")
    options = parser.parse_args()
    results = []
    for kind in options.kind or ["503", "refused"]:
        case = Case(
            kind=kind, orders=options.orders, waiting=options.waiting, rate=options.rate, outage_s=options.outage_s
        )
        with ThreadPoolExecutor() as pool:
            baseline = pool.submit(_measure_commit, case, options.compare) if options.compare else None
            with fresh_database() as dsn, tempfile.TemporaryDirectory(prefix="ow-outage-") as directory:
                results.append(measure(case, dsn, Path(directory)))
        if baseline:
            ratio = results[-1].backlog_s / baseline.result().backlog_s
            sys.stdout.write(f"{kind}: the backlog takes {ratio:.2f} times as long as on {options.compare}\n")
            results.append(baseline.result())
    if options.output:
        options.output.write_text(json.dumps([asdict(result) for result in results]))
    else:
        show(results)


if __name__ == "__main__":
    main()
