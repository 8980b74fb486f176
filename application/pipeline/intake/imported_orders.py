"""Detect that an order from a shop was already imported under a different order ID.

This happens, for example, when a user repeats an import with a different ID prefix.

A matching shop name and order number do not prove that two orders are the same, because two shops can share a name,
such as "Shopify". One more condition must hold: either the order times match, or the goods and the shipping address
both match.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta, tzinfo

from orderwright.application.pipeline.ports.store import EventStore
from orderwright.application.pipeline.submission.to_event import canonical_number
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import OrderPlaced


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopReference:
    """The values that identify an order in its shop."""

    shop: str
    number: str
    shop_order_id: str
    ordered_at: datetime | None


class ImportedOrders:
    """The stored orders of all shops that have one of the given order numbers. The constructor runs one query."""

    def __init__(self, store: EventStore, numbers: Iterable[str], zone: tzinfo) -> None:
        self._zone = zone
        self._by_number: dict[str, list[OrderPlaced]] = {}
        distinct = list(set(map(canonical_number, numbers)))
        for recorded in store.read_imported_orders(distinct) if distinct else ():
            self._by_number.setdefault(recorded.event.shop_order_number, []).append(recorded.event)

    def stored_id(
        self, order_id: str, order: ShopReference, has_same_shipment: Callable[[OrderPlaced], bool] = lambda _: False
    ) -> str:
        """Return the ID under which the order is already stored, or else `order_id`."""
        same_number = self._by_number.get(canonical_number(order.number), ())
        candidates = {decode_id(placed.order_id): placed for placed in same_number if placed.shop == order.shop}
        if candidates.keys() <= {order_id}:
            return order_id
        for stored_id in sorted(candidates, key=order_id.__ne__):  # the submitted ID first
            placed = candidates[stored_id]
            if times_conflict(order.ordered_at, placed.ordered_at) or is_from_other_shop(order.shop_order_id, placed):
                continue
            has_same_time = order.ordered_at == placed.ordered_at and has_time_of_day(placed.ordered_at, self._zone)
            if has_same_time or has_same_shipment(placed):
                return stored_id
        return order_id


def is_from_other_shop(shop_order_id: str, placed: OrderPlaced) -> bool:
    """Return whether two orders with one number both have an internal ID in their shop, and these IDs differ."""
    ids = {canonical_number(shop_order_id), canonical_number(placed.shop_order_id)}
    return len(ids - {"", placed.shop_order_number or canonical_number(decode_id(placed.order_id))}) > 1


def placement_command_id(placed: OrderPlaced, zone: tzinfo) -> str:
    """Return the command ID for storing a new order.

    For an imported order, it does not depend on the ID prefix. The store therefore accepts only one of two concurrent
    imports, and the other import finds the stored order when it retries.
    """
    if placed.shop_order_number and has_time_of_day(placed.ordered_at, zone):
        return f"place:{placed.shop}:{placed.shop_order_number}:{placed.shop_order_id}:{placed.ordered_at}"
    return f"place:{placed.order_id}"


def times_conflict(first: datetime | None, second: datetime | None) -> bool:
    """Return whether the times differ by more than another time zone, lost seconds or a lost time of day explain."""
    if first is None or second is None:
        return False
    # Time zones differ by quarter hours, so a full quarter hour may be a date without a time.
    if all(at.second or at.minute % 15 for at in (first, second)) and (first.minute - second.minute) % 15:
        return True
    return abs(first - second) >= timedelta(days=1)


def has_time_of_day(at: datetime | None, zone: tzinfo) -> bool:
    """Return False for midnight, which is how a date without a time is stored."""
    return at is not None and time.min not in {at.astimezone(zone).time(), at.astimezone(UTC).time()}
