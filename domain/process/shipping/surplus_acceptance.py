"""Accept units that left unplanned as a shipment of the order, so that they are charged and do not ship again.

Such units are "surplus". They are "owed" if the order still has to ship equal units, and "cancelled" if they were
cancelled instead. A worker accepts owed surplus. As for a cancellation, it first asks the warehouse and the carrier
about the other parcels. An operator can accept cancelled surplus, also after the order has closed.
"""

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused
from orderwright.domain.personal import Note
from orderwright.domain.process.core.context import Changes, Context, after, on_fulfillment, on_order, on_payment
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.process.payments.capture_amounts import outstanding_value, parcel_value
from orderwright.domain.process.payments.unpaid_parcels import repaid_advance
from orderwright.domain.process.shipping import surplus
from orderwright.domain.process.stock.allocation import end_plans
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.values import Units


def accept_owed(view: OrderView, context: Context) -> Changes:
    """Accept one parcel's surplus in place of unshipped units. The order must have no pending external calls."""
    source, units = next(iter(surplus.owed_surplus(view).items()))
    _, changes = accept_units(view, source, units, context, was_cancelled=False)
    return changes + _renew_authorization(after(view, changes), context)


def accept_cancelled(
    view: OrderView, how: payments.Settlement | None, context: Context, *, by: str, note: Note
) -> Changes:
    """Accept the cancelled surplus as paid elsewhere or written off (`how`), or charge it. Raises `CommandRefused`."""
    if view.payment.open or any(parcel.open for parcel in view.fulfillments.values()):
        raise CommandRefused("the order is waiting for the response to an earlier request; try again later")
    reason = surplus.reason_not_to_charge(view) if how is None else surplus.reason_not_to_settle(view)
    if reason:
        raise CommandRefused(reason)
    changes: Changes = ()
    for source, units in surplus.cancelled_surplus(view).items():
        before = after(view, changes)
        number, accepted = accept_units(before, source, units, context, was_cancelled=True)
        changes += accepted
        if how:
            current = after(view, changes)
            due = parcel_value(current, number)
            # `due` deducts what the customer paid in advance. Any of that which was since paid back is due again.
            repaid = repaid_advance(before, current, due)
            settled = payments.SettleParcel(
                fulfillment_id=fulfillment_id(view.order_id, number),
                amount=view.money(due.amount + repaid),
                repaid=repaid,
                how=how,
                by=by,
                note=note,
                at=context.now,
                was_cancelled=True,
            )
            changes += on_payment(current, settled)
    if not how:
        changes += _renew_authorization(after(view, changes), context)
    return changes


def accept_units(
    view: OrderView, source: int, units: tuple[Units, ...], context: Context, *, was_cancelled: bool
) -> tuple[int, Changes]:
    """Make surplus units of the parcel `source` a shipment. Return the parcel that gets them, and the changes.

    A parcel is captured once, so if the source already has a shipment, the units get a new parcel.
    """
    parcel = view.fulfillments[source]
    created = parcel.created
    report = parcel.sent_report
    assert created is not None and report is not None  # noqa: S101, PT018 - the parcel has surplus
    now = context.now
    number = max(view.fulfillments) + 1 if parcel.handed_over else source
    added = orders.Assignment(
        fulfillment_id=fulfillment_id(view.order_id, number), warehouse=created.warehouse, units=units
    )
    extend = orders.ExtendAssignment(added=added, was_cancelled=was_cancelled, handed_over=view.handed_over(), at=now)
    extension = on_order(view, extend)

    create = WarehouseSetup.of(created).create(view.order_id, added, now)
    accepted = fulfillments.ShipmentAccepted(
        units=units, source=source, tracking=report.tracking, carrier=report.carrier, left_at=report.at, at=now
    )
    commands: list[fulfillments.FulfillmentCommand] = [create, fulfillments.Record(event=accepted)]
    if parcel.delivered or parcel.is_pickup():
        commands.append(fulfillments.RecordDelivered(at=parcel.delivered_at or report.at))
    changes = extension + on_fulfillment(view, number, *commands)
    if not was_cancelled:  # take the units that these replace out of their parcels and backorders
        changes += end_plans(view, extension, context)
    return number, changes


def _renew_authorization(view: OrderView, context: Context) -> Changes:
    """Request a new authorization if the current one was released or does not cover the accepted units."""
    payment = view.payment
    usable = 0 if payment.closed_by_capture else payment.remainder()
    is_covered = outstanding_value(view).amount <= usable
    is_renewal_due = payment.lapsed and not view.order.closed  # an open order replaces an expiring one anyway
    if is_covered or is_renewal_due:
        return ()
    return on_payment(view, payments.AskAgain(at=context.now, always=True))
