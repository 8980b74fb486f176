"""Check that the stock's reserved units are those of the open reservations, and of the orders that took one over."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import FulfillmentPlanned, OrderClosed, ReservationLinked
from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.domain.reservation import ReservationEvent, ReservationPlaced
from orderwright.domain.stock import Stock
from orderwright.domain.streams import name_of, stock_stream


@dataclass(slots=True)
class ReservationReconciler:
    """`carts` has the open reservations by reference. `linked` has, by order ID, those of orders without an allocation."""

    carts: dict[str, ReservationPlaced] = field(default_factory=dict)
    linked: dict[str, ReservationLinked] = field(default_factory=dict)

    def read(self, stream: str, event: object) -> None:
        """Process the next event of a stream."""
        match event:
            case ReservationPlaced():
                self.carts[event.reservation] = event
            case ReservationLinked() if event.units:
                self.linked[name_of(stream)] = event
            case FulfillmentPlanned() if event.assignments or event.backorders:
                self.linked.pop(name_of(stream), None)
            case OrderClosed():
                self.linked.pop(name_of(stream), None)
            case _ if isinstance(event, ReservationEvent):
                self.carts.pop(event.reservation, None)
            case _:
                pass

    def differences(self, states: Mapping[str, Stock], orders: Mapping[str, str]) -> Iterator[Difference]:
        """Yield the mismatches. `orders` may name, by reference, the orders that took reservations over."""
        owners: list[ReservationPlaced | ReservationLinked] = [*self.carts.values(), *self.linked.values()]
        granted = {
            (stock_stream(units.warehouse, units.sku), owner.reservation): units.quantity
            for owner in owners
            for units in owner.units
        }
        recorded = {
            (stream, reference): own.quantity
            for stream, stock in states.items()
            for reference, own in stock.reservations.items()
        }
        for stream, reference in sorted({*granted, *recorded}):
            expected = granted.get((stream, reference), 0)
            actual = recorded.get((stream, reference), 0)
            is_trimmed = actual < expected and reference not in self.carts  # an order frees what it does not need
            if actual != expected and not is_trimmed:
                yield Difference(
                    kind="reservation",
                    order_id=decode_id(orders.get(reference, "")),
                    subject=decode_id(f"{stream} {reference}"),
                    here=f"the reservation has {expected}",
                    there=f"the stock ledger reserves {actual}",
                )
