"""What the producer makes of many orders before they go through a door."""

from collections.abc import Sequence

from orderwright.application.intake.accept import Accepted, Outcome, Refused
from orderwright.entrypoints.client.order_producer import OrderProducer
from tests.corpus import document, encoded


class OpenDoor:
    """Takes everything, and remembers how much came at once."""

    def __init__(self) -> None:
        self.parts: list[int] = []

    def submit(self, documents: Sequence[bytes]) -> Sequence[Outcome]:
        self.parts.append(len(documents))
        return [Accepted(order_id=f"{sum(self.parts[:-1]) + place}") for place in range(len(documents))]

    def close(self) -> None:
        """Nothing is open."""


def test_long_orders_go_a_few_at_a_time_and_every_outcome_stays_with_its_order() -> None:
    door = OpenDoor()
    long = [encoded(document(order_id=str(number))).ljust(1_500_000) for number in range(5)]
    outcomes = list(OrderProducer(door).submit_many([*long[:2], b"{", *long[2:]]))
    assert [type(outcome) for outcome in outcomes] == [Accepted, Accepted, Refused, Accepted, Accepted, Accepted]
    assert [outcome.order_id for outcome in outcomes] == ["0", "1", None, "2", "3", "4"]
    assert door.parts == [2, 2, 1]


def test_short_orders_go_a_hundred_at_a_time() -> None:
    door = OpenDoor()
    assert len(list(OrderProducer(door).submit_many([encoded(document())] * 250))) == 250
    assert door.parts == [100, 100, 50]
