"""Create the free replacement order for an exchange or a reshipment.

The replacement has a total of zero and no payment token, so the customer cannot be charged for it. The replacement uses
the same line numbers as the original order. Other code uses these numbers to look up each item's price and custom text
(such as an engraving) in the original order.
"""

from collections.abc import Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import PlaceOrder
from orderwright.domain.personal import Sealed
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.steps.context import Changes, on_order, require_placed
from orderwright.domain.process.steps.label_requests import shipped_parcel_details
from orderwright.domain.returns import ReplacementLinked, ReturnSettled
from orderwright.domain.streams import returns_stream
from orderwright.domain.values import Money, OrderLine, by_line


class Replacement(Struct, frozen=True, kw_only=True):
    """The order to create. `view` is the current state under its ID, and `skus` the exchanged SKUs by line number."""

    view: OrderView
    person: Sealed
    country: str
    skus: Mapping[int, str] = field(default_factory=dict)


def place_replacement(view: OrderView, settled: ReturnSettled, new: Replacement) -> Changes:
    """Return the first events of the order that replaces the settled units of `view`."""
    original, quantities, order_id = require_placed(view), by_line(settled.units), new.view.order_id
    if new.view.order.placed:
        raise CommandRefused(f"order {decode_id(order_id)} already exists; choose another ID", field="replacement_id")
    if unknown := new.skus.keys() - quantities.keys():
        raise CommandRefused(
            f"order line {min(unknown)} cannot be exchanged, because it is not among the returned units", field="skus"
        )
    free = Money(amount=0, currency=original.total.currency)
    values = original.customs_values()
    placed = replace(
        original,
        order_id=order_id,
        customer=new.person.owner or original.customer,  # an unencrypted original holds the real customer ID
        person=new.person,
        country=new.country,
        lines=tuple(
            _free_line(line, quantities[line.number], new.skus.get(line.number, line.sku), values[line.number])
            for line in original.lines
            if quantities[line.number]
        ),
        shipping=free,
        total=free,
        tax=0,
        discount=0,
        fees=(),
        settled=(),
        payment_token="",
        content_hash="0" * 64,  # matches no submission
        placed_at=settled.at,
        not_before=None,
        ordered_at=None,
        shop_order_id="",  # the shop must not record this shipment against the original order
        shop_order_number="",
        letters=tuple(email for email in original.letters if email != "placed"),
    )
    link = ReplacementLinked(
        order_id=view.order_id,
        number=settled.number,
        paid_order_id=view.paid_order_id(),
        parcel_details=shipped_parcel_details(view),
        at=settled.at,
    )
    return (*on_order(new.view, PlaceOrder(placed=placed)), (returns_stream(order_id), (link,)))


def _free_line(line: OrderLine, quantity: int, sku: str, value: int) -> OrderLine:
    """Discount the line in full, which preserves the value of the goods for customs declarations."""
    return replace(
        line,
        sku=sku,
        name=line.name if sku == line.sku else "",
        quantity=quantity,
        amount=0,
        tax=0,
        share=0,
        line_id="",
        edit=0,
        discount=value * quantity // line.quantity,
        weight_g=-(-line.weight_g * quantity // line.quantity) if sku == line.sku else 0,
    )
