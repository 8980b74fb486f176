"""Ship parcels and book stock in one thread, and print their counts for `benchmarks.counts` as JSON.

The arguments are those of `benchmarks.stepped_worker`. The counts include authentication, idempotency keys, `BEGIN` and
`COMMIT`. They exclude the HTTP API's background thread, which sends the wake-ups of many requests together.
"""

import json
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import patch
from uuid import uuid4

import psycopg
from werkzeug.test import Client

from benchmarks.stepped_worker import SteppedWorker
from orderwright.application.back_office.api.operation import BASE_PATH
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.pipeline.commands.result import CommandResult
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.diagnostics import logs
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.api.app import ApiApplication
from orderwright.infrastructure.postgres import migrate
from tests.kit.keys import MASTER_KEY_ENV

ITEMS = 100


def cases(runtime: Runtime, worker: SteppedWorker, items: int) -> Iterator[tuple[str, Callable[[], None]]]:
    """Prepare each case, and yield its name and a function that handles `items` items."""
    client = Client(ApiApplication(runtime))
    token = runtime.api_tokens().create("bench", ["warehouse"], actor="bench")

    def post_each(path: str, names: Sequence[str], **body: object) -> None:
        for name in names:
            headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": str(uuid4())}
            response = client.post(BASE_PATH + path.format(name), json=body, headers=headers)
            assert json.loads(response.text)["status"] == "applied", response.text

    worker.receive("STOCKED")
    with patch("orderwright.infrastructure.messaging.wakeups.WakeUps.send"):
        worker.process("STOCKED", orders=items, times=2)
    orders = [f"B{number:07d}" for number in range(2 * items)]
    skus = [f"SKU{number}" for number in range(items)]
    yield "tracking file: statements per row", partial(_ship_file, runtime, orders[:items])
    yield "API: statements per shipment", partial(post_each, "/orders/{}/ship", orders[items:])
    receive = partial(post_each, "/stock/{}/receive", skus, warehouse="MAIN", quantity=50, delivery="truck")
    yield "API: statements per receipt", receive
    yield "API: statements per count", partial(post_each, "/stock/{}/count", skus, warehouse="MAIN", quantity=49)


def _ship_file(runtime: Runtime, orders: Sequence[str]) -> None:
    with tempfile.TemporaryDirectory() as directory, runtime.handler().batching_wakeups() as handler:
        file = Path(directory, "tracking.csv")
        file.write_text("order,tracking\n" + "".join(f"{order_id},T{order_id}\n" for order_id in orders))
        shipper = BatchShipper(handler=handler, actor="bench")
        shipments, _ = read_shipments(file, "", shipper.is_order)
        for outcome in shipper.ship_all(shipper.plan(shipments)):
            assert isinstance(outcome, CommandResult) and outcome.applied, outcome  # noqa: PT018


def _count_statements(work: Callable[[], None]) -> int:
    """Count the statements of this thread. psycopg sends `BEGIN` and `COMMIT` without a cursor."""
    with (
        _recording_threads(psycopg.Cursor, "execute") as statements,
        _recording_threads(psycopg.Connection, "transaction") as transactions,
    ):
        work()
    thread = threading.get_ident()
    return statements.count(thread) + 2 * transactions.count(thread)


@contextmanager
def _recording_threads(owner: type, method: str) -> Iterator[list[int]]:
    """Yield a list that gets the thread of each call of the method."""
    threads: list[int] = []
    original = getattr(owner, method)

    def record(*arguments: object, **options: object) -> object:
        threads.append(threading.get_ident())
        return original(*arguments, **options)

    with patch.object(owner, method, record):
        yield threads


def main(advance_clock: Callable[[float], None]) -> None:
    dsn, gateway_url = sys.argv[1:]
    logs.configure(pretty=False, level="error")
    migrate.up(dsn)
    flags = {"database_url": dsn, "gateway_url": gateway_url, "call_threads": 0, "lease_s": 600}
    flags |= {"warehouse_service": "manual", "api_rate_limit": 10_000}
    with (
        Runtime(load(flags, environment=MASTER_KEY_ENV)[0]) as runtime,
        psycopg.connect(dsn, autocommit=True) as monitor,
    ):
        worker = SteppedWorker(runtime, monitor, advance_clock)
        print(json.dumps({name: _count_statements(work) / ITEMS for name, work in cases(runtime, worker, ITEMS)}))
