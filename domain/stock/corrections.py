"""Decide whether a count has already seen a movement of goods that Orderwright learns of late.

The movement happened at some time in a period. The SKU's last count decides what happens:

- If the count was before the period, the movement is booked.
- If it was after the period, the stock already includes the movement, and stays as it is.
- If it was within the period, the movement is booked, and staff are asked to count again.

For example, 2 of 100 cups leave at 10:00, a count finds 98 at 11:00, and the shipment is reported at 12:00. If the report
has the time, the stock stays at 98. Otherwise it falls to 96, and the needs-attention list asks for a count.
"""

from collections.abc import Iterable
from datetime import datetime
from functools import reduce

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.stock.events import StockAdjusted, StockCounted, StockEvent, StockTrackingChanged

SHIPPED_BEFORE_COUNT = "shipped before the count"  # these reasons are stored and recognized, so they must never change
RETURNED_BEFORE_COUNT = "returned before the count"


class Period(Struct, frozen=True, kw_only=True):
    """When goods can have moved. Without `latest`, the period lasts until the movement is recorded."""

    earliest: datetime
    latest: datetime | None = None
    is_routine: bool = False
    """Whether counts often fall into such a period, as into that of an open pick or of a transfer. A count then casts
    doubt only if the stock was corrected in the direction of the movement."""
    may_be_adjusted: bool = False
    """Whether staff may have known of the movement first, and booked it with a stock adjustment."""


class Corrections(Struct, frozen=True, kw_only=True):
    """When the stock was last corrected, in each of the ways that can include a movement which is not booked yet."""

    counted_at: datetime | None = None
    opened_at: datetime | None = None
    """When a shop connector last started or stopped the tracking. A start takes the shop's quantity."""
    raised_at: datetime | None = None
    lowered_at: datetime | None = None
    """When a count or an adjustment last lowered the stock. A shop's sales and restocks are no corrections."""
    written_off_at: datetime | None = None
    """Like `lowered_at`, but None once a count has included the packed parcels, whose units a write-off can miss."""

    @classmethod
    def of(cls, events: Iterable[StockEvent]) -> "Corrections":
        return reduce(cls.after, events, cls())

    def after(self, event: StockEvent) -> "Corrections":
        match event:
            case StockCounted(counted_at=counted_at):  # its adjustment had the time of its entry
                is_own_or_earlier = not self.written_off_at or not counted_at < self.written_off_at < event.at
                return replace(
                    self,
                    counted_at=counted_at,
                    raised_at=counted_at if event.difference > 0 else self.raised_at,
                    lowered_at=counted_at if event.difference < 0 else self.lowered_at,
                    written_off_at=None if event.packed_included and is_own_or_earlier else self.written_off_at,
                )
            case StockTrackingChanged():
                return replace(self, opened_at=event.at)
            case StockAdjusted() if _is_correction(event) and event.quantity > 0:
                return replace(self, raised_at=event.at)
            case StockAdjusted() if _is_correction(event):
                return replace(self, lowered_at=event.at, written_off_at=event.at)
            case _:
                return self

    def include(self, period: Period) -> bool:
        """Return whether the last count was after the period, so that it has seen the movement."""
        return period.latest is not None and _is_since(self.counted_at, period.latest)

    def may_include(self, quantity: int, period: Period) -> bool:
        """Return whether the stock may already include a movement of `quantity` units, negative for goods that left."""
        is_counted = self.counted_at is not None and self.counted_at > period.earliest
        is_corrected = _is_since(self.raised_at if quantity > 0 else self.lowered_at, period.earliest)
        if period.is_routine:
            return is_counted and is_corrected
        return is_counted or (period.may_be_adjusted and is_corrected)

    def may_miss_packed_units(self, since: datetime) -> bool:
        """Return whether a write-off may have covered units that have been in a box since then."""
        return _is_since(self.written_off_at, since)

    def is_opened_since(self, time: datetime) -> bool:
        return _is_since(self.opened_at, time)


def _is_correction(event: StockAdjusted) -> bool:
    return not event.by.startswith("shop:") and event.reason not in {SHIPPED_BEFORE_COUNT, RETURNED_BEFORE_COUNT}


def _is_since(time: datetime | None, start: datetime) -> bool:
    return time is not None and time >= start
