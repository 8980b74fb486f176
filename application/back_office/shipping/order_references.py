"""Find the order that a reference in a file means, which is an order's ID or its number in a connected shop.

A numbering plugin can give one order the number that is another order's ID. Such a reference is refused, unless all but
one of its orders have been finished for so long that no file of today's parcels can mean them.
"""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime, timedelta

from orderwright.application.pipeline.order_views import order_exists, view_of
from orderwright.application.pipeline.ports.store import EventStore
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id

FINISHED_FOR = timedelta(days=30)


class OrderReferences:
    """Resolves the given references. The constructor runs one query."""

    def __init__(self, store: EventStore, references: Iterable[str], now: datetime) -> None:
        self._store = store
        self._now = now
        self._by_number: dict[str, list[str]] = {}
        numbers = list({reference.removeprefix("#") for reference in references if reference.isprintable()})
        for number, order_id in store.orders_with_shop_numbers(numbers) if numbers else ():
            self._by_number.setdefault(number, []).append(order_id)

    def order_id(self, reference: str) -> str:
        """Return the ID of the order, or the reference if it is no shop's number. Raises `CommandRefused`."""
        numbered = self._by_number.get(reference.removeprefix("#"))
        if not numbered:
            return reference
        own_id = encode_id(reference)
        orders = sorted({*numbered, own_id} if order_exists(self._store, own_id) else numbered)
        if len(orders) > 1:
            orders = [order_id for order_id in orders if not self._is_long_finished(order_id)] or orders
        if len(orders) > 1:
            names = " or ".join(decode_id(order_id) for order_id in orders[:5])
            raise CommandRefused(
                f"{reference} can mean the order with the ID {names}, because a shop uses it as an order number; write "
                "the order's ID followed by /P and the parcel's number, as in ID/P1"
            )
        return decode_id(orders[0])

    def candidates(self, reference: str) -> set[str]:
        """Return the IDs of all existing orders that any text can mean."""
        orders = set(self._by_number.get(reference.removeprefix("#"), ()))
        with suppress(CommandRefused):
            own_id = encode_id(validate_id(reference))
            if order_exists(self._store, own_id):
                orders.add(own_id)
        return set(map(decode_id, orders))

    def _is_long_finished(self, order_id: str) -> bool:
        events = self._store.read_orders([order_id])
        is_recent = any(self._now - recorded.recorded_at < FINISHED_FOR for recorded in events)
        return not (is_recent or view_of(order_id, events).has_unshipped_goods())
