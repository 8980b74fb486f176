"""An exception in a shop's projection stops only that projection."""

import asyncio

import pytest

from orderwright import Projection, Table, events, handles
from tests.kit.orders import order_document


class Cancelled(Projection):
    name = "cancelled"
    version = 1
    rows = Table("cancelled_rows", {"id": "text"}, key=["id"])

    @handles(events.OrderPlaced)
    def placed(self, _envelope, _batch):
        raise asyncio.CancelledError


@pytest.mark.parametrize("orderwright_settings", [{"projections": [f"{__name__}:Cancelled"]}])
def test_a_cancellation_in_a_handler_leaves_the_other_projections_running(orderwright_pipeline):
    orderwright_pipeline.client.submit(order_document())
    with pytest.raises(AssertionError, match="the projection cancelled failed: OrderPlaced .* CancelledError"):
        orderwright_pipeline.run_until_idle()
    assert len(orderwright_pipeline.client.list_orders().items) == 1
