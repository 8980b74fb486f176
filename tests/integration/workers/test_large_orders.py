"""Test that an order of the maximum size completes, in time linear in its number of lines."""

from time import process_time

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.submission import encode_order, parse_order
from orderwright.application.pipeline.submission.schema import MAX_LINES
from orderwright.domain import stock as stocks
from orderwright.domain.process import stock_stream
from orderwright.domain.values import Money
from tests.kit.corpus import document
from tests.kit.orders import NOON
from tests.kit.shop.pipeline import PostgresPipeline, drive

SMALL = MAX_LINES // 10


def receive_stock(shop: PostgresPipeline, sku_count: int) -> None:
    """Receive five units of each SKU."""
    received = stocks.StockReceived(quantity=5, delivery="truck", at=NOON)
    streams = [stock_stream("north", f"ART-{number:05}") for number in range(sku_count)]
    requests = [
        AppendRequest(
            lock=stream, expected={stream: 0}, events=[(stream, received)], meta=Meta(command_id=f"truck:{stream}")
        )
        for stream in streams
    ]
    for start in range(0, sku_count, 500):
        shop.store.append(requests[start : start + 500])


def cpu_seconds(shop: PostgresPipeline, order_id: str, lines: int) -> float:
    """Return the CPU time from parsing an order to closing it."""
    parts = [
        {"sku": f"ART-{number:05}", "name": f"Article {number}", "quantity": 1, "amount": 100}
        for number in range(lines)
    ]
    order = encode_order(document(order_id=order_id, lines=parts, shipping=0, total=100 * lines))
    began = process_time()
    intake = Intake(shop.store, shop.send_wakeups, shop.policy, key_store=shop.world.key_store)
    assert intake.accept([parse_order(order)]) == [Accepted(order_id=order_id)]
    drive(shop, lambda: shop.closed(order_id))
    return process_time() - began


def test_the_largest_order_is_planned_shipped_and_paid(shop: PostgresPipeline) -> None:
    receive_stock(shop, MAX_LINES)
    shop.worker()
    cpu_seconds(shop, "first", SMALL)
    small = cpu_seconds(shop, "small", SMALL)
    large = cpu_seconds(shop, "large", MAX_LINES)
    assert shop.world.captures() == {"first+1": 1, "small+1": 1, "large+1": 1}
    assert shop.view("large").payment.captured == {"large+1": Money(amount=100 * MAX_LINES, currency="EUR")}
    assert shop.stock("ART-09999").on_hand == 4
    assert large < 3 * small * MAX_LINES / SMALL
