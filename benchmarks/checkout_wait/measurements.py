"""The measurements of `benchmarks.checkout_wait`. Each starts a new system, and warms its workers with a small file."""

import asyncio
import os
import re
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median
from threading import Event, Thread
from typing import Any

from benchmarks.checkout import WEB, Case, api_port, send_all
from benchmarks.checkout_wait.provider import CONNECTIONS, CallbackProvider, callback_provider, callback_request
from benchmarks.deployed import PROCESSES, TIMEOUT_S, Deployment, Pipeline
from benchmarks.peers.job import make_order, submit_all
from benchmarks.peers.measurements import Figures, check_stored
from benchmarks.peers.systems import (
    OrderwrightSystem,
    Peer,
    System,
    Workload,
    start_orderwright,
    start_peer,
    submission,
)
from orderwright import Client
from orderwright.entrypoints.process_tuning import OPEN_FILES, raise_open_file_limit
from orderwright.models import Order
from tests.kit.waiting import await_that

GATEWAY_MS = 300
CHECKOUTS = 20
CHECKOUT_INTERVAL_S = 0.13  # out of phase with every polling interval
EARLY_CALLBACKS = 3
WAITERS = 500
WAITERS_PER_CLIENT = 100
UNLIMITED_CONNECTIONS = -1
PGQUEUER = Peer(
    "benchmarks.peers.with_pgqueuer work whole_order with_checkouts", "benchmarks.peers.with_pgqueuer send", {0: 100}
)

PAYMENT_OPERATIONS = "SELECT (SELECT count(*) FROM authorizations) + (SELECT count(*) FROM captures)"
AUTHORIZED_AT = "SELECT extract(epoch FROM recorded_at)::float FROM events WHERE stream = %s AND type = 'Authorized'"
FILE_S = """
    SELECT extract(epoch FROM max(recorded_at) - min(recorded_at))::float FROM events
    WHERE stream = ANY (%s) AND type IN ('OrderPlaced', 'OrderClosed')"""
ARE_PENDING = """
    SELECT count(*) >= %s FROM step_runs
    WHERE step = 'authorize' AND state <> 'running' AND due_at > now() + interval '1 minute'"""
STORE_CALLBACKS = """
    INSERT INTO hints (service, id, kind, about, payment, order_id, closed)
    SELECT 'services', order_id, 'look_again', order_id || ':auth:1', '', order_id, false
    FROM unnest(%s::text[]) AS order_id RETURNING id"""
IS_INBOX_EMPTY = "SELECT NOT EXISTS (SELECT FROM hints WHERE followed_at IS NULL)"
CALLBACKS_PER_S = """
    SELECT count(*) / extract(epoch FROM max(followed_at) - min(received_at))::float FROM hints
    WHERE order_id = ANY (%s)"""


@dataclass(frozen=True, slots=True)
class Shop:
    """A running Orderwright, and a storefront's client of its HTTP API."""

    system: OrderwrightSystem
    client: Client
    connect: Callable[[], Client]

    def check_out(self, number: int) -> None:
        self.client.submit(submission(number))
        self.client.wait_for(_order_id(number), _is_authorized, timeout=TIMEOUT_S)


def plain(executable: Path, orders: int) -> Figures:
    with _open_shop(executable) as shop:
        return _beside_file(shop.system, shop.check_out, orders)


def plain_on_pgqueuer(orders: int) -> Figures:
    with start_peer(Workload(), peer=PGQUEUER) as system:
        _slow_down_gateway(system)
        client = system.start_client("check_out")
        authorized: dict[int, Event] = {}

        def read_results() -> None:
            for line in client.stdout or ():
                authorized[int(line)].set()

        def check_out(number: int) -> None:
            assert client.stdin
            authorized[number] = Event()
            os.write(client.stdin.fileno(), b"%d\n" % number)
            assert authorized[number].wait(TIMEOUT_S)

        Thread(target=read_results, daemon=True).start()
        return _beside_file(system, check_out, orders)


