"""Build the request that buys a shipping label for a parcel.

The worker later adds values from the settings, such as the warehouse's address.
"""

from collections.abc import Sequence

from orderwright.domain.fulfillment import ParcelDetailsSet
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import BuyLabel
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.shipping import CustomsEntry, ParcelItem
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
    """Return the request for a parcel with these units. `address` is the version of the shipping address."""
    placed = require_placed(view)
    lines = {line.number: line for line in placed.lines}
    entered = [parcel.details for parcel in view.fulfillments.values()] if is_return else [details]
    customs = {entry.line: entry for source in entered if source for entry in source.customs}
    currency, values = placed.total.currency, placed.customs_values()
    return BuyLabel(
        key=key,
        fulfillment_id=parcel_id,
        warehouse=warehouse,
        person=(*view.order.former_people, placed.person)[address],
        units=sum(item.quantity for item in units),
        service="standard" if is_return else str(placed.service),
        items=tuple(
            [
                _item(lines[item.line], item.quantity, values[item.line], currency, customs.get(item.line))
                for item in units
            ]
        ),
        weight_g=details.weight_g if details else 0,
        size_cm=details.size_cm if details else None,
        is_return=is_return,
    )


def _item(line: OrderLine, quantity: int, net: int, currency: str, customs: CustomsEntry | None) -> ParcelItem:
    value = customs.unit_value * quantity if customs and customs.unit_value else -(-net * quantity // line.quantity)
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
