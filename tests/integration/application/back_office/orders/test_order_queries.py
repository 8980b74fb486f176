"""Order queries against PostgreSQL."""

import pytest

from orderwright.application.back_office.orders import order_list
from orderwright.application.pipeline.ports.encryption import REDACTED_PLACEHOLDER
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.process import order_stream
from orderwright.domain.redaction import unredacted
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.orders import an_order


@pytest.fixture
def queries(database):
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        for number in range(1, 6):
            order_id = encode_id(f"#{number}")
            stream = order_stream(order_id)
            events = [(stream, an_order(order_id=order_id))]
            request = AppendRequest(lock=order_id, expected={stream: 0}, events=events, meta=Meta(command_id=order_id))
            runtime.storage.store().append([request])
        runtime.maintenance.projections().replay(None, on_progress=lambda *_: None, stopping=lambda: False)
        yield runtime.queries


def test_personal_data_is_redacted_unless_requested(queries):
    name = queries.order_detail.get(encode_id("#1"), personal_data=True).person["ship_to"]["name"]
    order = queries.order_detail.get(encode_id("#1"))
    assert (order.summary.order_id, order.person) == ("#1", REDACTED_PLACEHOLDER)
    assert name not in unredacted([event.data for event in order.events])


def test_errors_name_the_decoded_order_id(queries):
    with pytest.raises(CommandRefused, match="there is no order #9"):
        queries.order_detail.get(encode_id("#9"))
    with pytest.raises(CommandRefused, match="order #1 has no parcel 2"):
        queries.pick_list.parcel(encode_id("#1"), 2)


def test_the_order_list_spans_pages_and_resumes_at_a_cursor(queries, monkeypatch):
    monkeypatch.setattr(order_list, "PAGE", 2)
    first = [order.summary for order in queries.orders.find(OrderFilter(), limit=3)]
    rest = queries.orders.find(OrderFilter(), before=first[-1].placed_position)
    assert [order.order_id for order in first] == ["#5", "#4", "#3"]
    assert [order.summary.order_id for order in rest] == ["#2", "#1"]