def beside_waiters(executable: Path, orders: int) -> Figures:
    """Time single submissions without and with waiting clients, in turns. The workers stand still meanwhile."""
    with _open_shop(executable) as shop, ExitStack() as stack:
        system = shop.system
        raise_open_file_limit(OPEN_FILES)  # or most of this process's waiters would poll
        awaited = system.next_numbers(WAITERS)
        system.submit_file(awaited)
        system.wait_until_finished()
        system.kill_workers()
        clients = [stack.enter_context(shop.connect()) for _ in range(WAITERS // WAITERS_PER_CLIENT)]

        def submissions_per_s() -> float:
            numbers = system.next_numbers(orders // 2)
            return len(numbers) / _seconds(
                submit_all, lambda number: shop.client.submit(submission(number)), numbers, 8
            )

        def wait(number: int) -> None:
            def is_over(_order: Order) -> bool:
                waiting.add(number)
                return has_ended.is_set()

            clients[number % len(clients)].wait_for(_order_id(number), is_over, timeout=TIMEOUT_S)

        waiting: set[int] = set()
        has_ended = Event()
        before = submissions_per_s()
        with ThreadPoolExecutor(WAITERS) as threads:
            waits = threads.map(wait, awaited)
            try:
                await_that(lambda: len(waiting) == WAITERS, within_s=TIMEOUT_S)
                beside = submissions_per_s()
            finally:
                has_ended.set()
            list(waits)
        alone = (before + submissions_per_s()) / 2
    return {"submissions/s": alone, "beside the waiters": beside, "beside / alone": beside / alone}


def with_rate_limit(executable: Path, orders: int, *, per_s: int) -> Figures:
    with _open_shop(executable) as shop:
        shop.system.pipeline.cli("settings", "set", f"rates.payment={per_s}", "--reason", "benchmark")
        return _beside_file(shop.system, shop.check_out, orders)


def with_callbacks(executable: Path, orders: int) -> Figures:
    with callback_provider() as provider, _open_shop(executable, provider) as shop:
        provider.mode = "late"
        return _beside_file(shop.system, shop.check_out, orders)


def callback_rate(executable: Path, orders: int) -> Figures:
    """Time a file of half the orders, and then two sets of callbacks for a sixth each."""
    with callback_provider() as provider, _open_shop(executable, provider, role_limit=UNLIMITED_CONNECTIONS) as shop:
        system = shop.system
        _warm_up(system, shop.check_out, orders)
        file = system.next_numbers(orders // 2)
        system.submit_file(file)
        system.wait_until_finished()
        orders_per_s = len(file) / _file_s(system, file)

        provider.mode = "silent"
        pending = system.next_numbers(2 * (orders // 6))
        system.submit_file(pending)
        system.pipeline.wait_until(ARE_PENDING, len(pending))
        order_ids = [_order_id(number) for number in pending]
        stored, sent = order_ids[::2], order_ids[1::2]

        system.pipeline.row(STORE_CALLBACKS, stored[1:])
        inbox_per_s = _send_callbacks(system.pipeline, stored[:1], timed=stored)  # one request wakes the inbox
        await_that(lambda: system.finished() >= system.submitted - len(sent), within_s=TIMEOUT_S, interval_s=0.2)
        http_per_s = _send_callbacks(system.pipeline, sent, timed=sent)
        system.wait_until_finished()
    return {
        "orders/s": orders_per_s,
        "callbacks/s from the inbox": inbox_per_s,
        "callbacks/s over HTTP": http_per_s,
        "from the inbox / orders": inbox_per_s / orders_per_s,
        "over HTTP / orders": http_per_s / orders_per_s,
    }


def early_callback(executable: Path, _orders: int) -> Figures:
    """Time one checkout after another, because a later callback would wake the inbox for an earlier one."""
    with callback_provider() as provider, _open_shop(executable, provider) as shop:
        _warm_up(shop.system, shop.check_out, 0)
        provider.mode = "early"
        seconds = [_seconds(shop.check_out, number) for number in shop.system.next_numbers(EARLY_CALLBACKS)]
    return {"slowest s": max(seconds), "median s": median(seconds)}


@contextmanager
def _open_shop(executable: Path, provider: CallbackProvider | None = None, **changes: Any) -> Iterator[Shop]:  # noqa: ANN401 - fields of `Deployment`
    """Start a deployment. Its client uses HTTP, which does not depend on the executable's database schema."""
    web = (*WEB, "--serve", "webhooks") if provider else WEB
    environment = provider.environment if provider else {}
    with ExitStack() as stack:
        system = stack.enter_context(
            start_orderwright(
                Workload(orders=1, entrance=None),
                environment=environment,
                executable=executable,
                processes=(*PROCESSES, web),
                **changes,
            )
        )
        _slow_down_gateway(system)
        output = system.pipeline.cli("tokens", "create", "shop", "--scope", "submit", "--scope", "read")
        [token] = re.findall(r"ow_[0-9a-f]{64}", output)
        port = api_port(system.pipeline)
        if provider:
            provider.simulator_port = system.simulator.port
            provider.web_port = port
        connect = partial(Client.connect, f"http://127.0.0.1:{port}", token=token)
        yield Shop(system, stack.enter_context(connect()), connect)


def _slow_down_gateway(system: System) -> None:
    latency = {"fixed_ms": GATEWAY_MS}
    system.simulator.behave(latency_of={"authorize": latency, "capture": latency, "inquire": latency})


def _warm_up(system: System, check_out: Callable[[int], None], orders: int) -> None:
    system.submit_file(system.next_numbers(max(orders // 20, 10)))
    check_out(system.next_numbers(1).start)
    system.wait_until_finished()


def _beside_file(system: System, check_out: Callable[[int], None], orders: int) -> Figures:
    _warm_up(system, check_out, orders)
    answered_at: dict[int, float] = {}

    def check_out_alone(number: int) -> None:
        check_out(number)
        answered_at[number] = time.time()

    with ThreadPoolExecutor(CHECKOUTS + 1) as threads:
        alone = []
        for number in system.next_numbers(CHECKOUTS):
            alone.append(threads.submit(_seconds, check_out_alone, number))
            time.sleep(CHECKOUT_INTERVAL_S)
        alone_s = [checkout.result() for checkout in alone]
        system.wait_until_finished()

        earlier_operations = 2 * system.submitted
        file = system.next_numbers(orders)
        submitting = threads.submit(system.submit_file, file)

        def has_reached(share: float) -> bool:
            if submitting.done():
                submitting.result()  # raises the error of a failed submission
            [(operations,)] = system.simulator.rows(PAYMENT_OPERATIONS)
            return bool(operations - earlier_operations > share * 2 * orders)

        beside = []
        for index, number in enumerate(system.next_numbers(CHECKOUTS)):
            await_that(partial(has_reached, index / CHECKOUTS), within_s=TIMEOUT_S, interval_s=0.05)
            beside.append(threads.submit(_seconds, check_out, number))
        beside_s = [checkout.result() for checkout in beside]
    system.wait_until_finished()
    check_stored(system)
    delays_s = [at - system.value(AUTHORIZED_AT, f"payment-{_order_id(number)}") for number, at in answered_at.items()]
    return {
        "commit to client ms": 1000 * median(delays_s),
        "median s, no file": median(alone_s),
        "slowest s, no file": max(alone_s),
        "slowest s": max(beside_s),
        "median s": median(beside_s),
        "slowest / no file": max(beside_s) / max(alone_s),
        "file s": _file_s(system, file),
    }


def _send_callbacks(pipeline: Pipeline, order_ids: list[str], *, timed: list[str]) -> float:
    """Send the orders' callbacks, wait for an empty inbox, and return the rate of the `timed` orders' callbacks."""
    requests = [callback_request(f"{order_id}:auth:1") for order_id in order_ids]
    senders = Case(Deployment(orders=len(requests)), clients=CONNECTIONS)
    asyncio.run(send_all(api_port(pipeline), requests, senders, defaultdict(list)))
    pipeline.wait_until(IS_INBOX_EMPTY)
    return float(pipeline.row(CALLBACKS_PER_S, timed)[0])


def _seconds(function: Callable[..., object], *arguments: object) -> float:
    started = time.monotonic()
    function(*arguments)
    return time.monotonic() - started


def _file_s(system: System, file: range) -> float:
    return float(system.value(FILE_S, [f"order-{_order_id(number)}" for number in file]))


def _is_authorized(order: Order) -> bool:
    return order.payment_status in {"authorized", "partially_paid", "paid"}


def _order_id(number: int) -> str:
    return str(make_order(number)["order_id"])
