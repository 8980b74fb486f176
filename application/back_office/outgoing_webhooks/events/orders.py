"""The outgoing webhook events about orders. The package docstring states the rules for payloads."""

from datetime import date

from orderwright.application.back_office.outgoing_webhooks.events.base import (
    ActorPayload,
    EventType,
    Line,
    payload_lines,
)
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.application.pipeline.queries.open_enum import OpenEnum
from orderwright.domain import order
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.events import Outcome
from orderwright.domain.process import OrderView
from orderwright.domain.values import Units


class AcceptedOrder(ActorPayload, frozen=True, kw_only=True):
    """`total` is in minor units."""

    total: int
    currency: str
    lines: list[Line]


class OrderHold(ActorPayload, frozen=True, kw_only=True):
    """`reason` is a `HoldReason` value, and `name` is the name with which to release the hold.

    `rule_reason` is the hold rule's text, if the rule placed the hold. `holds` and `hold_names` list the reasons and
    names of all holds that the order has after this event.
    """

    reason: str
    holds: list[str]
    name: str
    rule_reason: str | None
    hold_names: list[str]


class BackorderedOrder(ActorPayload, frozen=True, kw_only=True):
    """`lines` has all units that the order waits for. `expected_on` is the day on which all are expected in stock."""

    lines: list[Line]
    expected_on: date | None = None


class Cancellation(ActorPayload, frozen=True, kw_only=True):
    """`reason` is a `CancelReason` value. `partial` is true if the order still has units that are not cancelled."""

    reason: str
    lines: list[Line]
    partial: bool


class EditedOrder(ActorPayload, frozen=True, kw_only=True):
    """`edit` counts from 1 within the order. A swap removes units and adds a line with the same `line_id`.

    `total` is the order's new total in minor units. Like the first total, it includes units that were cancelled.
    """

    edit: int
    removed: list[Line]
    added: list[Line]
    total: int
    currency: str


class RefusedEdit(ActorPayload, frozen=True, kw_only=True):
    """`reason` is `too_late`, `payment_failed`, `payment_changed` or `out_of_stock`."""

    edit: int
    reason: str


class ClosedOrder(ActorPayload, frozen=True, kw_only=True):
    """The final outcome of an order."""

    outcome: OpenEnum[Outcome]


def _accepted(envelope: Envelope[order.OrderPlaced], _view: OrderView) -> AcceptedOrder:
    placed = envelope.event
    lines = [
        Line(line.number, line.line_id or None, line.sku, line.quantity, line.bundle or None)
        for line in placed.ordered_lines()
    ]
    return AcceptedOrder(
        order_id=placed.order_id, total=placed.total.amount, currency=placed.total.currency, lines=lines
    )


def _hold(envelope: Envelope[order.HoldPlaced | order.HoldReleased], view: OrderView) -> OrderHold:
    event, active = envelope.event, view.order.holds
    name, reasons = event.name or event.reason, sorted({hold.reason.value for hold in active.values()})
    rule_reason = next((hold.rule_reason for hold in reversed(view.order.all_holds) if hold.name == name), "")
    return OrderHold(
        order_id=decode_id(view.order_id),
        reason=event.reason,
        holds=reasons,
        name=name,
        rule_reason=rule_reason or None,
        hold_names=sorted(active),
    )


def _backordered(envelope: Envelope[order.FulfillmentPlanned], view: OrderView) -> BackorderedOrder:
    """`MessageBuilder` selects the plans that add backorders, and sets the date."""
    units = [backorder.units for backorder in view.order.backorders if backorder.units.quantity]
    return BackorderedOrder(order_id=envelope.order_id or "", lines=payload_lines(units, view))


def _cancelled(envelope: Envelope[order.LinesCancelled], view: OrderView) -> Cancellation | None:
    if not (envelope.event.units and view.order.placed):
        return None
    ordered = sum(line.quantity for line in view.order.placed.lines)
    partial = sum(unit.quantity for unit in view.order.cancelled) < ordered
    lines = payload_lines(envelope.event.units, view)
    return Cancellation(order_id=decode_id(view.order_id), reason=envelope.event.reason, lines=lines, partial=partial)


def _edited(envelope: Envelope[order.OrderEdited], view: OrderView) -> EditedOrder:
    event = envelope.event
    added = [Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in event.lines]
    return EditedOrder(
        order_id=decode_id(view.order_id),
        edit=event.number,
        removed=payload_lines(event.units, view),
        added=payload_lines(added, view),
        total=event.total.amount,
        currency=event.total.currency,
    )


def _edit_refused(envelope: Envelope[order.EditRefused], view: OrderView) -> RefusedEdit:
    return RefusedEdit(order_id=decode_id(view.order_id), edit=envelope.event.number, reason=envelope.event.reason)


def _closed(envelope: Envelope[order.OrderClosed | order.OutcomeCorrected], view: OrderView) -> ClosedOrder:
    return ClosedOrder(order_id=decode_id(view.order_id), outcome=envelope.event.outcome)


EVENT_TYPES = (
    EventType("order.accepted", "An order was validated and stored.", (order.OrderPlaced,), _accepted),
    EventType("order.held", "An order was put on hold.", (order.HoldPlaced,), _hold),
    EventType("order.released", "One hold of an order was released.", (order.HoldReleased,), _hold),
    EventType(
        "order.backordered",
        "An order began to wait for stock, or waits for more units. A change of the date sends nothing.",
        (order.FulfillmentPlanned,),
        _backordered,
    ),
    EventType("order.cancelled", "Some or all units were cancelled.", (order.LinesCancelled,), _cancelled),
    EventType(
        "order.edited",
        "An edit was applied. The units that it removed send no `order.cancelled`.",
        (order.OrderEdited,),
        _edited,
    ),
    EventType(
        "order.edit_refused", "An edit was not applied, so the order is unchanged.", (order.EditRefused,), _edit_refused
    ),
    EventType(
        "order.closed",
        "An order is complete. Refunds can still follow. The event is sent again if the outcome is corrected.",
        (order.OrderClosed, order.OutcomeCorrected),
        _closed,
    ),
)
