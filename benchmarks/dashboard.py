"""Benchmark the response time of the dashboard's order list for each kind of search.

The projector builds rows from a simulated order history. The rows are then copied with new IDs, customers and SKUs:
older copies are finished orders, and the newest are in any state. The dashboard runs in its own process, and timings
cover complete HTTP responses for a signed-in user.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from random import Random
from statistics import mean, quantiles
from urllib.parse import urlencode

import psycopg
from psycopg.sql import SQL, Composed, Identifier

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.application.settings.startup_settings import load
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard.passwords import hash_password
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.infrastructure.postgres.projections.builtin_projections import OrderSummaries
from tests.kit.event_histories import generate_history, store_events

SAMPLE = 6000
CUSTOMERS = 20_000
SKUS = 5_000
EVENTS = 17
TIMEOUT_S = 60.0
PIPELINE = "pipeline overview (not a list)"
PASSWORD = "four plain words here"  # noqa: S105 - for a temporary server

# The newest 2% of the orders are in any state. The rest are finished, nearly all successfully.
_COPY_PLAN = """
CREATE TEMPORARY TABLE copies AS
SELECT n, first.position + n * %(events)s AS placed_position,
    clock_timestamp() - (%(orders)s - n) * interval '20 s' AS placed_at,
    CASE
        WHEN n > %(orders)s * 0.98 THEN any_state.ids[1 + n %% cardinality(any_state.ids)]
        WHEN n %% 20 = 0 THEN ended.ids[1 + n / 20 %% cardinality(ended.ids)]
        ELSE closed.ids[1 + n %% cardinality(closed.ids)]
    END AS template_id
FROM generate_series(1, %(orders)s) AS n,
    (SELECT max(position) AS position FROM order_summary_v1) AS first,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1) AS any_state,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1 WHERE outcome IS NOT NULL) AS ended,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1 WHERE stage = 'closed') AS closed"""
_CUSTOMERS = """
CREATE TEMPORARY TABLE customers AS
SELECT place - 1 AS place, owner FROM unnest(%(customers)s::text[]) WITH ORDINALITY AS c(owner, place)"""
_ORDERS = """
INSERT INTO order_summary_v1 ({})
SELECT {} FROM copies
JOIN order_summary_v1 s ON s.order_id = copies.template_id
JOIN customers ON customers.place = copies.n %% %(people)s"""
_INDEXES = """
SELECT indexrelid::regclass::text, pg_get_indexdef(indexrelid) FROM pg_index
WHERE indrelid = 'order_summary_v1'::regclass AND NOT indisprimary"""
_OVERRIDES: Mapping[str, SQL] = {
    "order_id": SQL("'W-' || lpad(copies.n::text, 8, '0')"),
    "customer_id": SQL("customers.owner"),
    "placed_at": SQL("copies.placed_at"),
    "updated_at": SQL("copies.placed_at + interval '1 min'"),
    "placed_position": SQL("copies.placed_position"),
    "position": SQL("copies.placed_position + %(events)s - 1"),
}
# Every fourth order keeps the SKUs of its template; the others get rarer ones.
_RELATED_TABLES = (
    """
INSERT INTO order_articles_v1 (sku, placed_position)
SELECT a.sku || CASE WHEN copies.n %% 4 = 0 THEN ''
    ELSE '-' || copies.n::bigint * 7919 %% %(skus)s END,
    copies.placed_position
FROM copies JOIN order_summary_v1 s ON s.order_id = copies.template_id
JOIN order_articles_v1 a ON a.placed_position = s.placed_position
ORDER BY 1, 2""",
    """
INSERT INTO attention_items_v1
SELECT 'W-' || lpad(copies.n::text, 8, '0'), i.key, i.kind, i.tag, i.problem, i.action, i.command, i.amount, i.currency,
    copies.placed_at, copies.placed_position, i.actions
FROM copies JOIN attention_items_v1 i ON i.order_id = copies.template_id""",
    "VACUUM ANALYZE attention_items_v1",
    "TRUNCATE pipeline_counts_v1, order_rates_v1",
    "INSERT INTO pipeline_counts_v1 SELECT stage, count(*) FROM order_summary_v1 GROUP BY 1",
    """
INSERT INTO order_rates_v1
SELECT date_trunc('minute', placed_at), count(*), count(outcome), 0 FROM order_summary_v1 GROUP BY 1""",
    """
