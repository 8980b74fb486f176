"""The steps that call the carrier: buy a label, hand over the parcel, and request a refund for an unused label.

`begin_*` builds a step's request, and `conclude_*` records the response. `key.part` is the parcel's number. Before
sending a label request, the worker adds values from the settings, such as the warehouse's address.
"""

from collections.abc import Sequence
from datetime import timedelta

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.errors import Incident
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.personal import decrypted_on_send
from orderwright.domain.process.core.context import Changes, Context, StepResult, on_fulfillment, on_process, with_hold
from orderwright.domain.process.core.events import LabelRateRefused
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import external_call, idempotency_key, unexpected_response
from orderwright.domain.process.payments.steps import defer_until_payable
from orderwright.domain.process.shipping.departures import deduct_allocated
from orderwright.domain.process.shipping.label_holds import hold_for_label
from orderwright.domain.shipping import CustomsEntry, ParcelDetails, ParcelItem
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.values import Money, OrderLine, Units

MAX_HANDOVER_WAIT = timedelta(hours=1)
"""How long a handover may be pending before an operator must decide it, if a cancellation waits for it."""


def begin_label(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Request a label. A retry uses the same address as the first attempt."""
    if holds := hold_for_label(view, key.part, context):
        return StepResult(changes=holds)
    parcel = view.fulfillments[key.part]
    address = parcel.address if parcel.open else view.order.address
    changes = on_fulfillment(view, key.part, fulfillments.StartLabel(at=context.now, address=address))
    request = label_request(
        view,
        key=idempotency_key(changes, parcel.open_key),
        parcel_id=fulfillment_id(key.order_id, key.part),
        warehouse=parcel.warehouse(),
        address=address,
        units=parcel.units,
        details=parcel.details,
    )
    since = parcel.open_since if parcel.open and context.policy.label_keys_expire else None
    return external_call(changes, request, since, context)


def conclude_label(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record the label, or hold the order if the carrier rejects the request. By default, the address is the cause."""
    match response:
        case outside.LabelBought():
            bought = fulfillments.RecordLabel(
                tracking=response.tracking,
                carrier=response.carrier,
                cost=response.cost,
                at=context.now,
                followed=response.followed,
                tracking_url=response.tracking_url,
                voidable=response.voidable,
                paper_forms=response.paper_forms,
                lacks_file=isinstance(response, outside.LabelWithoutFile),
            )
            changes = on_fulfillment(view, key.part, bought)
            return StepResult(changes=changes and record_refused_rates(view, key, response, context) + changes)
        case outside.Refused(code=code):
            rejected = fulfillments.RecordLabelRefused(code=code, at=context.now)
            has_other_cause = code.startswith((outside.MISSING_DATA, outside.LABEL_UNAVAILABLE))
            reason = HoldReason.SHIPPING_LABEL if has_other_cause else HoldReason.INCORRECT_ADDRESS
            hold = PlaceHold(reason=reason, note=f"label refused ({code})", by="carrier", at=context.now)
            return StepResult(changes=with_hold(view, on_fulfillment(view, key.part, rejected), hold))
        case _:
            raise unexpected_response(key, response)


def record_refused_rates(view: OrderView, key: JobKey, label: outside.LabelBought, context: Context) -> Changes:
    """Record the purchases that carriers refused before `label` was bought, for a parcel or a return."""
    refusals = [
        LabelRateRefused(
            number=key.part,
            is_return=key.step is Step.RETURN_LABEL,
            service=rate.service,
            price=rate.price,
            code=rate.code,
            carrier=label.carrier,
            cost=label.cost,
            at=context.now,
        )
        for rate in label.refused_rates
    ]
    return on_process(view, *refusals) if refusals else ()


def begin_hand_over(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Give the parcel to the carrier. A new request waits until the authorization can pay for the parcel."""
    if holds := hold_for_label(view, key.part, context):  # the label may be older than its cause
        return StepResult(changes=holds)
    parcel = view.fulfillments[key.part]
    deferral = None if parcel.open else defer_until_payable(view, context)  # `open`: this repeats a pending call
    if deferral is not None:
        return deferral
    changes = on_fulfillment(view, key.part, fulfillments.StartHandOver(at=context.now))
    request = outside.HandOverParcel(key=idempotency_key(changes, parcel.open_key), tracking=parcel.tracking or "")
    return external_call(changes, request, parcel.open_since if parcel.open else None, context)


def limit_pending_hand_over(view: OrderView, key: JobKey, context: Context) -> None:
    """Raise `Incident` if a cancellation waits for an old handover. Only a person can tell where the parcel is."""
    since = view.fulfillments[key.part].open_since
    if view.order.cancelling and since and context.now - since >= MAX_HANDOVER_WAIT:
        raise Incident(
            f"the cancellation and its refund wait for parcel {key.part}, which the carrier has neither accepted nor "
            "refused. Stop the parcel if it is still in the warehouse, and record with `orderwright dlq resolve` "
            "whether the carrier has it"
        )


def conclude_hand_over(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record that the carrier has the parcel and deduct its stock, or hold the order if the carrier refuses it."""
    match response:
        case outside.ParcelAccepted(scan_id=scan_id):
            accepted = fulfillments.RecordHandOver(scan_id=scan_id, at=context.now)
            changes = on_fulfillment(view, key.part, accepted)
            if changes:
                changes += deduct_allocated(view, key.part, context)
            return StepResult(changes=changes)
        case outside.Refused(code=code):
            rejected = fulfillments.RecordHandOverRefused(code=code, at=context.now)
            hold = PlaceHold(reason=HoldReason.OTHER, note=f"hand-over refused ({code})", by="carrier", at=context.now)
            return StepResult(changes=with_hold(view, on_fulfillment(view, key.part, rejected), hold))
        case _:
            raise unexpected_response(key, response)


def begin_refund_label(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Ask the carrier to refund the spare label if the parcel shipped with another, or else its current label."""
    refund = fulfillments.StartLabelRefund(at=context.now, address=view.order.address)
    changes = on_fulfillment(view, key.part, refund)
    parcel = view.fulfillments[key.part]
    unused_label = parcel.spare or parcel.tracking or ""
    request = outside.RefundLabel(key=idempotency_key(changes, parcel.open_key), tracking=unused_label)
    return external_call(changes, request, parcel.open_since if parcel.open else None, context)


def conclude_refund_label(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    match response:
        case outside.LabelRefunded():
            command = fulfillments.RecordLabelRefund(at=context.now)
        case outside.Refused(code=code):
            command = fulfillments.RecordLabelRefund(at=context.now, refused=code)
        case _:
            raise unexpected_response(key, response)
    return StepResult(changes=on_fulfillment(view, key.part, command))


def label_request(  # noqa: PLR0913 - the parts of the request that the order does not determine
    view: OrderView,
    *,
    key: str,
    parcel_id: str,
    warehouse: str,
    units: Sequence[Units],
    address: int,
    details: fulfillments.ParcelDetailsSet | None = None,
    is_return: bool = False,
) -> outside.BuyLabel:
    """Return the request for a parcel with these units. `address` is the version of the shipping address.

    A return or replacement reuses what staff entered for earlier parcels: the customs data of the same SKUs, and the
    weight and size of a parcel with the same contents. `details` takes precedence.
    """
    placed = view.placed
    lines = {line.number: line for line in placed.lines}
    weight_g = 0
    size_cm = None
    customs: dict[int, CustomsEntry] = {}
    earlier_parcels = shipped_parcel_details(view) if is_return else _inherited_details(view)
    for earlier in earlier_parcels:
        same_sku = {item.line for item in earlier.units if item.line in lines and lines[item.line].sku == item.sku}
        customs |= {entry.line: entry for entry in earlier.customs if entry.line in same_sku}
        if set(earlier.units) == set(units):
            weight_g = earlier.weight_g or weight_g
            size_cm = earlier.size_cm or size_cm
    if details:
        customs |= {entry.line: entry for entry in details.customs}
        weight_g = details.weight_g or weight_g
        size_cm = details.size_cm or size_cm

    currency = placed.total.currency
    values = placed.customs_values()
    items = [
        _item(lines[item.line], item.quantity, values[item.line], currency, customs.get(item.line)) for item in units
    ]
    export_exemption = details.export_exemption if details else ""
    has_customs_data = any(item.line in customs for item in units)
    return outside.BuyLabel(
        key=key,
        fulfillment_id=parcel_id,
        warehouse=warehouse,
        person=decrypted_on_send((*view.order.former_people, placed.person)[address]),
        units=sum(item.quantity for item in units),
        service="standard" if is_return else str(placed.service),
        items=tuple(items),
        weight_g=weight_g,
        size_cm=size_cm,
        is_return=is_return,
        chosen_service=details.service if details else "",
        export_exemption=export_exemption,
        declare_customs=has_customs_data or bool(export_exemption),
    )


def shipped_parcel_details(view: OrderView) -> tuple[ParcelDetails, ...]:
    """Return what staff entered for the shipped parcels of the orders that this one replaces, then for its own."""
    shipped = list(_inherited_details(view))
    for parcel in view.fulfillments.values():
        entered = parcel.details
        if parcel.handed_over and entered:
            details = ParcelDetails(
                units=parcel.units, weight_g=entered.weight_g, size_cm=entered.size_cm, customs=entered.customs
            )
            shipped.append(details)
    return tuple(shipped)


def _inherited_details(view: OrderView) -> tuple[ParcelDetails, ...]:
    """Return what staff entered for the parcels of the orders that this one replaces, if it is a replacement."""
    return view.returns.link.parcel_details if view.returns.link else ()


def _item(line: OrderLine, quantity: int, net: int, currency: str, customs: CustomsEntry | None) -> ParcelItem:
    """Describe `quantity` units of a line whose value without tax is `net`. Their value and weight are rounded up."""
    value = -(-net * quantity // line.quantity)
    if customs and customs.unit_value:
        value = customs.unit_value * quantity
    sku = decode_id(line.variation or line.sku)
    return ParcelItem(
        line=line.number,
        sku=sku,
        description=line.name or sku,
        quantity=quantity,
        value=Money(amount=value, currency=currency),
        weight_g=-(-line.weight_g * quantity // line.quantity),
        hs_code=customs.hs_code if customs else "",
        origin_country=customs.origin_country if customs else "",
    )
