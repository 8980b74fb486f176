"""Record one outcome for many parcels that are overdue in transit.

Each parcel gets its own `RecordDelivery`, so an outcome that the carrier has reported meanwhile is never replaced. The
real day of a delivery is unknown. It is recorded as today, because an earlier day could end a return window too soon.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from orderwright.application.back_office.shipping.commands import DeliveryOutcome, RecordDelivery
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections.attention_rows import AttentionRows, PageRequest, Position
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.parcel_cash import shares
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.values import Money

PAGE_SIZE = 5000
ORDERS_PER_READ = 50

_UNDELIVERED = "Nothing is refunded, reshipped or restocked; the needs-attention list asks about that next."
_CONSEQUENCES = {
    DeliveryOutcome.DELIVERED: "Tracking stops, and the return windows start today. Customers get no email.",
    DeliveryOutcome.LOST: _UNDELIVERED,
    DeliveryOutcome.RETURNED: _UNDELIVERED,
}


class OverdueParcel(NamedTuple):
    """A parcel on the needs-attention list. `order_id` is the shop's ID."""

    shipped_at: datetime
    order_id: str
    number: int
    tracking: str

    @property
    def location(self) -> str:
        return f"{self.order_id}/{self.number}"


def overdue_parcels(rows: AttentionRows) -> list[OverdueParcel]:
    """Return all parcels that are overdue in transit, oldest first."""
    return sorted(_newest_first(rows))


def still_in_transit(
    store: EventReader, parcels: Sequence[OverdueParcel]
) -> Iterator[tuple[OverdueParcel, Money | None]]:
    """Yield each parcel with its cash on delivery. Omit those with an outcome that the read model does not have yet."""
    for batch in batches(parcels, ORDERS_PER_READ):
        order_ids = sorted({encode_id(parcel.order_id) for parcel in batch})
        views = readable_views(store, order_ids)
        for parcel in batch:
            view = views.get(encode_id(parcel.order_id))
            if view and view.fulfillments[parcel.number].under_way():
                yield parcel, cash_of(view, parcel.number)


def cash_of(view: OrderView, number: int) -> Money | None:
    """Return the parcel's cash on delivery, or None if the order has none."""
    return view.money(shares(view).get(number, 0)) if view.placed.cash_on_delivery else None


def consequences(outcome: DeliveryOutcome, *, includes_cash: bool) -> str:
    """Return the warning that an operator sees before confirming."""
    cash = "collected" if outcome is DeliveryOutcome.DELIVERED else "not collected"
    return _CONSEQUENCES[outcome] + (f" Cash on delivery counts as {cash}." if includes_cash else "")


def outcome_command(
    view: OrderView, number: int, *, outcome: DeliveryOutcome, includes_cash: bool, remedy: str
) -> RecordDelivery:
    """Return the command for one parcel. Refuse cash on delivery unless it is included; `remedy` says how to do so."""
    if not includes_cash and view.placed.cash_on_delivery:
        raise CommandRefused(
            "the outcome decides whether its cash on delivery counts as collected; check the carrier's payouts, "
            f"then {remedy}"
        )
    return RecordDelivery(decode_id(view.order_id), parcel=number, outcome=outcome)


def _newest_first(rows: AttentionRows) -> Iterator[OverdueParcel]:
    after = None
    while page := rows.late_parcels().page(PageRequest(Kind.OVERDUE_PARCEL, PAGE_SIZE, after, with_damaged=True)):
        for row in page:
            if row.shipped_at:
                yield OverdueParcel(row.shipped_at, decode_id(row.order_id), row.parcel, row.tracking)
        after = Position(page[-1].since, page[-1].order_id, page[-1].key)
