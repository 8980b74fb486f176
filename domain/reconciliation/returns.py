"""Check that customer returns are consistent with the stock records, the refunds and the replacement orders."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.returns.restocking import DELIVERY_PREFIX, delivery_id
from orderwright.domain.reconciliation.ledgers import Difference
from orderwright.domain.returns import ReplacementLinked, ReturnCredited, ReturnReceived, ReturnSettled
from orderwright.domain.stock import StockReceived
from orderwright.domain.streams import order_id_of, stock_stream


@dataclass(slots=True)
class ReturnReconciler:
    """Replays all events in global order, and pairs each effect of a return with its record in another stream.

    The return's event adds to `unmatched`, and the other event subtracts. One transaction writes both, so it stays
    small. Its keys are the kind, the return's delivery ID, and the stock stream, replacement order or currency.
    """

    unmatched: Counter[tuple[str, str, str]] = field(default_factory=Counter)

    def read(self, stream: str, event: object) -> None:
        order_id = order_id_of(stream) or ""
        match event:
            case ReturnReceived(number=number):
                for units in event.restocked:
                    stock = stock_stream(event.warehouse, units.sku)
                    self._add("restock", delivery_id(order_id, number), stock, units.quantity)
            case StockReceived() if event.delivery.startswith(DELIVERY_PREFIX):
                # An operator may have given an ordinary delivery a similar ID, so only expected units count.
                if self.unmatched["restock", event.delivery, stream]:
                    self._add("restock", event.delivery, stream, -event.quantity)
            case ReturnSettled(number=number) if event.replacement_id:
                self._add("replacement", delivery_id(order_id, number), event.replacement_id, 1)
            case ReplacementLinked(number=number):
                self._add("replacement", delivery_id(event.order_id, number), order_id, -1)
            case ReturnSettled(number=number, refunded=refunded) if refunded:
                self._add("return refund", delivery_id(order_id, number), refunded.currency, refunded.amount)
            case ReturnCredited(number=number, amount=amount):
                self._add("return refund", delivery_id(event.order_id, number), amount.currency, -amount.amount)
            case _:
                pass

    def differences(self) -> Iterator[Difference]:
        for (kind, name, other), count in sorted(self.unmatched.items()):
            unit, compared_with = _UNIT_AND_COUNTERPART[kind]
            direction = "more" if count > 0 else "fewer"
            yield Difference(
                kind=kind,
                order_id=name.removeprefix(DELIVERY_PREFIX).rpartition("/")[0],
                subject=f"{name} {decode_id(other)}",
                here=f"the return records {abs(count)} {direction} {unit}",
                there=compared_with,
            )

    def _add(self, kind: str, name: str, other: str, count: int) -> None:
        self.unmatched[kind, name, other] += count
        if not self.unmatched[kind, name, other]:
            del self.unmatched[kind, name, other]


_UNIT_AND_COUNTERPART = {
    "restock": ("unit(s)", "the stock ledger"),
    "replacement": ("replacement(s)", "the stored orders"),
    "return refund": ("minor unit(s)", "the credits of the paid order"),
}
