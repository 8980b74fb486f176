"""Benchmark the response time of the dashboard's order list for each kind of search.

The projector builds rows from a simulated order history. The rows are then copied with new IDs, customers and SKUs:
older copies are finished orders, and the newest are in any state. Half of them belong to guests, and all have their
order stream with encrypted names. The dashboard runs in its own process with `show_personal_data`, and timings cover
complete HTTP responses for a signed-in user. `--baseline` alternates each search with the dashboard of another commit.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPConnection
from itertools import product
from pathlib import Path
from random import Random
from statistics import quantiles
from urllib.parse import urlencode

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.sql import SQL, Composed, Identifier

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.resource_usage import CpuMeter, postmaster_of
from benchmarks.submission import code_of, customer_name
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.values import Address
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.dashboard.order_list import TABS
from orderwright.entrypoints.web.dashboard.passwords import hash_password
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.infrastructure.postgres.projections.builtin_projections import OrderSummaries
from tests.kit.event_histories import generate_history, store_events
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.postgres.backups import adopt_copy

SAMPLE = 6000
CUSTOMERS = 20_000
SKUS = 5_000
EVENTS = 17
BATCH = 10_000
ROUNDS = 4
TIMEOUT_S = 60.0
PIPELINE = "pipeline overview (not a list)"
EMAIL = "email address"
NAME = "name"
TOTAL = "all lists except name searches"
PASSWORD = "four plain words here"  # noqa: S105 - for a temporary server

# The newest 2% of the orders are in any state. The rest are finished, nearly all successfully.
_COPY_PLAN = """
CREATE TEMPORARY TABLE copies AS
SELECT n, first.position + n * %(events)s AS placed_position,
    CASE WHEN n %% 2 = 0 THEN n / 2 %% %(people)s ELSE %(people)s + n / 2 END AS place,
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
CREATE TEMPORARY TABLE customers (place integer PRIMARY KEY, owner text, person text)"""
_EVENTS = """
INSERT INTO events (stream, version, type, schema, data, meta)
SELECT 'order-W-' || lpad(copies.n::text, 8, '0'), e.version, e.type, e.schema,
    CASE WHEN e.data ? 'person'
        THEN e.data || jsonb_build_object('person', jsonb_build_object('owner', c.owner, 'text', c.person))
        ELSE e.data END,
    e.meta
FROM copies JOIN customers c USING (place) JOIN order_events e ON e.stream = 'order-' || copies.template_id
WHERE copies.n > %(first)s AND copies.n <= %(first)s + %(batch)s
ORDER BY copies.n, e.version"""
_ORDERS = """
INSERT INTO order_summary_v1 ({})
SELECT {} FROM copies
JOIN order_summary_v1 s ON s.order_id = copies.template_id
JOIN customers USING (place)"""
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
    copies.placed_at, copies.placed_position, i.actions, i.parts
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
    "UPDATE checkpoints SET position = (SELECT max(position) FROM events)",
    "VACUUM ANALYZE order_summary_v1, order_articles_v1, order_rates_v1, step_runs, dead_letters, person_keys",
    "ANALYZE events",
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

    def search(self, text: str) -> str:
        """Use the search box and follow the redirect."""
        return self._request(self._request("/search", {"search": text})[2])[0]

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
        EMAIL: lambda browser, random: browser.search(f"c{random.randrange(CUSTOMERS)}@example.com"),
        f"{NAME}, 6% of customers": lambda browser, _: browser.search("family1"),
        f"{NAME}, 0.5% of customers": lambda browser, random: browser.search(f"family{random.randint(15, 25)}"),
        f"{NAME}, rare": lambda browser, random: browser.search(f"family{random.randint(5_000, 20_000)}"),
        f"{NAME}, two common words": lambda browser, random: browser.search(f"given{random.randint(1, 5)} family1"),
        **{f"tab: {title}": partial(_open_tab, query) for title, query in TABS.items()},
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
        PIPELINE: lambda browser, _: browser.get("/pipeline"),
    }


def _open_tab(query: Mapping[str, object], browser: Browser, _random: Random) -> str:
    return browser.get("/orders", **query)


def fill(dsn: str, orders: int) -> int:
    """Create the orders and return the position of the newest."""
    store_events(dsn, generate_history(1, SAMPLE).appended)
    projector = PostgresProjector(dsn)
    while projector.advance().more:
        pass
    projector.close()
    numbers = {"orders": orders, "events": EVENTS, "skus": SKUS, "people": CUSTOMERS, "batch": BATCH}
    with (
        Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime,
        psycopg.connect(dsn, autocommit=True, cursor_factory=psycopg.ClientCursor) as connection,
    ):
        runtime.web_users().add("bench", "operate", hash_password(PASSWORD))
        connection.execute(_COPY_PLAN, numbers)
        connection.execute(_CUSTOMERS)
        with connection.cursor().copy("COPY customers FROM STDIN") as table:
            for row in _customers(runtime.storage.key_store(), CUSTOMERS + orders // 2 + 1):
                table.write_row(row)
        connection.execute("CREATE TEMPORARY TABLE order_events AS SELECT * FROM events WHERE stream LIKE 'order-%'")
        connection.execute("ALTER TABLE copies ADD PRIMARY KEY (n)")
        connection.execute("ANALYZE copies, customers, order_events")
        for first in range(0, orders, BATCH):
            connection.execute(_EVENTS, {**numbers, "first": first})
        with without_indexes(connection):
            connection.execute(_copies(), numbers)
        for statement in _RELATED_TABLES:
            connection.execute(statement, numbers)
        # Autovacuum would do this eventually.
        connection.execute("VACUUM (ANALYZE) order_summary_v1, order_articles_v1")
        row = connection.execute("SELECT max(placed_position) FROM order_summary_v1").fetchone()
    return int(row[0]) if row else 0


def _customers(key_store: KeyStore, count: int) -> Iterator[tuple[int, str, str]]:
    """Store the keys of the customers and guests. Yield each one's number, pseudonym and encrypted personal data."""
    random = Random(1)
    for places in batches(range(count), BATCH):
        identities = [
            CustomerIdentity(
                customer_id=f"c{place}" if place < CUSTOMERS else "",
                order_id=str(place),
                email=f"c{place}@example.com",
                names=(customer_name(random),),
            )
            for place in places
        ]
        for place, identity, key in zip(places, identities, key_store.get_or_create_keys(identities), strict=True):
            address = Address(name=identity.names[0], street="Main Street 1", city="Berlin", country="DE")
            yield place, key.owner, key.encrypt_person(Person(ship_to=address, email=identity.email)).text


