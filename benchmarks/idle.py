"""Measure what `orderwright run` and PostgreSQL cost while no order arrives.

Each installation has its own PostgreSQL server and the settings that `init` writes for the going-live page: Stripe,
EasyPost and SMTP on fakes, alerts and the customer's page. It also has one webhook endpoint. One installation is empty,
and one has orders on the pick list. With `--compare`, both also run on another checkout. All are measured during the
same period.

Statements and new sessions are counted in PostgreSQL's log, so its CPU time includes that logging. Connections are the
median of one sample per second. Figures per day and per month are extrapolated, so they include only the timers that
expire within `--seconds`. The workers poll Stripe more often for about an hour after the benchmark's own payments. At
the end, one order is sent to the API and timed from its acceptance to the pick list.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from statistics import median_high
from typing import Any, LiteralString
from urllib.request import Request, urlopen

import psycopg

from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.servers import smtp
from tests.kit.servers.easypost import FakeEasyPost
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that

EXECUTABLE = Path(sys.executable).with_name("orderwright")
MEMORY_DIRECTORY = "/dev/shm"  # noqa: S108 - for the heartbeats, which the systemd unit also keeps in memory
HOUR_S = 3_600
DAY_S = 86_400
TIMEOUT_S = 600
ADDRESS = {
    "name": "Test",
    "street": "1 Test St",
    "city": "Boston",
    "region": "MA",
    "postal_code": "02110",
    "country": "US",
}
LOGGING = {"log_statement": "all", "log_connections": "on", "log_line_prefix": "<%a> ", "log_parameter_max_length": "0"}
STATEMENT = re.compile(r"^<(.*?)> LOG:  (?:statement|execute [^:]+): (.*(?:\n\t.*)*)", re.MULTILINE)
SESSION = re.compile(r"LOG:  connection authorized: .*?(?:application_name=(.*))?$", re.MULTILINE)
CONNECTIONS = """
    SELECT coalesce(array_agg(application_name), '{}') FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"""
EVENTS = "SELECT count(*) FROM events"
ON_PICK_LIST = "SELECT count(*) FROM events WHERE type = 'PickAccepted'"
LAST_ORDER_MS = """
    SELECT 1000 * extract(epoch FROM
        max(recorded_at) FILTER (WHERE type = 'PickAccepted') - max(recorded_at) FILTER (WHERE type = 'OrderPlaced')
    )::float FROM events"""


@dataclass(frozen=True, slots=True, kw_only=True)
class IdleCost:
    """The totals of one installation over `seconds`. The counters' keys begin with the connection's application name."""

    seconds: float
    cpu_s: dict[str, float]
    statements: Counter[str]
    sessions: Counter[str]
    connections: Counter[str]
    stripe_reads: int
    events_per_order: float


class Installation:
    """`orderwright run` with `orders` on the pick list. Its processes end when `stack` closes."""

    def __init__(self, stack: ExitStack, *, orders: int, executable: Path = EXECUTABLE) -> None:
        self._orders = orders
        self._executable = executable
        self._directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        self._server_directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        dsn = stack.enter_context(EmbeddedPostgres(self._server_directory, settings=LOGGING)).dsn
        self._connection = stack.enter_context(psycopg.connect(dsn, autocommit=True, options="-c log_statement=none"))
        self._stripe = stack.enter_context(closing(StripeAccount()))
        self._environment = {name: value for name, value in os.environ.items() if not name.startswith("ORDERWRIGHT_")}
        self._environment |= MASTER_KEY_ENV
        self._configure(stack, dsn)
        self._pids = {"run": [self._start(stack)], "PostgreSQL": [postmaster_of(dsn)]}
        if orders:
            self._receive_stock("waiting", orders)
            self._cli("submit", "-", stdin="\n".join(map(self._paid_order, range(orders))))
            self._await_pick_list(orders)

    def measure(self, seconds: float) -> IdleCost:
        with (self._server_directory / "postgres.log").open(encoding="utf-8") as log:
            log.seek(0, os.SEEK_END)
            started = time.monotonic()
            reads = self._stripe.status_counts.total()
            events = self._value(EVENTS)
            meter = CpuMeter(self._pids | {"sampling": [self._connection.info.backend_pid]})
            samples = []
            while time.monotonic() < started + seconds:
                samples.append(self._value(CONNECTIONS))
                time.sleep(1)
            cpu_s = meter.used()
            logged = log.read()
        cpu_s["PostgreSQL"] -= cpu_s.pop("sampling")
        connections = median_high(map(len, samples))
        return IdleCost(
            seconds=time.monotonic() - started,
            cpu_s=cpu_s,
            statements=Counter(f"{name}: {_abbreviate(text)}" for name, text in STATEMENT.findall(logged)),
            sessions=Counter(SESSION.findall(logged)),
            connections=Counter(next(names for names in samples if len(names) == connections)),
            stripe_reads=self._stripe.status_counts.total() - reads,
            events_per_order=(self._value(EVENTS) - events) / max(1, self._orders),
        )

    def prepare_next_order(self) -> Request:
        """Return the API request for one more order, which has its payment and its stock."""
        self._receive_stock("next", 1)
        [token] = re.findall(r"ow_[0-9a-f]{64}", self._cli("tokens", "create", "shop", "--scope", "submit"))
        port = int((self._directory / "web.port").read_text(encoding="ascii"))
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        return Request(f"http://127.0.0.1:{port}/api/v1/orders", self._paid_order(self._orders).encode(), headers)

    def time_next_order(self, request: Request) -> dict[str, float]:
        """Return the milliseconds until the response, and from the order's acceptance to the pick list."""
        started = time.monotonic()
        urlopen(request, timeout=TIMEOUT_S).close()  # noqa: S310 - a local HTTP URL
        response_ms = 1000 * (time.monotonic() - started)
        self._await_pick_list(self._orders + 1)
        pick_list_ms = self._value(LAST_ORDER_MS)
        return {"next order: ms to the response": response_ms, "next order: ms to the pick list": pick_list_ms}

    def _configure(self, stack: ExitStack, dsn: str) -> None:
        mail = stack.enter_context(smtp.smtp_server(login=True))
        easypost = stack.enter_context(closing(FakeEasyPost()))
        easypost.rate_errors.clear()  # release 0.4.0 buys no label while any carrier reports an error
        settings = {
            "config": str(self._directory / "orderwright.toml"),
            "data_dir": str(self._directory),
            "runtime_dir": stack.enter_context(tempfile.TemporaryDirectory(dir=MEMORY_DIRECTORY)),
            "database_url": dsn,
            "customer_url": "https://orders.shop.example",
            "payment_service": "stripe",
            "stripe_url": self._stripe.url,
            "stripe_secret_key": SECRET_KEY,
            "carrier_service": "easypost",
            "easypost_url": easypost.url,
            "easypost_api_key": "EZTKfake",
            "ship_from": json.dumps({"MAIN": ADDRESS | {"phone": "6175550100"}}),
            "warehouse_service": "manual",
            "risk_service": "none",
            "mail_service": f"smtp://{smtp.USER}@127.0.0.1:{mail.port}",
            "mail_password": smtp.PASSWORD,
            "mail_from": "Test Shop <orders@shop.example>",
            "alert_mail": "staff@shop.example",
            "webhook_allowed_networks": "127.0.0.1",
        }
        self._environment |= {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}
        self._cli("init")
        self._cli("migrate", "up")
        self._cli("webhooks", "add", stack.enter_context(closing(WebhookReceiver().listen())).url, "--event", "order.*")

    def _start(self, stack: ExitStack) -> int:
        command = [self._executable, "run", "--port", "0", "--customer-port", "0", "--port-file", "web.port"]
        log = stack.enter_context((self._directory / "run.log").open("w"))
        process = stack.enter_context(
            subprocess.Popen(command, cwd=self._directory, env=self._environment, stdout=log, stderr=log)
        )
        stack.callback(process.kill)
        await_that(lambda: "roles started" in self._log() or process.poll(), self._log, within_s=TIMEOUT_S)
        assert process.poll() is None, self._log()
        return process.pid

    def _paid_order(self, number: int) -> str:
        order = {
            "order_id": f"WEB-{number}",
            "currency": "USD",
            "shipping": 0,
            "total": 1990,
            "email": f"customer{number}@example.com",
            "lines": [{"sku": "CUP", "quantity": 1, "amount": 1990, "weight_g": 320}],
            "ship_to": ADDRESS,
            "payment": {"token": self._stripe.paid(1990, currency="usd")},
        }
        return json.dumps(order)

    def _receive_stock(self, delivery: str, units: int) -> None:
        self._cli("stock", "receive", "MAIN", "CUP", str(units), "--delivery", delivery)

    def _await_pick_list(self, orders: int) -> None:
        await_that(lambda: self._value(ON_PICK_LIST) == orders, self._log, within_s=TIMEOUT_S, interval_s=0.2)

    def _cli(self, *arguments: str, stdin: str = "") -> str:
        command = [str(self._executable), *arguments]
        process = subprocess.run(
            command,
            cwd=self._directory,
            env=self._environment,
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
        assert process.returncode == 0, f"{command} failed: {process.stdout}{process.stderr}"
        return process.stdout

    def _log(self) -> str:
        return (self._directory / "run.log").read_text(encoding="utf-8")

    def _value(self, query: LiteralString) -> Any:  # noqa: ANN401 - a column of any type
        return self._connection.execute(query).fetchall()[0][0]


def _abbreviate(statement: str) -> str:
    return " ".join(re.sub(r"--.*", "", statement).split())[:110]


def _figures(cost: IdleCost) -> dict[str, float]:
    days = cost.seconds / DAY_S
    return {
        **{f"CPU minutes per day, {name}": used / 60 / days for name, used in cost.cpu_s.items()},
        "statements per second": cost.statements.total() / cost.seconds,
        "new sessions per minute": 60 * cost.sessions.total() / cost.seconds,
        "connections": cost.connections.total(),
        "Stripe reads per month": 30 * cost.stripe_reads / days,
        "events per day and waiting order": cost.events_per_order / days,
    }


def _print_row(name: str, cells: Sequence[str]) -> None:
    print(f"{name:36}" + "".join(f"{cell:>20}" for cell in cells), flush=True)


def _print_figures(columns: Sequence[dict[str, float]]) -> None:
    for figure in columns[0]:
        _print_row(figure, [f"{column[figure]:,.1f}" for column in columns])


def _print_details(name: str, cost: IdleCost) -> None:
    counters = {"statements": cost.statements, "new sessions": cost.sessions, "connections": cost.connections}
    for title, counter in counters.items():
        print(f"\n{name}: {title} in {cost.seconds:.0f} s")
        for key, count in counter.most_common():
            print(f"{count:6} {key}")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.idle", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--orders", type=int, nargs="+", default=[0, 200], help="orders on the pick list")
    parser.add_argument("--warmup", type=float, default=240, help="seconds in which the pools can shrink")
    parser.add_argument("--seconds", type=float, default=300, help="duration of the measurement")
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    parser.add_argument("--details", action="store_true", help="list the statements, sessions and connections")
    options = parser.parse_args()
    executables = {"": EXECUTABLE} | ({", other": options.compare.absolute()} if options.compare else {})
    with ExitStack() as stack:
        installations = {
            f"{orders} orders{suffix}": Installation(stack, orders=orders, executable=executable)
            for orders in options.orders
            for suffix, executable in executables.items()
        }
        requests = {name: installation.prepare_next_order() for name, installation in installations.items()}
        time.sleep(options.warmup)
        with ThreadPoolExecutor(len(installations)) as threads:
            futures = {name: threads.submit(each.measure, options.seconds) for name, each in installations.items()}
        costs = {name: future.result() for name, future in futures.items()}
        _print_row("", list(costs))
        _print_figures([_figures(cost) for cost in costs.values()])
        _print_figures([each.time_next_order(requests[name]) for name, each in installations.items()])
    if options.seconds < HOUR_S:
        print("The Stripe reads and events of a quiet day need --warmup 4500 --seconds 3600.")
    for name, cost in costs.items():
        if other := costs.get(f"{name}, other"):
            print(f"CPU time, {name} / other checkout: {sum(cost.cpu_s.values()) / sum(other.cpu_s.values()):.2f}")
    if options.details:
        for name, cost in costs.items():
            _print_details(name, cost)


if __name__ == "__main__":
    main()
