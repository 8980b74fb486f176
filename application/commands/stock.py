"""Commands that record incoming stock or correct stock levels."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import islice

from orderwright.application.commands.command import StockBatchCommand, StockCommand, check_warehouse
from orderwright.application.commands.validation import positive
from orderwright.application.submission import parse_note
from orderwright.domain import id_encoding
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused

MAX_DELIVERY_ITEMS = 10_000


@dataclass(frozen=True)
class ReceiveDelivery(StockBatchCommand):
    """Add all goods of a supplier's delivery to the stock in one transaction.

    Workers then allocate the new stock to backordered orders.

    The command is safe to repeat: it skips the SKUs that were already recorded under this delivery ID. If one of them
    was recorded with a different quantity, the command is rejected and changes nothing.

    Args:
        delivery: The delivery's ID, which is the idempotency key.
        items: Up to 10,000 `(warehouse, sku, quantity)` rows. Rows of the same warehouse and SKU are summed.
    """

    delivery: str
    items: Iterable[tuple[str, str, int]]

    def __post_init__(self) -> None:
        id_encoding.validate_id(self.delivery, "delivery")
        rows = list(islice(self.items, MAX_DELIVERY_ITEMS + 1))
        if not rows:
            raise CommandRefused("the stock delivery has no units; list at least one SKU with a quantity")
        if len(rows) > MAX_DELIVERY_ITEMS:
            raise CommandRefused(
                f"the delivery has more than {MAX_DELIVERY_ITEMS:,} rows; split it into smaller deliveries"
            )
        totals = Counter[tuple[str, str]]()
        for number, row in enumerate(rows, 1):
            match row:
                case (str(warehouse), str(sku), quantity):
                    check_warehouse(warehouse, f"item {number}: warehouse")
                    sku = id_encoding.validate_id(sku, f"item {number}: sku")
                    totals[warehouse, sku] += positive(quantity, f"item {number}: quantity")
                case _:
                    raise CommandRefused(
                        "must be a tuple of warehouse ID, SKU and quantity, such as ('MAIN', 'CUP', 5)",
                        field=f"item {number}",
                    )
        object.__setattr__(self, "items", tuple((*key, quantity) for key, quantity in totals.items()))

    def parts(self) -> Sequence[StockCommand]:
        return [ReceiveStock(*item, delivery=self.delivery) for item in self.items]


@dataclass(frozen=True, kw_only=True)
class ReceiveStock(StockCommand):
    """Add units of one SKU from a supplier's delivery to the stock.

    Workers then allocate the units to backordered orders. They do so immediately, unless the `consolidation_window_s`
    setting specifies a delay.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The number of units received.
        delivery: The delivery's ID. It is the idempotency key for this warehouse and SKU.
    """

    operation = "receive"
    records = stocks.StockReceived

    delivery: str

    def __post_init__(self) -> None:
        super().__post_init__()
        id_encoding.validate_id(self.delivery, "delivery")

    def idempotency_key(self, _key: str) -> str:
        return self.delivery

    def to_domain(self, _actor: str, now: datetime) -> stocks.StockCommand:
        return stocks.Receive(quantity=self.quantity, delivery=self.delivery, at=now)


@dataclass(frozen=True, kw_only=True)
class AdjustStock(StockCommand):
    """Correct the stock on hand: add units that were found, or write off lost units with a negative quantity.

    If too few units remain for all orders, the orders that have progressed least lose their allocated stock first.
    Units in packed parcels count as on hand until the parcels are reported as shipped.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The change in units.
        reason: A required explanation, stored with the change.
    """

    operation = "adjust"
    records = stocks.StockAdjusted

    reason: str

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.reason.strip():
            raise CommandRefused("a reason is required for a stock adjustment", field="reason")
        object.__setattr__(self, "reason", parse_note(self.reason.strip(), "reason"))

    def to_domain(self, actor: str, now: datetime) -> stocks.StockCommand:
        return stocks.Adjust(quantity=self.quantity, reason=self.reason, by=actor, at=now)
