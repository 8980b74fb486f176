"""Parcels that are overdue in transit, or late at the warehouse, at the pickup counter or at the handover.

No event marks a parcel as overdue, so the query `late_parcels` decides that from the current time. The items cannot be
dismissed, because their orders would stay open without being on any list.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime

from orderwright.application.back_office.attention.source import AttentionItem, Source, damaged_order_advice
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.projections.attention_rows import LateParcelRow, PageRequest
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.attention_item import Action, ActionName, Advice, Condition, Item, Kind
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.text import Text

_OUTCOMES = {
    ActionName.RECORD_LOST: Condition.PARCEL_IS_LOST,
    ActionName.RECORD_DELIVERED: Condition.PARCEL_ARRIVED,
    ActionName.RECORD_RETURNED: Condition.PARCEL_CAME_BACK,
}


class LateParcels(Source):
    """Lists each parcel from the time at which it became overdue."""

    kinds = frozenset({Kind.OVERDUE_PARCEL, Kind.LATE_PARCEL})

    def page(self, request: PageRequest) -> Iterator[AttentionItem]:
        rows = self.context.rows.late_parcels().page(request)
        unshipped = sorted({row.order_id for row in rows if not row.shipped_at})
        views = readable_views(self.context.store, unshipped)
        for row in rows:
            item = (
                _in_transit_item(row, row.shipped_at)
                if row.shipped_at
                else _unshipped_item(row, views.get(row.order_id))
            )
            yield AttentionItem.of(item, row.order_id, row.since)

    def counts(self) -> Mapping[Kind, int]:
        return self.context.rows.late_parcels().counts()

    def of_order(self, view: OrderView, /) -> Iterator[Item]:
        """Omit the parcels that have moved on, because the rows can lag behind the order."""
        in_transit = {number for number, parcel in view.fulfillments.items() if parcel.under_way()}
        waiting = {number for number, parcel in view.fulfillments.items() if _waits_to_leave(parcel)}
        if not (in_transit or waiting):
            return
        for row in self.context.rows.late_parcels_of(view.order_id):
            if row.shipped_at and row.parcel in in_transit:
                yield _in_transit_item(row, row.shipped_at)
            elif not row.shipped_at and row.parcel in waiting:
                yield _unshipped_item(row, view)


def _waits_to_leave(parcel: Fulfillment) -> bool:
    return parcel.picking or parcel.open == "hand_over"


def _in_transit_item(row: LateParcelRow, shipped_at: datetime) -> Item:
    tracking = f" ({row.tracking})" if row.tracking else ""
    outcomes = (Action(name, row.order_id, parcel=row.parcel, when=when) for name, when in _OUTCOMES.items())
    return Item(
        kind=Kind.OVERDUE_PARCEL,
        key=row.key,
        tag=row.tag,
        problem=Text(f"Parcel {row.parcel}{tracking} has been in transit since ", shipped_at),
        action="Ask the carrier or the customer, then record it as delivered, lost or returned.",
        actions=(*outcomes, Action(ActionName.SHOW_ORDER, row.order_id)),
    )


def _unshipped_item(row: LateParcelRow, view: OrderView | None) -> Item:
    """Describe a parcel that has not left. A damaged order has no view."""
    parcel = view.fulfillments[row.parcel] if view else Fulfillment()
    if parcel.open == "hand_over":
        problem = f"The carrier has not accepted parcel {row.parcel}"
    elif parcel.ready_for_pickup:
        problem = f"The customer has not collected parcel {row.parcel}"
    else:
        problem = f"Parcel {row.parcel} is overdue at the warehouse"
    advice, actions = _unshipped_advice(view, row.parcel) if view else damaged_order_advice(row.order_id)
    return Item(kind=Kind.LATE_PARCEL, key=row.key, tag=row.tag, problem=problem, action=advice, actions=actions)


def _unshipped_advice(view: OrderView, number: int) -> Advice:
    parcel = view.fulfillments[number]
    show = Action(ActionName.SHOW_ORDER, view.order_id)
    if parcel.open == "hand_over":
        advice = "Ask the carrier. If it accepts parcels only at their first scan, set up a warehouse service."
        return advice, (show,)
    if parcel.pick:
        return "Ask the warehouse why it has not shipped.", (show,)
    if not parcel.picking or reason_not_to_ship(view, number):
        return "Check what the order is waiting for.", (show,)
    cancel = Action(ActionName.CANCEL_ORDER, view.order_id)
    if parcel.ready_for_pickup:
        collected = Action(ActionName.MARK_COLLECTED, view.order_id, parcel=number, when=Condition.PARCEL_ARRIVED)
        return "Remind the customer, or cancel the order.", (collected, show, cancel)
    if parcel.is_pickup():
        ready = Action(ActionName.MARK_READY, view.order_id, parcel=number)
        return "Prepare it for pickup, or cancel the order.", (ready, cancel)
    ship = Action(ActionName.SHIP_PARCEL, view.order_id, parcel=number, needs_tracking=not parcel.tracking)
    return "Ship it, or cancel the order.", (ship, cancel)
