"""`OrderProducer` batches orders by count and size, and opens its transport."""

from collections.abc import Sequence
from dataclasses import make_dataclass

import pytest
from pydantic import BaseModel

from orderwright.application.pipeline.intake.outcomes import Accepted, Outcome, Refused
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, order_intake
from orderwright.entrypoints.client.order_producer import OrderProducer, open_transport
from tests.kit.corpus import document, encoded


class RecordingTransport:
    """Accepts every order and records the batch sizes."""

    def __init__(self) -> None:
        self.batch_sizes: list[int] = []

    def submit(self, documents: Sequence[bytes], *, is_checkout: bool) -> Sequence[Outcome]:
        self.batch_sizes.append(len(documents))
        return [Accepted(order_id=f"{sum(self.batch_sizes[:-1]) + index}") for index in range(len(documents))]

    def close(self) -> None:
        """There are no connections to close."""


def test_large_orders_are_split_by_size_and_outcomes_keep_input_order() -> None:
    transport = RecordingTransport()
    large = [encoded(document(order_id=str(number))).ljust(1_500_000) for number in range(5)]
    outcomes = OrderProducer(transport).submit_many([*large[:2], b"{", *large[2:]])
    assert [type(outcome) for outcome in outcomes] == [Accepted, Accepted, Refused, Accepted, Accepted, Accepted]
    assert [outcome.order_id for outcome in outcomes] == ["0", "1", None, "2", "3", "4"]
    assert transport.batch_sizes == [2, 2, 1]


def test_small_orders_are_sent_in_batches_of_100() -> None:
    transport = RecordingTransport()
    assert len(OrderProducer(transport).submit_many([encoded(document())] * 250)) == 250
    assert transport.batch_sizes == [100, 100, 50]


def test_orders_are_read_only_one_batch_ahead():
    transport = RecordingTransport()

    def orders():
        for number in range(250):
            assert number - sum(transport.batch_sizes) < 100
            yield document()

    assert len(OrderProducer(transport).submit_many(orders())) == 250


@pytest.mark.parametrize("order", [document(), encoded(document()), "{}"])
def test_submit_many_refuses_a_single_order(order):
    with pytest.raises(CommandRefused, match="call `submit` for a single order"):
        OrderProducer(RecordingTransport()).submit_many(order)


class OrderModel(BaseModel):
    order_id: str = "A-1"


@pytest.mark.parametrize("order", [OrderModel(), make_dataclass("Order", ["order_id"])("A-1"), ["A-1"], [1001], None])
def test_an_order_of_another_type_raises_an_error_that_names_the_accepted_types(order):
    with pytest.raises(TypeError, match=f"a dict, or JSON as str or bytes, not {type(order).__name__};"):
        OrderProducer(RecordingTransport()).submit(order)


def test_runtime_is_closed_if_the_transport_fails_to_open(monkeypatch: pytest.MonkeyPatch) -> None:
    closed = list[Runtime]()

    def fail(runtime: Runtime, actor: str) -> None:
        raise Misconfigured("the database is not durable")

    def record_close(runtime: Runtime) -> None:
        closed.append(runtime)

    monkeypatch.setattr(order_intake, "intake", fail)
    monkeypatch.setattr(Runtime, "close", record_close)
    with pytest.raises(Misconfigured):
        open_transport("postgresql://127.0.0.1/shop")
    assert len(closed) == 1
