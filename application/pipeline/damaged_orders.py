"""The failure of one order, which must neither stop a read of other orders nor go unnoticed.

An order is damaged if one of its events cannot be decoded or folded, or if its customer's key cannot be unwrapped.
"""

from collections.abc import Sequence

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.errors import Poison
from orderwright.domain.id_encoding import decode_id


class DamagedOrder(Poison):
    """An order cannot be read. `order_id` is encoded, and `position` is that of an undecodable event, or None."""

    def __init__(self, order_id: str, cause: str, *, position: int | None = None) -> None:
        self.order_id = order_id
        self.cause = cause
        self.position = position
        event = "" if position is None else f" (event at position {position})"
        super().__init__(f"order {decode_id(order_id)} cannot be read{event}: {cause}")


class IncompleteRead(DamagedOrder):
    """A read of the store met undecodable events of orders. It names the first.

    `failures` has one entry for each such event, and `events` has all other events of the read.
    """

    def __init__(self, failures: Sequence[DamagedOrder], events: Sequence[RecordedEvent]) -> None:
        super().__init__(failures[0].order_id, failures[0].cause, position=failures[0].position)
        self.failures = failures
        self.events = events
