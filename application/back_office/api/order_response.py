"""Build the API response for an order from the order's events."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast

from orderwright.application.back_office.api.models import (
    ComponentLine,
    Decline,
    Hold,
    Order,
    OrderBalance,
    OrderEdit,
    OrderLine,
    Parcel,
    ParcelStatus,
)
from orderwright.application.back_office.custom_steps.queries import order_steps
from orderwright.application.back_office.returns.queries import return_entry
from orderwright.application.back_office.shipping.packer_question import question_for_packer
from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections import order_stages
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.application.pipeline.queries.customer import customer_of
from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import CancelReason
from orderwright.domain.order.state import Edit
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.balance import balance, reported_amounts
from orderwright.domain.process.core.manual_responses import MANUAL
from orderwright.domain.process.core.processing_settings import ReturnWindow
from orderwright.domain.process.edits.rules import revision
from orderwright.domain.process.payments import retries
from orderwright.domain.process.payments.amount_due import due_from_customer
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.shipping.printouts import reason_to_pull
from orderwright.domain.process.stock.promise_dates import Promise
from orderwright.domain.values import Units, by_line
from orderwright.domain.variations import as_named, named_sku

if TYPE_CHECKING:
    from orderwright.domain.order.events import Outcome

TrackingUrl = Callable[[str, str, str], str]
"""Takes a carrier, a tracking number and the provider's own link. Returns the link to show, or an empty string."""


_PARCEL_STATUSES = {"handed_over": "shipped", "sent_anyway": "shipped", "stood_down": "cancelled"}


@dataclass(frozen=True, slots=True)
class Returnable:
    """The units that can be returned now, and their deadlines, by the line numbers of products."""

    units: Counter[int] = field(default_factory=Counter)
    deadlines: Mapping[int, datetime] = field(default_factory=dict)

    @classmethod
    def of(cls, view: OrderView, window: ReturnWindow, now: datetime) -> "Returnable":
        return cls(eligibility.units_within_window(view, window, now), eligibility.return_deadlines(view, window, now))


def build_order(
    events: Sequence[RecordedEvent],
    tracking_url: TrackingUrl,
    keys: Decryptor | None = None,
    view: OrderView | None = None,
    promise: Promise | None = None,
    returnable: Returnable | None = None,
) -> Order:
    """Return the order after `events`, whose `view` the caller may already have. Personal data needs `keys`."""
    summary = fold_order(events)
    view, promise = view or view_of(summary.order_id, events), promise or Promise()
    placed = view.placed
    linked = view.order.reservation
    money = balance(view)
    returnable = returnable or Returnable()
    person = keys.decrypt_person(placed.person) if keys else None
    return Order(
        order_id=decode_id(summary.order_id),
        status=cast("order_stages.OrderStatus", order_stages.ORDER_STATUSES[summary.stage]),
        payment_status=cast("order_stages.PaymentStatus", summary.payment),
        fulfillment_status=cast("order_stages.FulfillmentStatus", summary.fulfillment),
        outcome=cast("Outcome | None", summary.outcome),
        holds=tuple(dict.fromkeys(summary.holds)),
        cancel_reason=summary.cancel_reason,
        currency=summary.currency,
        total=summary.total,
        shipping=placed.shipping.amount,
        captured=money.received,
        refunded=summary.refunded,
        lines=_lines(view, promise, returnable),
        parcels=tuple(_parcel(view, row, tracking_url) for row in summary.parcel_details if row["warehouse"]),
        returns=tuple(return_entry(view, number) for number in view.returns.by_number),
        replacement_for=decode_id(view.returns.link.order_id) if view.returns.link else None,
        original_order_id=decode_id(view.paid_order_id()) if view.returns.link else None,
        placed_at=summary.placed_at,
        updated_at=summary.updated_at,
        position=summary.position,
        customer=customer_of(person, placed) if person else None,
        steps=order_steps(view, keys),
        edits=tuple(_edit(view, edit) for edit in view.order.edits),
        revision=revision(view),
        hold_details=tuple(
            Hold(
                name=name,
                reason=hold.reason.value,
                rule_reason=hold.rule_reason or None,
                placed_at=hold.at,
                until=hold.until,
                note=keys.decrypt_note(hold.note) if keys and hold.note else None,
            )
            for name, hold in view.order.holds.items()
        ),
        tags=placed.tags,
        ordered_at=placed.ordered_at,
        channel=placed.channel or None,
        not_before=placed.not_before,
        expected_on=promise.expected_on,
        return_deadline=min(returnable.deadlines.values(), default=None),
        balance=OrderBalance(**reported_amounts(money)),
        decline_code=_decline_code(view, summary.cancel_reason),
        capture="immediate" if placed.captures_immediately else "on-shipment",
        retry_days=placed.retry_days,
        declines=tuple(Decline(code=code, at=at) for code, at in view.payment.declines()),
        next_retry_at=retries.next_retry(view, retries.decline_hold(view)),
        reservation=decode_id(linked.reservation) if linked else None,
        is_reserved=linked.is_complete if linked else None,
    )


