"""Build the request that buys a shipping label for a parcel.

Before sending the request, the worker adds values from the settings, such as the warehouse's address.
"""

from collections.abc import Sequence

from orderwright.domain.fulfillment import ParcelDetailsSet
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import BuyLabel
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.shipping import CustomsEntry, ParcelDetails, ParcelItem
from orderwright.domain.values import Money, OrderLine, Units


def label_request(  # noqa: PLR0913 - the parts of the request that the order does not determine
    view: OrderView,
    *,
    key: str,
    parcel_id: str,
    warehouse: str,
    units: Sequence[Units],
    address: int,
    details: ParcelDetailsSet | None = None,
    is_return: bool = False,
) -> BuyLabel:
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
    return BuyLabel(
        key=key,
        fulfillment_id=parcel_id,
        warehouse=warehouse,
        person=(*view.order.former_people, placed.person)[address],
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
    sku = decode_id(line.sku)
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
