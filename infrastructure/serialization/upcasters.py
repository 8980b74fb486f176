"""Events as earlier formats had them, and what they are today: an upcaster for each, by stored name and schema number.

What is not here reads its earlier form as it is.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

import msgspec

from orderwright.domain.order.events import OrderPlaced, ShippingPolicy
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.values import Address, Money, OrderLine

_WRITE = msgspec.json.Encoder().encode


class _OrderPlaced1(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """With everything about the person in plain text."""

    order_id: str
    customer_id: str
    ship_to: Address
    lines: tuple[OrderLine, ...]
    shipping: Money
    total: Money
    payment_token: str
    policy: ShippingPolicy
    content_hash: str
    placed_at: datetime
    note: str = ""


_read_1 = msgspec.json.Decoder(_OrderPlaced1).decode


def _order_placed_1(data: bytes | str) -> OrderPlaced:
    former = _read_1(data)
    person = Person(customer_id=former.customer_id, ship_to=former.ship_to, note=former.note)
    return OrderPlaced(
        order_id=former.order_id,
        customer=former.customer_id,
        person=Sealed(owner="", text=_WRITE(person).decode()),
        country=former.ship_to.country,
        lines=former.lines,
        shipping=former.shipping,
        total=former.total,
        payment_token=former.payment_token,
        policy=former.policy,
        content_hash=former.content_hash,
        placed_at=former.placed_at,
    )


UPCASTERS: Mapping[tuple[str, int], Callable[[bytes | str], Any]] = {("OrderPlaced", 1): _order_placed_1}
