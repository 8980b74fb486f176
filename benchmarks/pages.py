"""`python -m benchmarks.pages [--orders N] [--questions N]`: how soon the list of orders answers a browser, by what it is asked for.

A little company lives for a while, and the projector writes the rows of its orders. Each row is then repeated under new numbers, with other customers
and articles: the old ones of orders that have ended, the newest of any. The pages are served by a process of their own, and the time is that of whole
answers over HTTP, to a person who has signed in.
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
from benchmarks.processors import Meter, postmaster_of
from orderwright.application.settings.model import load
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.web_users import web_users
from orderwright.entrypoints.web.dashboard.passwords import hashed
from orderwright.infrastructure.postgres.projections import PostgresProjector
from orderwright.infrastructure.postgres.projections.models import OrderSummaries
from tests.application.projections.histories import company, store_events

SAMPLE = 6000
CUSTOMERS = 20_000
ARTICLES = 5_000
EVENTS = 17
PATIENCE_S = 60.0
PIPELINE = "the pipeline, which is no list"
PASSWORD = "four plain words here"  # noqa: S105 - of a server that lives for some minutes

# The last two of a hundred orders are in any state, the others have ended, nearly all of them well.
_NUMBERS = """
CREATE TEMPORARY TABLE made AS
SELECT n, first.position + n * %(events)s AS placed_position, clock_timestamp() - (%(orders)s - n) * interval '20 s' AS placed_at,
    CASE
        WHEN n > %(orders)s * 0.98 THEN one.ids[1 + n %% cardinality(one.ids)]
        WHEN n %% 20 = 0 THEN ended.ids[1 + n / 20 %% cardinality(ended.ids)]
        ELSE well.ids[1 + n %% cardinality(well.ids)]
    END AS like_order
FROM generate_series(1, %(orders)s) AS n,
    (SELECT max(position) AS position FROM order_summary_v1) AS first,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1) AS one,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1 WHERE outcome IS NOT NULL) AS ended,
    (SELECT array_agg(order_id) AS ids FROM order_summary_v1 WHERE stage = 'closed') AS well"""
_CUSTOMERS = """
CREATE TEMPORARY TABLE customers AS
SELECT place - 1 AS place, owner FROM unnest(%(customers)s::text[]) WITH ORDINALITY AS c(owner, place)"""
_ORDERS = """
INSERT INTO order_summary_v1 ({})
SELECT {} FROM made
JOIN order_summary_v1 s ON s.order_id = made.like_order
JOIN customers ON customers.place = made.n %% %(people)s"""
_INDEXES = """
SELECT indexrelid::regclass::text, pg_get_indexdef(indexrelid) FROM pg_index
WHERE indrelid = 'order_summary_v1'::regclass AND NOT indisprimary"""
_CHANGED: Mapping[str, SQL] = {
    "order_id": SQL("'W-' || lpad(made.n::text, 8, '0')"),
    "customer_id": SQL("customers.owner"),
    "placed_at": SQL("made.placed_at"),
    "updated_at": SQL("made.placed_at + interval '1 min'"),
    "placed_position": SQL("made.placed_position"),
    "position": SQL("made.placed_position + %(events)s - 1"),
}
# Every fourth order has the articles of its example, the others have rarer ones.
_OTHERS = (
    """
INSERT INTO order_articles_v1 (sku, placed_position)
SELECT a.sku || CASE WHEN made.n %% 4 = 0 THEN '' ELSE '-' || made.n::bigint * 7919 %% %(articles)s END, made.placed_position
FROM made JOIN order_summary_v1 s ON s.order_id = made.like_order JOIN order_articles_v1 a ON a.placed_position = s.placed_position
ORDER BY 1, 2""",
    "TRUNCATE pipeline_counts_v1, order_rates_v1",
    "INSERT INTO pipeline_counts_v1 SELECT stage, count(*) FROM order_summary_v1 GROUP BY 1",
    """
INSERT INTO order_rates_v1
SELECT date_trunc('minute', placed_at), count(*), count(outcome), 0 FROM order_summary_v1 GROUP BY 1""",
    """
