"""Shared test data: an order of three cups and a pot for EUR 40.00, plus EUR 4.99 shipping."""

from datetime import UTC, datetime, timedelta

from msgspec import json

from orderwright.domain import order as orders
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.values import Address, Money, OrderLine, Units

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
LATER = NOON + timedelta(hours=1)
CUPS = OrderLine(number=1, sku="cup", quantity=3, amount=1000)
POT = OrderLine(number=2, sku="pot", quantity=1, amount=3000)
OSLO = Address(name="Ada", street="Street 1", city="Oslo", country="NO")


def example_personal_data(note: str = "") -> Sealed:
    """Return the example customer's personal data, unencrypted."""
    person = Person(customer_id="c1", ship_to=OSLO, note=note)
    return Sealed(owner="", text=json.encode(person).decode())


ADA = example_personal_data()


def eur(amount: int) -> Money:
    return Money(amount=amount, currency="EUR")


def an_order(
    *lines: OrderLine,
    order_id: str = "o1",
    shipping: int = 499,
    policy: orders.ShippingPolicy = orders.ShippingPolicy.PARTIAL,
    total: int | None = None,
    content_hash: str = "h1",
    note: str = "",
) -> orders.OrderPlaced:
    lines = lines or (CUPS, POT)
    return orders.OrderPlaced(
        order_id=order_id,
        customer="c1",
        person=example_personal_data(note),
        country="NO",
        lines=lines,
        shipping=eur(shipping),
        total=eur(sum(line.amount for line in lines) + shipping if total is None else total),
        payment_token="tok",
        policy=policy,
        content_hash=content_hash,
        placed_at=NOON,
    )


def units(line: OrderLine, quantity: int | None = None) -> Units:
    return Units(line=line.number, sku=line.sku, quantity=line.quantity if quantity is None else quantity)


def assigned(number: int, *items: Units, warehouse: str = "north") -> orders.Assignment:
    return orders.Assignment(fulfillment_id=f"o1+{number}", warehouse=warehouse, units=items)


def waiting(items: Units, warehouse: str = "north") -> orders.Backorder:
    return orders.Backorder(warehouse=warehouse, units=items)