INSERT INTO step_runs (order_id, step, part, ordinal, state, attempts, due_at, wake_at)
SELECT s.order_id, 'capture', 1, 1, CASE WHEN s.placed_position %% 10 = 0 THEN 'dead' ELSE 'ready' END, 1,
    now() + interval '1 h', now() + interval '1 h'
FROM order_summary_v1 s WHERE s.outcome IS NULL""",
    """
INSERT INTO dead_letters (kind, order_id, step, part, ordinal, attempts, reason)
SELECT 'run', r.order_id, r.step, r.part, r.ordinal, 1, 'Poison: bad response'
FROM step_runs r WHERE r.state = 'dead'""",
    "VACUUM ANALYZE order_summary_v1, order_articles_v1, order_rates_v1, step_runs, dead_letters, person_keys",
)


class Browser:
    """A signed-in HTTP client that reuses one connection."""

    def __init__(self, port: int) -> None:
        self._connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
        self._headers = {"Sec-Fetch-Site": "same-origin", "Content-Type": "application/x-www-form-urlencoded"}
        self._headers["Cookie"] = self._request("/sign-in", {"name": "bench", "password": PASSWORD})[1].partition(";")[
            0
        ]

    def get(self, path: str, **query: object) -> str:
        """Return the body of a page."""
        return self._request(f"{path}?{urlencode(query)}")[0]

    def find(self, email: str) -> str:
        """Search by email address and follow the redirect."""
        return self.get(self._request("/find", {"email": email})[2])

    def _request(self, path: str, form: Mapping[str, str] | None = None) -> tuple[str, str, str]:
        self._connection.request("POST" if form else "GET", path, urlencode(form) if form else None, self._headers)
        response = self._connection.getresponse()
        text = response.read().decode()
        if response.status != (303 if form else 200):
            raise RuntimeError(f"{path}: {response.status} {text[-500:]}")
        return text, response.headers.get("Set-Cookie", ""), response.headers.get("Location", "")


Search = Callable[[Browser, Random], str]


def searches(orders: int, head: int) -> Mapping[str, Search]:
    """Return the searches to measure, by name. Each call picks new random arguments."""

    def random_order_id(random: Random) -> str:
        return f"W-{random.randint(1, orders):08}"

    def random_sku(random: Random) -> str:
        return f"{random.choice(('mug', 'desk'))}-{random.randrange(SKUS)}"

    stages = ("closed", "cancelled", "held", "placed", "planned", "backordered", "handed_over")
    payments = ("paid", "voided", "authorized", "refunded", "unpaid", "written_off", "partially_paid")
    fulfillments = ("delivered", "cancelled", "unfulfilled", "partial", "backordered")
    return {
        "newest orders": lambda browser, _: browser.get("/orders"),
        "later page": lambda browser, random: browser.get("/orders", before=random.randint(1, head)),
        "order ID": lambda browser, random: browser.get("/orders", id_prefix=random_order_id(random)),
        "order ID prefix": lambda browser, random: browser.get(
            "/orders", id_prefix=random_order_id(random)[: random.randint(3, 8)]
        ),
        "SKU": lambda browser, random: browser.get("/orders", sku=random_sku(random)),
        "common SKU": lambda browser, random: browser.get("/orders", sku="mug", before=random.randint(1, head)),
        "SKU and status": lambda browser, random: browser.get(
            "/orders", sku=random.choice(("mug", random_sku(random))), stage=random.choice(stages)
        ),
        "email address": lambda browser, random: browser.find(f"c{random.randrange(CUSTOMERS)}@example.com"),
        "stage": lambda browser, random: browser.get("/orders", stage=random.choice(stages)),
        "payment status": lambda browser, random: browser.get("/orders", payment=random.choice(payments)),
        "two statuses, later page": lambda browser, random: browser.get(
            "/orders",
            payment=random.choice(payments),
            fulfillment=random.choice(fulfillments),
            before=random.randint(1, head),
        ),
        "hold reason": lambda browser, random: browser.get(
            "/orders", hold=random.choice(("OTHER", "INCORRECT_ADDRESS"))
        ),
        "stuck orders": lambda browser, _: browser.get("/orders", stuck=1),
        PIPELINE: lambda browser, _: browser.get("/pipeline"),
    }


def fill(dsn: str, orders: int) -> int:
    """Create the orders and return the position of the newest."""
    store_events(dsn, generate_history(1, SAMPLE).appended)
    projector = PostgresProjector(dsn)
    while projector.advance().more:
        pass
    projector.close()
    with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
        identities = [CustomerIdentity(customer_id=f"c{n}", email=f"c{n}@example.com") for n in range(CUSTOMERS)]
        customers = [key.owner for key in runtime.storage.key_store().get_or_create_keys(identities)]
        runtime.web_users().add("bench", "operate", hash_password(PASSWORD))
    numbers = {"orders": orders, "events": EVENTS, "skus": SKUS, "customers": customers, "people": CUSTOMERS}
    with psycopg.connect(dsn, autocommit=True, cursor_factory=psycopg.ClientCursor) as connection:
        connection.execute(_COPY_PLAN, numbers)
        connection.execute(_CUSTOMERS, numbers)
        connection.execute("ANALYZE copies, customers")
        with without_indexes(connection):
            connection.execute(_copies(), numbers)
        for statement in _RELATED_TABLES:
            connection.execute(statement, numbers)
        # Autovacuum would do this eventually.
        connection.execute("VACUUM (ANALYZE) order_summary_v1, order_articles_v1")
        row = connection.execute("SELECT max(placed_position) FROM order_summary_v1").fetchone()
    return int(row[0]) if row else 0


@contextmanager
def without_indexes(connection: psycopg.Connection) -> Iterator[None]:
    """Drop the secondary indexes during a bulk load and rebuild them afterwards, which is faster."""
    indexes = connection.execute(_INDEXES).fetchall()
    for name, _ in indexes:
        connection.execute(f"DROP INDEX {name}")
    yield
    for _, definition in indexes:
        connection.execute(definition)


def _copies() -> Composed:
    columns = list(OrderSummaries.summaries.columns)
    values = [_OVERRIDES.get(name) or SQL("s.{}").format(Identifier(name)) for name in columns]
    return SQL(_ORDERS).format(SQL(", ").join(map(Identifier, columns)), SQL(", ").join(values))


@contextmanager
def web_process(dsn: str, serve: str, **variables: str) -> Iterator[tuple[int, int]]:
    """Start `orderwright web` with these environment variables, and yield its port and process ID."""
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        port = Path(directory, "port")
        command = [sys.executable, "-m", "orderwright", "web", f"--serve={serve}", "--port=0", f"--port-file={port}"]
        environment = os.environ | {"DATABASE_URL": dsn, **variables}
        with subprocess.Popen(
            command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        ) as process:
            try:
                deadline = time.monotonic() + TIMEOUT_S
                while not port.exists():
                    if process.poll() is not None or time.monotonic() > deadline:
                        raise RuntimeError("the web server did not start")
                    time.sleep(0.05)
                yield int(port.read_text(encoding="ascii")), process.pid
            finally:
                process.terminate()


@dataclass(frozen=True, slots=True)
class SearchResult:
    """Response times of one kind of search, and the CPU time per request of the dashboard and PostgreSQL."""

    name: str
    times_ms: list[float]
    cost_ms: float


def measure_searches(
    dsn: str, port: int, process: int, by_name: Mapping[str, Search], count: int
) -> Iterator[SearchResult]:
    """Measure each kind of search in turn."""
    browser, random = Browser(port), Random(1)
    postmaster = postmaster_of(dsn)
    for name, search in by_name.items():
        search(browser, random)
        meter, times = CpuMeter({"all": [process, postmaster]}), list[float]()
        for _ in range(count):
            started = time.perf_counter()
            search(browser, random)
            times.append((time.perf_counter() - started) * 1000)
        yield SearchResult(name, times, meter.used()["all"] * 1000 / count)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.dashboard", description=__doc__)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--requests", type=int, default=100, help="requests per kind of search")
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        head = fill(dsn, options.orders)
        out("".join(f"{line}\n" for line in describe(dsn)))
        with web_process(dsn, "dashboard", ORDERWRIGHT_BROKER_URL="memory://") as (port, process):
            results = list(measure_searches(dsn, port, process, searches(options.orders, head), options.requests))
    out(f"\n{options.orders:,} orders, {options.requests} requests per search\n")
    out(f"{'ms':32}{'p50':>8}{'p95':>8}{'CPU time':>16}\n")
    lists = [result for result in results if result.name != PIPELINE]
    all_times = [time for result in lists for time in result.times_ms]
    for result in [*results, SearchResult("all lists", all_times, mean(result.cost_ms for result in lists))]:
        cuts = quantiles(result.times_ms, n=20, method="inclusive")
        out(f"{result.name:32}{cuts[9]:>8.1f}{cuts[18]:>8.1f}{result.cost_ms:>16.1f}\n")


if __name__ == "__main__":
    main()
