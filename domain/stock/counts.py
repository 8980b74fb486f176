"""Compare a physical count with the stock records at the time of counting.

The difference is the counted quantity less the quantity that was on hand then. Booking only this difference keeps the
shipments and receipts since the count.

Goods move before or after their movement is recorded, so a count can see a movement that is also booked separately. A
count therefore needs confirmation if a known movement could explain any part of its difference.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime

from msgspec import Struct

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_count
from orderwright.domain.stock.events import (
    StockAdjusted,
    StockCounted,
    StockEvent,
    StockReceived,
    StockTransferred,
    movements,
)
from orderwright.domain.text import Text, plural

LARGE_LOSS = 20  # a loss of more units needs confirmation if it is also more than half of the stock
LARGE_GAIN = 100  # a gain of this many units needs confirmation if the stock also grows by the factor below
LARGE_GAIN_FACTOR = 10
LARGE_FIRST_STOCK = 10_000  # the count that needs confirmation if no stock was recorded
_Correction = StockTransferred | StockAdjusted


class Comparison(Struct, frozen=True, kw_only=True):
    """`recorded` was on hand at the time of the count. `since` holds the later movements by kind.

    `arrived` is the ID of a transfer whose units were added after the count, if there is one.
    """

    recorded: int
    difference: int
    since: Counter[str]
    arrived: str = ""

    def on_hand(self) -> int:
        """Return the quantity on hand once the difference is booked."""
        return self.recorded + self.difference + self.since.total()

    def doubt(
        self, *, on_pick_list: int = 0, expected: Sequence[str] = (), shipped: int = 0, receipts: Sequence[int] = ()
    ) -> str:
        """Return why a person must confirm the count, or an empty string.

        `on_pick_list` units may have been off the shelf, the `expected` deliveries may have arrived, and `shipped` units
        may have left after a count whose time is unknown. `receipts` are the quantities that may have arrived after such
        a count. It would lack a whole receipt, so a receipt does not explain a smaller loss.
        """
        counted = self.recorded + self.difference
        limit = LARGE_FIRST_STOCK
        if self.recorded:
            limit = max(self.recorded + LARGE_GAIN, self.recorded * LARGE_GAIN_FACTOR)
        is_large = counted >= limit or is_large_loss(-self.difference, self.recorded)
        reasons = ["is unusually large"] if is_large and self.difference else []
        causes = [
            f"the {format_count(abs(units), 'unit')} {kind} after the count (count again)"
            for kind, units in self.since.items()
            if kind != "shipped" and units * self.difference > 0  # both are gains, or both are losses
        ]
        if self.difference < 0 and on_pick_list:
            units = format_count(on_pick_list, "unit")
            causes.append(f"the {units} on the pick list (count those that were picked, and report those that left)")
        missed = sum(units for units in receipts if units <= shipped - self.difference)
        if self.difference < 0 and missed:
            causes.append(f"the {format_count(missed, 'unit')} received in the last day (give the time of the count)")
        if self.difference > 0 and expected:
            causes.append(f"the expected delivery {', '.join(expected[:3])} (receive it first)")
        if self.difference > 0 and shipped:
            causes.append(f"the {format_count(shipped, 'unit')} shipped in the last day (give the time of the count)")
        if causes:
            reasons.append(f"may be due to {' or '.join(causes)}")
        return f"the change from {self.recorded} to {counted} {', and '.join(reasons)}" if reasons else ""


def is_large_loss(lost: int, recorded: int) -> bool:
    return lost > LARGE_LOSS and 2 * lost > recorded


def happened_at(event: object, recorded_at: datetime) -> datetime:
    """Return the time of an event. A shipment may lack one of its own. The other events without one move no stock."""
    return getattr(event, "at", None) or recorded_at


def compare(counted: int, at: datetime, on_hand: int, recent: Iterable[tuple[StockEvent, datetime]]) -> Comparison:
    """Compare the units counted at `at`. `recent` has at least the events since then, each with its time of recording.

    Raises `CommandRefused` if there is a later count, or if more units have left since than were counted.
    """
    since = Counter[str]()
    arrived = ""
    for event, recorded_at in _without_transfer_corrections(recent):
        if isinstance(event, StockCounted) and event.counted_at > at:
            raise CommandRefused(Text("a later count, of ", event.counted_at, ", is already recorded"), field="at")
        if happened_at(event, recorded_at) <= at:
            continue
        since.update(movements(event))
        if isinstance(event, StockReceived | StockTransferred) and movements(event)["transferred"] > 0:
            arrived = event.delivery
        if isinstance(event, StockCounted):  # an earlier count was entered late, so its difference precedes `at`
            since["adjusted"] -= event.difference
    if counted + since.total() < 0:
        raise CommandRefused(
            Text(plural(counted), f" were counted, but {-since.total()} have left the stock since; count again"),
            field="quantity",
        )
    recorded = on_hand - since.total()
    return Comparison(recorded=recorded, difference=counted - recorded, since=since, arrived=arrived)


def _without_transfer_corrections(recent: Iterable[tuple[StockEvent, datetime]]) -> list[tuple[StockEvent, datetime]]:
    """Omit the pairs of events with which an origin books lost, found or redirected units. No shelf changes then."""
    kept: list[tuple[StockEvent, datetime]] = []
    for event, recorded_at in recent:
        if kept and _is_correction(kept[-1][0], event):
            kept.pop()
        else:
            kept.append((event, recorded_at))
    return kept


def _is_correction(first: StockEvent, second: StockEvent) -> bool:
    """Return whether two simultaneous events of a transfer add and remove the same number of units."""
    if not (isinstance(first, _Correction) and isinstance(second, _Correction)):
        return False
    has_transfer = StockTransferred in {type(first), type(second)}
    added = sum(movements(first).values())
    removed = -sum(movements(second).values())
    return has_transfer and first.at == second.at and added == removed > 0