INSERT INTO step_runs (order_id, step, part, ordinal, state, attempts, due_at, wake_at)
SELECT s.order_id, 'capture', 1, 1, CASE WHEN s.placed_position %% 10 = 0 THEN 'dead' ELSE 'ready' END, 1, now() + interval '1 h', now() + interval '1 h'
FROM order_summary_v1 s WHERE s.outcome IS NULL""",
    """
INSERT INTO dead_letters (kind, order_id, step, part, ordinal, attempts, reason)
SELECT 'run', r.order_id, r.step, r.part, r.ordinal, 1, 'Poison: nonsense' FROM step_runs r WHERE r.state = 'dead'""",
    "VACUUM ANALYZE order_summary_v1, order_articles_v1, order_rates_v1, step_runs, dead_letters, person_keys",
)


class Browser:
    """Signed in, over one connection."""

    def __init__(self, port: int) -> None:
        self._line = HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        self._headers = {"Sec-Fetch-Site": "same-origin", "Content-Type": "application/x-www-form-urlencoded"}
        self._headers["Cookie"] = self._ask("/sign-in", {"name": "bench", "password": PASSWORD})[1].partition(";")[0]

    def look(self, path: str, **query: object) -> str:
        """The page at an address."""
        return self._ask(f"{path}?{urlencode(query)}")[0]

    def find(self, email: str) -> str:
        """Send the address, and go where the answer leads."""
        return self.look(self._ask("/find", {"email": email})[2])

    def _ask(self, path: str, form: Mapping[str, str] | None = None) -> tuple[str, str, str]:
        self._line.request("POST" if form else "GET", path, urlencode(form) if form else None, self._headers)
        answer = self._line.getresponse()
        text = answer.read().decode()
        if answer.status != (303 if form else 200):
            raise RuntimeError(f"{path}: {answer.status} {text[-500:]}")
        return text, answer.headers.get("Set-Cookie", ""), answer.headers.get("Location", "")


Question = Callable[[Browser, Random], str]


def questions(orders: int, head: int) -> Mapping[str, Question]:
    """What people ask for; each time for something else."""

    def number(random: Random) -> str:
        return f"W-{random.randint(1, orders):08}"

    def article(random: Random) -> str:
        return f"{random.choice(('mug', 'desk'))}-{random.randrange(ARTICLES)}"

    stages = ("closed", "cancelled", "held", "placed", "planned", "backordered", "handed_over")
    payments = ("paid", "voided", "authorized", "refunded", "unpaid", "written_off", "partially_paid")
    fulfillments = ("delivered", "cancelled", "unfulfilled", "partial", "backordered")
    return {
        "the newest": lambda browser, _: browser.look("/orders"),
        "a further page": lambda browser, random: browser.look("/orders", before=random.randint(1, head)),
        "an order's number": lambda browser, random: browser.look("/orders", begins=number(random)),
        "the beginning of a number": lambda browser, random: browser.look(
            "/orders", begins=number(random)[: random.randint(3, 8)]
        ),
        "an article": lambda browser, random: browser.look("/orders", article=article(random)),
        "an article that many have": lambda browser, random: browser.look(
            "/orders", article="mug", before=random.randint(1, head)
        ),
        "an article and a status": lambda browser, random: browser.look(
            "/orders", article=random.choice(("mug", article(random))), stage=random.choice(stages)
        ),
        "an e-mail address": lambda browser, random: browser.find(f"c{random.randrange(CUSTOMERS)}@example.com"),
        "a stage": lambda browser, random: browser.look("/orders", stage=random.choice(stages)),
        "a payment status": lambda browser, random: browser.look("/orders", payment=random.choice(payments)),
        "two statuses, further pages": lambda browser, random: browser.look(
            "/orders",
            payment=random.choice(payments),
            fulfillment=random.choice(fulfillments),
            before=random.randint(1, head),
        ),
        "a hold": lambda browser, random: browser.look("/orders", hold=random.choice(("OTHER", "INCORRECT_ADDRESS"))),
        "what is stuck": lambda browser, _: browser.look("/orders", stuck=1),
        PIPELINE: lambda browser, _: browser.look("/pipeline"),
    }


def fill(dsn: str, orders: int) -> int:
    """Make the orders; returns the position of the newest."""
    store_events(dsn, company(1, SAMPLE).appended)
    projector = PostgresProjector(dsn)
    while projector.advance().more:
        pass
    projector.close()
    with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
        people = [CustomerIdentity(customer_id=f"c{n}", email=f"c{n}@example.com") for n in range(CUSTOMERS)]
        customers = [key.owner for key in runtime.storage.safe().keys_of(people)]
        web_users(runtime).add("bench", "operate", hashed(PASSWORD))
    numbers = {"orders": orders, "events": EVENTS, "articles": ARTICLES, "customers": customers, "people": CUSTOMERS}
    with psycopg.connect(dsn, autocommit=True, cursor_factory=psycopg.ClientCursor) as connection:
        connection.execute(_NUMBERS, numbers)
        connection.execute(_CUSTOMERS, numbers)
        connection.execute("ANALYZE made, customers")
        with without_indexes(connection):
            connection.execute(_copies(), numbers)
        for statement in _OTHERS:
            connection.execute(statement, numbers)
        # as the server does by itself after a while
        connection.execute("VACUUM (ANALYZE) order_summary_v1, order_articles_v1")
        row = connection.execute("SELECT max(placed_position) FROM order_summary_v1").fetchone()
    return int(row[0]) if row else 0


@contextmanager
def without_indexes(connection: psycopg.Connection) -> Iterator[None]:
    """Many rows are written sooner if these are made afterwards."""
    indexes = connection.execute(_INDEXES).fetchall()
    for name, _ in indexes:
        connection.execute(f"DROP INDEX {name}")
    yield
    for _, definition in indexes:
        connection.execute(definition)


def _copies() -> Composed:
    columns = list(OrderSummaries.summaries.columns)
    values = [_CHANGED.get(name) or SQL("s.{}").format(Identifier(name)) for name in columns]
    return SQL(_ORDERS).format(SQL(", ").join(map(Identifier, columns)), SQL(", ").join(values))


@contextmanager
def served(dsn: str) -> Iterator[tuple[int, int]]:
    """The pages in a process of their own; yields its port and its id."""
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as folder:
        port = Path(folder, "port")
        command = [sys.executable, "-m", "orderwright", "web", "--serve=pages", "--port=0", f"--port-file={port}"]
        environment = os.environ | {"DATABASE_URL": dsn, "ORDERWRIGHT_BROKER_URL": "memory://"}
        with subprocess.Popen(
            command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        ) as process:
            try:
                until = time.monotonic() + PATIENCE_S
                while not port.exists():
                    if process.poll() is not None or time.monotonic() > until:
                        raise RuntimeError("the pages are not served")
                    time.sleep(0.05)
                yield int(port.read_text(encoding="ascii")), process.pid
            finally:
                process.terminate()


@dataclass(frozen=True, slots=True)
class Found:
    """Of one kind of question: how long each answer took, and what it cost the pages and PostgreSQL of the processors."""

    name: str
    times_ms: list[float]
    cost_ms: float


def ask_all(dsn: str, port: int, process: int, asked: Mapping[str, Question], count: int) -> Iterator[Found]:
    """One kind after the other."""
    browser, random = Browser(port), Random(1)
    postmaster = postmaster_of(dsn)
    for name, question in asked.items():
        question(browser, random)
        meter, times = Meter({"all": [process, postmaster]}), list[float]()
        for _ in range(count):
            started = time.perf_counter()
            question(browser, random)
            times.append((time.perf_counter() - started) * 1000)
        yield Found(name, times, meter.used()["all"] * 1000 / count)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pages", description=__doc__)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--questions", type=int, default=100, help="of each kind")
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        head = fill(dsn, options.orders)
        out("".join(f"{line}\n" for line in describe(dsn)))
        with served(dsn) as (port, process):
            found = list(ask_all(dsn, port, process, questions(options.orders, head), options.questions))
    out(f"\n{options.orders:,} orders, {options.questions} answers of each kind\n")
    out(f"{'ms':32}{'p50':>8}{'p95':>8}{'processor time':>16}\n")
    lists = [one for one in found if one.name != PIPELINE]
    everything = [time for one in lists for time in one.times_ms]
    for one in [*found, Found("all lists", everything, mean(one.cost_ms for one in lists))]:
        cuts = quantiles(one.times_ms, n=20, method="inclusive")
        out(f"{one.name:32}{cuts[9]:>8.1f}{cuts[18]:>8.1f}{one.cost_ms:>16.1f}\n")


if __name__ == "__main__":
    main()
