"""Upcasters: functions that convert a stored event from an older schema version to the current version.

If an older version has no upcaster, the decoder loads the stored JSON directly into the current event class.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

import msgspec

from orderwright.domain.order.events import OrderPlaced, ShippingPolicy
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Address, Money, OrderLine

_WRITE = msgspec.json.Encoder().encode


@redact_repr("customer_id", "payment_token", "note")
class _OrderPlaced1(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Version 1 of `OrderPlaced`, which stored personal data unencrypted."""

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
    old = _read_1(data)
    person = Person(customer_id=old.customer_id, ship_to=old.ship_to, note=old.note)
    return OrderPlaced(
        order_id=old.order_id,
        customer=old.customer_id,
        person=Sealed(owner="", text=_WRITE(person).decode()),
        country=old.ship_to.country,
        lines=old.lines,
        shipping=old.shipping,
        total=old.total,
        payment_token=old.payment_token,
        policy=old.policy,
        content_hash=old.content_hash,
        placed_at=old.placed_at,
    )


UPCASTERS: Mapping[tuple[str, int], Callable[[bytes | str], Any]] = {("OrderPlaced", 1): _order_placed_1}