def _decline_code(view: OrderView, cancel_reason: str | None) -> str | None:
    """Return the code of the decline that holds or has cancelled the order.

    A checkout responds to the code by asking for another payment. There is therefore none once the customer has given
    another payment method, or if the customer may have paid already.
    """
    payment = view.payment
    is_cancelled = CancelReason.DECLINED in {view.order.cancelling, cancel_reason}
    if payment.declined and (is_cancelled or due_from_customer(view)):
        return payment.decline_codes[payment.authorizations] or "declined"  # a custom provider may give no code
    return None


def _edit(view: OrderView, edit: Edit) -> OrderEdit:
    request = edit.request
    removed = as_ordered(view.placed.bundles, request.units)
    return OrderEdit(
        number=request.number,
        status=edit.status,
        reason=edit.refusal.reason if edit.refusal else None,
        removed=_decoded(view, removed),
        added=tuple(
            Units(line=item.number, sku=decode_id(named_sku(item)), quantity=item.quantity)
            for item in request.ordered_lines()
        ),
        requested_at=request.at,
    )


def _lines(view: OrderView, promise: Promise, returnable: Returnable) -> tuple[OrderLine, ...]:
    placed = view.placed
    left = [units for parcel in view.fulfillments.values() if parcel.handed_over for units in parcel.units]
    waiting = [backorder.units for backorder in view.order.backorders]
    shipped, cancelled, backordered = (
        by_line(as_ordered(placed.bundles, u)) for u in (left, view.order.cancelled, waiting)
    )
    can_return = by_line(as_ordered(placed.bundles, eligibility.units_of(view, returnable.units)))
    deadlines: dict[int, datetime] = {}
    for line in placed.lines:
        if end := returnable.deadlines.get(line.number):
            number = line.bundle or line.number
            deadlines[number] = min(end, deadlines.get(number, end))
    components: dict[int, list[ComponentLine]] = {}
    for part in (line for line in placed.lines if line.bundle):
        components.setdefault(part.bundle, []).append(
            ComponentLine(
                number=part.number,
                sku=decode_id(named_sku(part)),
                name=part.name,
                quantity=part.quantity,
                amount=part.amount - part.share,
                returnable=returnable.units[part.number],
            )
        )
    return tuple(
        OrderLine(
            number=line.number,
            line_id=line.line_id or None,
            sku=decode_id(named_sku(line)),
            name=line.name,
            quantity=line.quantity,
            amount=line.amount - line.share,
            shipped=shipped[line.number],
            cancelled=cancelled[line.number],
            backordered=backordered[line.number],
            components=tuple(components.get(line.number, ())),
            expected_on=promise.lines.get(line.number),
            returnable=can_return[line.number],
            return_deadline=deadlines.get(line.number),
        )
        for line in placed.ordered_lines()
    )


def _parcel(view: OrderView, row: Mapping[str, Any], tracking_url: TrackingUrl) -> Parcel:
    parcel, status = view.fulfillments[row["number"]].as_shipped(), _PARCEL_STATUSES.get(row["state"], row["state"])
    if status == "picking" and row.get("ready_for_pickup"):
        status = "ready_for_pickup"
    tracking = (parcel.tracking or "") if parcel.is_numbered and status != "cancelled" else ""
    carrier = "" if parcel.carrier == MANUAL else parcel.carrier
    question = question_for_packer(view, row["number"])
    return Parcel(
        order_id=decode_id(view.order_id),
        number=row["number"],
        status=cast("ParcelStatus", status),
        warehouse=row["warehouse"],
        lines=_decoded(view, parcel.units),
        carrier=carrier or None,
        tracking=tracking or None,
        tracking_url=(tracking_url(carrier, tracking, parcel.tracking_url) or None) if tracking else None,
        shipped_at=parcel.left_at,
        pickup=parcel.is_pickup(),
        ordered_lines=_decoded(view, as_ordered(view.placed.bundles, parcel.units)),
        correction=str(question.instruction()) if question else None,
        reason_to_pull=str(reason_to_pull(view, row["number"])) or None,
    )


def _decoded(view: OrderView, units: Iterable[Units]) -> tuple[Units, ...]:
    units = as_named(units, view.placed.lines_by_number())
    return tuple(Units(line=item.line, sku=decode_id(item.sku), quantity=item.quantity) for item in units)
