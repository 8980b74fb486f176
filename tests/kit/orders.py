"""The order builder. The default order has three cups and a pot for EUR 40.00, plus EUR 4.99 shipping.

`order_document` builds an order as a shop submits it. `as_submission` and `an_order` convert that for the intake and
for the domain.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from msgspec import json, structs

from orderwright.application.pipeline.submission import OrderSubmission
from orderwright.domain import order as orders
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.values import Address, Money, OrderLine, Units

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
LATER = NOON + timedelta(hours=1)
CUPS = OrderLine(number=1, sku="cup", quantity=3, amount=1000)
POT = OrderLine(number=2, sku="pot", quantity=1, amount=3000)
OSLO = Address(name="Ada", street="Street 1", city="Oslo", country="NO")
BERLIN = {"name": "Ada", "street": "Street 1", "city": "Berlin", "country": "DE"}
BOSTON = {"name": "Ada Byron", "street": "Main St 1", "city": "Boston", "country": "US"}


def example_personal_data(note: str = "") -> Sealed:
    """Return the example customer's personal data, unencrypted."""
    person = Person(customer_id="c1", ship_to=OSLO, note=note)
    return Sealed(owner="", text=json.encode(person).decode())


ADA = example_personal_data()


def eur(amount: int) -> Money:
    return Money(amount=amount, currency="EUR")


def order_document(
    order_id: str = "o1",
    *lines: Mapping[str, Any],
    shipping: int = 499,
    customer_id: str | None = "c1",
    ship_to: Mapping[str, str] | None = None,
    token: str = "tok",
    **fields: Any,
) -> dict[str, Any]:
    """Return an order whose total is the sum of its lines and shipping. `fields` add or replace top-level fields.

    Without `customer_id`, it is a guest's order.
    """
    lines = lines or (_as_document(CUPS), _as_document(POT))
    document = {
        "order_id": order_id,
        "customer_id": customer_id,
        "currency": "EUR",
        "lines": [dict(line) for line in lines],
        "shipping": shipping,
        "total": sum(line["amount"] for line in lines) + shipping,
        "ship_to": dict(ship_to or {"name": OSLO.name, "street": OSLO.street, "city": OSLO.city, "country": "NO"}),
        "payment": {"token": token},
    }
    if customer_id is None:
        del document["customer_id"]
    return document | fields


def as_submission(document: Mapping[str, Any]) -> OrderSubmission:
    return OrderSubmission.model_validate(document, strict=False)


def an_order(
    *lines: OrderLine,
    order_id: str = "o1",
    shipping: int = 499,
    policy: orders.ShippingPolicy = orders.ShippingPolicy.PARTIAL,
    total: int | None = None,
    content_hash: str = "h1",
    note: str = "",
    **fields: Any,
) -> orders.OrderPlaced:
    """Return the order as its first event, without encryption. `fields` replace other fields of the event."""
    lines = lines or (CUPS, POT)
    document = order_document(order_id, *map(_as_document, lines), shipping=shipping)
    placed = orders.OrderPlaced(
        order_id=order_id,
        customer=document["customer_id"],
        person=example_personal_data(note),
        country=document["ship_to"]["country"],
        lines=lines,
        shipping=eur(shipping),
        total=eur(document["total"] if total is None else total),
        payment_token=document["payment"]["token"],
        policy=policy,
        content_hash=content_hash,
        placed_at=NOON,
    )
    return structs.replace(placed, **fields)


def _as_document(line: OrderLine) -> dict[str, Any]:
    return {"sku": line.sku, "quantity": line.quantity, "amount": line.amount}


def units(line: OrderLine, quantity: int | None = None) -> Units:
    return Units(line=line.number, sku=line.sku, quantity=line.quantity if quantity is None else quantity)


def assigned(number: int, *items: Units, warehouse: str = "north") -> orders.Assignment:
    return orders.Assignment(fulfillment_id=f"o1+{number}", warehouse=warehouse, units=items)


def waiting(items: Units, warehouse: str = "north") -> orders.Backorder:
    return orders.Backorder(warehouse=warehouse, units=items)
