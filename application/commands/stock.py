"""Commands that receive or correct stock."""

from dataclasses import dataclass
from datetime import datetime

from orderwright.application.commands.command import StockCommand
from orderwright.application.submission import parse_note
from orderwright.domain import keys
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused


@dataclass(frozen=True, kw_only=True)
class ReceiveStock(StockCommand):
    """Add delivered units and replan the orders that wait for them. `delivery` is the idempotency key.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The number of units received.
        delivery: The delivery's ID. It is counted once per warehouse and SKU.
    """

    operation = "receive"
    records = stocks.StockReceived

    delivery: str

    def __post_init__(self) -> None:
        super().__post_init__()
        keys.validate_id(self.delivery, "delivery")

    def idempotency_key(self, _key: str) -> str:
        return self.delivery

    def to_domain(self, _actor: str, now: datetime) -> stocks.StockCommand:
        return stocks.Receive(quantity=self.quantity, delivery=self.delivery, at=now)


@dataclass(frozen=True, kw_only=True)
class AdjustStock(StockCommand):
    """Add found units, or write off lost ones (negative quantity). The newest orders lose their allocation first.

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
            raise CommandRefused("is required for a stock adjustment", field="reason")
        object.__setattr__(self, "reason", parse_note(self.reason.strip(), "reason"))

    def to_domain(self, actor: str, now: datetime) -> stocks.StockCommand:
        return stocks.Adjust(quantity=self.quantity, reason=self.reason, by=actor, at=now)
