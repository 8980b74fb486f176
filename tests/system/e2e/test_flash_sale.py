"""A flash sale on real processes: checkouts and a second selling system compete, while a worker and the relay are killed."""

import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from threading import Barrier

import pytest

from orderwright import Client, CommandRefused, Transient
from orderwright.commands import ConsumeReservation, ReceiveStock, ReserveStock
from orderwright.events import StockBackordered
from tests.kit.docs.page import run
from tests.kit.orders import order_document
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that
from tests.system.examples.oscar_shop_driver import SETTINGS

pytestmark = pytest.mark.process

UNITS = 50
CHECKOUTS = 200
OTHER_SALES = 20


def document(order_id, sku, quantity=1, **fields):
    line = {"sku": sku, "quantity": quantity, "amount": 100}
    order = order_document(order_id, line, shipping=0, settled=[{"by": "Card", "amount": 100}], **fields)
    return {name: value for name, value in order.items() if name != "payment"}


def despite_overload(request):
    """Repeat a request that the server was too busy for. The sale has more checkouts than its queue has places."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(Transient):
            return request()
    return request()


def reserve(client, reference, sku, duration=timedelta(minutes=10)):
    """Return whether the unit was reserved."""
    try:
        despite_overload(lambda: client.execute(ReserveStock(reference, {sku: 1}, datetime.now(UTC) + duration)))
    except CommandRefused as refusal:
        if refusal.code != "insufficient_stock":
            raise
        return False
    return True


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def is_allocated(order):
    return order.parcels and not order.lines[0].backordered


def test_exactly_the_stock_is_sold_and_abandoned_carts_fill_a_backorder(tmp_path, database, monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_WAREHOUSES", "MAIN")
    program = Program(tmp_path, {**SETTINGS, "DATABASE_URL": database})
    token = run(program, "tokens create shop --scope read --scope submit --scope warehouse").out.strip()
    port = reserve_port()
    with ExitStack() as stack:
        stack.enter_context(program.running("web", "--serve", "api", "--port", str(port)))
        worker, _, relay, _ = (
            stack.enter_context(program.running(role)) for role in ("worker", "worker", "relay", "projector")
        )
        await_that(lambda: is_listening(port), within_s=60)
        shop = stack.enter_context(Client.connect(f"http://127.0.0.1:{port}", token=token, timeout=60))
        other = stack.enter_context(Client.connect(database))
        shop.execute(ReceiveStock("MAIN", "PHONE", UNITS, delivery="truck-1"))
        start = Barrier(CHECKOUTS + OTHER_SALES)

        def check_out(number):
            start.wait()
            if not reserve(shop, f"cart-{number}", "PHONE"):
                return None
            order = document(f"o{number}", "PHONE", reservation=f"cart-{number}")
            assert despite_overload(lambda: shop.submit(order)).is_reserved
            return f"o{number}"

        def sell_elsewhere(number):
            start.wait()
            return reserve(other, f"till-{number}", "PHONE") and other.execute(ConsumeReservation(f"till-{number}"))

        with ThreadPoolExecutor(CHECKOUTS + OTHER_SALES) as threads:
            checkouts = [threads.submit(check_out, number) for number in range(CHECKOUTS)]
            sales = [threads.submit(sell_elsewhere, number) for number in range(OTHER_SALES)]
            await_that(lambda: any(future.done() and future.result() for future in checkouts), within_s=60)
            for process in (worker, relay):
                process.stop(signal.SIGKILL)
        order_ids = [order_id for future in checkouts if (order_id := future.result())]
        sold_elsewhere = sum(bool(future.result()) for future in sales)
        assert len(order_ids) + sold_elsewhere == UNITS

        # These carts are abandoned while no relay runs.
        shop.execute(ReceiveStock("MAIN", "CASE", 3, delivery="truck-1"))
        assert all(reserve(shop, f"abandoned-{number}", "CASE", timedelta(seconds=3)) for number in range(3))
        shop.submit(document("waits", "CASE", 3))
        shop.wait_for("waits", lambda order: order.lines[0].backordered == 3)
        stack.enter_context(program.running("relay"))
        for order_id in (*order_ids, "waits"):
            shop.wait_for(order_id, is_allocated)
        assert {shop.get_reservation(f"abandoned-{number}").status for number in range(3)} == {"expired"}
        assert {envelope.order_id for envelope in shop.events(types=[StockBackordered])} == {"waits"}

        def levels():
            [row] = shop.get_stock("PHONE").warehouses
            return row.on_hand, row.allocated, row.reserved, row.backordered, row.available

        await_that(lambda: levels() == (len(order_ids), len(order_ids), 0, 0, 0), levels)
    run(program, "reconcile")
