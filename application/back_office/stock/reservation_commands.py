"""Commands that reserve stock for a cart, and that end a reservation without an order."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

from orderwright.application.pipeline.commands.stock_command import ReservationCommand, check_warehouse
from orderwright.application.pipeline.commands.validation import positive
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id, validate_id
from orderwright.domain.process.stock import reservations
from orderwright.domain.reservation import CartLine

MAX_SKUS = 100

CartLines = Iterable[tuple[str, int]] | Mapping[str, int]


@dataclass(frozen=True)
class ReserveStock(ReservationCommand):
    """Reserve all units of a cart until a time, or none of them. Raises the code `insufficient_stock`.

    Repeating the command replaces the lines and the time. If it is refused, the earlier reservation stays as it is.
    An order whose field `reservation` has the reference takes the units over.

    Args:
        reference: Your ID of the checkout. It is stored unencrypted, so it must not be personal data or a session secret.
            After an order or a sale, reserving it again raises the code `reservation_closed`.
        lines: Up to 100 `(sku, quantity)` rows of physical goods. Rows of the same SKU are summed.
        until: The end, with a time zone, and at most 31 days ahead.
        warehouse: The only warehouse that may supply the units, as for a store pickup. By default, any may.
    """

    operation = "reserve"

    lines: CartLines
    until: datetime
    warehouse: str = ""

    def __post_init__(self) -> None:
        super().__post_init__()
        totals = Counter[str]()
        for sku, quantity in self.lines.items() if isinstance(self.lines, Mapping) else self.lines:
            totals[validate_id(sku, "sku")] += positive(quantity, "quantity")
        if not 0 < len(totals) <= MAX_SKUS:
            raise CommandRefused(f"must have 1 to {MAX_SKUS} SKUs; release an empty cart instead", field="lines")
        if self.until.utcoffset() is None:
            raise CommandRefused("must have a time zone", field="until")
        if self.warehouse:
            check_warehouse(self.warehouse)
        object.__setattr__(self, "lines", tuple(totals.items()))

    def change(self, actor: str) -> reservations.Reserve:
        return reservations.Reserve(
            reservation=encode_id(self.reference),
            lines=tuple(CartLine(encode_id(sku), quantity) for sku, quantity in sorted(dict(self.lines).items())),
            until=self.until,
            warehouse=self.warehouse,
            by=actor,
        )


@dataclass(frozen=True)
class ReleaseReservation(ReservationCommand):
    """End a reservation, so that waiting orders and other carts can get its units. An order keeps what it took over.

    Args:
        reference: The reference of the reservation. If it is not open, the status is `no_change`.
    """

    operation = "release-reservation"

    def change(self, actor: str) -> reservations.Release:
        return reservations.Release(reservation=encode_id(self.reference), by=actor)


@dataclass(frozen=True)
class ConsumeReservation(ReservationCommand):
    """Deduct a reservation's units from the stock without an order, because another system has sold and shipped them.

    The effect names the warehouses. A repeat has the status `duplicate`. Raises the code `not_found` if the reservation
    has ended, and `insufficient_stock` if a loss of stock took some of its units.

    Args:
        reference: The reference of the reservation. It cannot be reserved again.
    """

    operation = "consume-reservation"

    def change(self, actor: str) -> reservations.Consume:
        return reservations.Consume(reservation=encode_id(self.reference), by=actor)
