"""The work for one order does not depend on the number of orders that wait for its SKU."""

from contextlib import closing
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncAfterWebhook, SyncPayment
from orderwright.application.pipeline.engine import stock_cache
from orderwright.domain.stock import Ledger, StockBackordered
from tests.kit.shop.shop import Shop


@pytest.mark.parametrize(
    ("command", "loads"),
    [
        (SyncAfterWebhook("o1", kind="charge.refunded"), 0),
        (SyncPayment("o1"), 0),
        (c.CancelOrder("o1"), 0),
        (c.HoldOrder("o1"), 2),  # a hold gives up the reservations of both SKUs
    ],
)
def test_a_command_loads_the_stock_of_a_backorder_only_to_use_it(command, loads):
    with closing(Shop()) as shop:
        shop.restart(sync_payments=True)
        shop.submit()
        assert shop.backorders("o1")
        with patch.object(stock_cache, "Ledger", wraps=Ledger) as load:
            result = shop.handler.execute(command, actor="staff")
        assert result.events
        assert load.call_count == loads


def lookups_to_join_before_two_orders(length):
    """Count how often the ledger looks up an order ID while an order joins a queue of this length."""
    lookups = []

    class OrderId(str):
        __slots__ = ()

        def __hash__(self):
            lookups.append(self)
            return super().__hash__()

    ledger = Ledger()
    start = datetime(2026, 1, 1, tzinfo=UTC)
    places = [*range(length), length - 2.5]
    for place in places:
        lookups.clear()
        ledger.apply(StockBackordered(order_id=OrderId(place), quantity=1, since=start + timedelta(seconds=place)))
    assert list(ledger.stock().backorders) == [str(place) for place in sorted(places)]
    return len(lookups)


def test_an_order_that_joins_a_queue_late_moves_only_the_orders_behind_it():
    assert lookups_to_join_before_two_orders(100) == lookups_to_join_before_two_orders(10)