def copy_for(checkout: Path, dsn: str) -> str:
    """Copy the database for an older commit, which accepts it only without the records of later migrations."""
    name = str(conninfo_to_dict(dsn)["dbname"])
    with psycopg.connect(dsn, dbname="template1", autocommit=True) as connection:
        connection.execute(SQL("CREATE DATABASE baseline TEMPLATE {} STRATEGY file_copy").format(Identifier(name)))
    copy = make_conninfo(dsn, dbname="baseline")
    adopt_copy(copy)
    with psycopg.connect(copy) as connection:
        last = max(int(file.name[:4]) for file in checkout.glob("migrations/*.sql"))
        connection.execute("DELETE FROM orderwright_migrations WHERE version > %s", [last])
    return copy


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
        environment = os.environ | {**MASTER_KEY_ENV, "DATABASE_URL": dsn, **variables}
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


@dataclass(slots=True)
class SearchResult:
    """Response times of one kind of search, and the total CPU time of the dashboard and PostgreSQL."""

    times_ms: list[float] = field(default_factory=list)
    cpu_s: float = 0.0

    def cost_ms(self) -> float:
        return self.cpu_s * 1000 / len(self.times_ms)


def measure_searches(
    dsns: Mapping[Path | None, str], by_name: Mapping[str, Search], count: int
) -> dict[tuple[Path | None, str], SearchResult]:
    """Measure each search in interleaved rounds, by checkout and name. The checkout None is the current code."""
    results = defaultdict[tuple[Path | None, str], SearchResult](SearchResult)
    postmaster = postmaster_of(dsns[None])
    with ExitStack() as stack:
        dashboards = {}
        for checkout, dsn in dsns.items():
            settings = code_of(checkout) or {"ORDERWRIGHT_SHOW_PERSONAL_DATA": "true"}
            dashboard = web_process(dsn, "dashboard", ORDERWRIGHT_BROKER_URL="memory://", **settings)
            port, process = stack.enter_context(dashboard)
            dashboards[checkout] = Browser(port), process
        for number, (name, search), checkout in product(range(ROUNDS), by_name.items(), dashboards):
            if checkout and name.startswith(NAME):
                continue
            browser, process = dashboards[checkout]
            random = Random(number)
            search(browser, random)
            meter = CpuMeter({"all": [process, postmaster]})
            for _ in range(count // ROUNDS):
                started = time.perf_counter()
                search(browser, random)
                results[checkout, name].times_ms.append((time.perf_counter() - started) * 1000)
            results[checkout, name].cpu_s += meter.used()["all"]
    return dict(results)


def report(results: Mapping[tuple[Path | None, str], SearchResult], baseline: Path | None) -> Iterator[str]:
    """Yield the lines of the table. A search by name is compared with the baseline's search by email address."""
    yield f"{'ms':32}{'p50':>8}{'p95':>8}{'CPU time':>12}" + (f"{'baseline':>12}{'ratio':>8}" if baseline else "")
    totals = defaultdict[tuple[Path | None, str], SearchResult](SearchResult)
    for (checkout, name), result in results.items():
        if name != PIPELINE and not name.startswith(NAME):
            totals[checkout, TOTAL].times_ms += result.times_ms
            totals[checkout, TOTAL].cpu_s += result.cpu_s
    rows = {**results, **totals}
    for (checkout, name), result in rows.items():
        if checkout is None:
            cuts = quantiles(result.times_ms, n=20, method="inclusive")
            line = f"{name:32}{cuts[9]:>8.1f}{cuts[18]:>8.1f}{result.cost_ms():>12.1f}"
            if baseline:
                before_ms = rows.get((baseline, name), rows[baseline, EMAIL]).cost_ms()
                line += f"{before_ms:>12.1f}{result.cost_ms() / before_ms:>8.2f}"
            yield line


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.dashboard", description=__doc__)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--requests", type=int, default=100, help="requests per kind of search")
    parser.add_argument("--baseline", type=Path, help="checkout of the commit to compare with")
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        head = fill(dsn, options.orders)
        out("".join(f"{line}\n" for line in describe(dsn)))
        dsns: dict[Path | None, str] = {None: dsn}
        if options.baseline:
            dsns[options.baseline] = copy_for(options.baseline, dsn)
        results = measure_searches(dsns, searches(options.orders, head), options.requests)
    out(f"\n{options.orders:,} orders, {options.requests} requests per search\n")
    out("".join(f"{line}\n" for line in report(results, options.baseline)))


if __name__ == "__main__":
    main()
