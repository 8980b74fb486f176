"""Ship the parcels selected on the pick list, after one preview.

The preview's form holds each parcel with a hash of what was shown, so the server stores nothing between the requests.
For a changed parcel, the hash is the value of a checkbox, with which the packer confirms the contents.
"""

from dataclasses import replace

from orderwright.application.commands.result import Status
from orderwright.application.shipping.batch_shipping import BatchShipper, PlannedShipment, Shipment, describe_totals
from orderwright.application.shipping.batch_types import check_batch_size, parse_parcel
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_count
from orderwright.entrypoints.web.dashboard.form_parsing import idempotency_key
from orderwright.entrypoints.web.dashboard.item_wording import product_names
from orderwright.entrypoints.web.dashboard.pick_list import list_parameters
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult


def preview(context: RequestContext) -> ViewResult:
    """Show what shipping the selected parcels would do."""
    if not (shipments := _selected(context)):
        return Redirect("Select the parcels to ship first.", "warehouse", list_parameters(context), is_warning=True)
    shipper = BatchShipper(handler=context.runtime.handler(), actor=context.user.actor, asks_packer=True)
    return _page(context, shipper.plan(shipments), is_preview=True)


def ship(context: RequestContext) -> ViewResult:
    """Ship the parcels that are still as the preview showed them, and list the others."""
    form, key = context.request.form, idempotency_key(context.request)
    shipments = [replace(s, previewed=form.get(f"digest-{s.order_id}/{s.parcel}", "")) for s in _selected(context)]
    shipper = BatchShipper(handler=context.runtime.handler(), actor=context.user.actor, key=key, asks_packer=True)
    results = []
    for plan in shipper.plan(shipments):
        try:
            results.append(replace(plan, result=shipper.ship(plan)))
        except CommandRefused as error:
            results.append(PlannedShipment(plan.shipment, error.reason))
    page = _page(context, results, is_preview=False)
    if page.data["skipped"]:
        return page
    return Redirect(page.data["summary"], "warehouse", list_parameters(context))


def _selected(context: RequestContext) -> list[Shipment]:
    parcels = dict.fromkeys(map(parse_parcel, context.request.form.getlist("parcel")))
    check_batch_size(len(parcels))
    return [Shipment(order_id=order_id, parcel=number) for order_id, number in parcels]


def _page(context: RequestContext, plans: list[PlannedShipment], *, is_preview: bool) -> Page:
    shipped = [plan for plan in plans if plan.result.status is not Status.NO_CHANGE]
    count, totals = format_count(len(shipped), "parcel"), describe_totals(plan.result.effect for plan in shipped)
    summary = f"Shipped {count}."
    if any(plan.result.status is Status.DUPLICATE for plan in plans):  # the totals would lack the earlier submission
        summary += " This form was already submitted, and no parcel was shipped twice."
    elif totals:
        summary += f" Summary: {', '.join(totals)}."
    texts = [plan.skipped for plan in plans]
    texts += [text for plan in plans if plan.question for text in plan.question.texts()]
    skus = {units.sku for plan in shipped for units in plan.result.effect.units}
    data = {
        "product_names": product_names(context, texts) | context.runtime.queries.products.names(skus),
        "is_preview": is_preview,
        "plans": plans,
        "shipped": [(plan, describe_totals([plan.result.effect])) for plan in shipped],
        "skipped": [plan for plan in plans if plan.result.status is Status.NO_CHANGE],
        "count": count,
        "totals": totals,
        "summary": summary,
        "params": list_parameters(context),
    }
    return Page("ship_parcels.html", data)
