"""`OrderProducer` batches orders by count and size, and opens its transport."""

from collections.abc import Sequence
from dataclasses import make_dataclass
from itertools import repeat

import pytest
from pydantic import BaseModel

from orderwright.application.intake.outcomes import Accepted, Outcome, Refused
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, order_intake
from orderwright.entrypoints.client.order_producer import OrderProducer, open_transport
from tests.kit.corpus import document, encoded


class RecordingTransport:
    """Accepts every order and records the batch sizes."""

    def __init__(self) -> None:
        self.batch_sizes: list[int] = []

    def submit(self, documents: Sequence[bytes]) -> Sequence[Outcome]:
        self.batch_sizes.append(len(documents))
        return [Accepted(order_id=f"{sum(self.batch_sizes[:-1]) + index}") for index in range(len(documents))]

    def close(self) -> None:
        """There are no connections to close."""


def test_large_orders_are_split_by_size_and_outcomes_keep_input_order() -> None:
    transport = RecordingTransport()
    large = [encoded(document(order_id=str(number))).ljust(1_500_000) for number in range(5)]
    outcomes = list(OrderProducer(transport).submit_many([*large[:2], b"{", *large[2:]]))
    assert [type(outcome) for outcome in outcomes] == [Accepted, Accepted, Refused, Accepted, Accepted, Accepted]
    assert [outcome.order_id for outcome in outcomes] == ["0", "1", None, "2", "3", "4"]
    assert transport.batch_sizes == [2, 2, 1]


def test_small_orders_are_sent_in_batches_of_100() -> None:
    transport = RecordingTransport()
    assert len(list(OrderProducer(transport).submit_many([encoded(document())] * 250))) == 250
    assert transport.batch_sizes == [100, 100, 50]


def test_close_raises_once_for_a_result_that_nobody_began_to_read():
    transport = RecordingTransport()
    producer = OrderProducer(transport)
    with pytest.warns(RuntimeWarning, match="submit_many") as caught:
        producer.submit_many([document()])
    assert [warning.filename for warning in caught] == [__file__]
    with pytest.raises(Misconfigured, match="submit_many"):
        producer.close()
    producer.close()
    assert transport.batch_sizes == []


def test_an_unread_result_only_warns_while_another_exception_propagates():
    def fail():
        with OrderProducer(RecordingTransport()) as producer:
            results.append(producer.submit_many([document()]))
            raise KeyError

    results = []
    with pytest.raises(KeyError):
        fail()
    with pytest.warns(RuntimeWarning, match="submit_many"):
        results.clear()


def test_a_with_block_in_an_exception_handler_reports_an_unread_result():
    try:
        int("ten")
    except ValueError:
        with pytest.raises(Misconfigured, match="submit_many"), OrderProducer(RecordingTransport()) as producer:
            _outcomes = producer.submit_many([document()])


def test_a_program_may_stop_reading_endless_input_or_skip_empty_input():
    transport = RecordingTransport()
    with OrderProducer(transport) as producer:
        outcomes = producer.submit_many(repeat(document()))
        next(outcomes)
        outcomes.close()
        assert list(zip([], producer.submit_many([]), strict=False)) == []
    assert transport.batch_sizes == [100]


class ProgressBar:
    """Like `tqdm` around a generator, it has no usable length."""

    def __iter__(self):
        return iter([document()])

    def __len__(self):
        raise TypeError


def test_orders_need_no_usable_length():
    assert len(list(OrderProducer(RecordingTransport()).submit_many(ProgressBar()))) == 1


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
