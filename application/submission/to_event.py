"""From a submission to the order's first event, with everything about people sealed.

The content hash says whether two submissions under one key are the same order, for as long as orders are kept. So it is made of
what the document means, not of its bytes: keys in a fixed order, and nothing of a field that has its default value, be it written
out or left out. A field that is added to the schema later therefore leaves the hashes of old orders as they are. What the shop's programs may
say of an order in different ways is no part of it. The event holds what the customer's key makes of it, which tells nobody else anything.
"""

from datetime import datetime
from hashlib import sha256
from itertools import count

import orjson

from orderwright.application.ports.encryption import CustomerKey, unsealed
from orderwright.application.submission.schema import Line, OrderSubmission, ShipTo
from orderwright.application.submission.totals import shared_out
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Fee, OrderPlaced, SettledElsewhere
from orderwright.domain.order.events import MoreLetters
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.values import Address, Money, OrderLine

_SAID_IN_PASSING = {"channel", "language", "tags", "fields"}


def content_hash(order: OrderSubmission) -> str:
    """SHA-256 of the canonical form."""
    content = order.model_dump(exclude=_SAID_IN_PASSING, exclude_defaults=True)
    return sha256(orjson.dumps(content, option=orjson.OPT_SORT_KEYS)).hexdigest()


def who(order: OrderSubmission) -> CustomerIdentity:
    """Whose key the order needs."""
    return CustomerIdentity(
        customer_id=order.customer_id or "", order_id=keys.encode_id(order.order_id), email=order.email or ""
    )


def to_placed(
    order: OrderSubmission, now: datetime, key: CustomerKey | None = None, letters: tuple[MoreLetters, ...] = ()
) -> OrderPlaced:
    """The event, placed `now`, with the inner forms of its keys; sealed by `key`, or by nobody."""
    person, digest, shares = _person(order), content_hash(order), shared_out(order)
    return OrderPlaced(
        order_id=keys.encode_id(order.order_id),
        customer=key.owner if key else person.customer_id,
        person=key.seal_person(person) if key else unsealed(person),
        country=person.ship_to.country,
        lines=tuple([_line(*line) for line in zip(count(1), order.lines, shares.lines, strict=False)]),
        shipping=Money(amount=order.shipping + shares.shipping, currency=order.currency),
        total=Money(amount=order.total, currency=order.currency),
        payment_token=order.payment.token if order.payment else "",
        policy=order.shipping_policy,
        content_hash=key.digest(digest) if key else digest,
        placed_at=now,
        tax=order.tax,
        discount=order.discount,
        fees=tuple(
            [Fee(name=fee.name, amount=fee.amount + share) for fee, share in zip(order.fees, shares.fees, strict=True)]
        ),
        settled=tuple([SettledElsewhere(by=part.by, amount=part.amount) for part in order.settled]),
        service=order.service,
        not_before=order.not_before,
        ordered_at=order.ordered_at,
        channel=order.channel or "",
        language=order.language or "",
        tags=order.tags,
        letters=letters,
    )


def _line(number: int, line: Line, share: int) -> OrderLine:
    return OrderLine(
        number=number,
        sku=keys.encode_id(line.sku),
        quantity=line.quantity,
        amount=line.amount + share,
        name=line.name or "",
        tax=line.tax,
        discount=line.discount,
        share=share,
        weight_g=line.weight_g,
        digital=line.digital,
    )


def _person(order: OrderSubmission) -> Person:
    ship_to = order.ship_to or order.bill_to
    if ship_to is None:
        raise CommandRefused("is missing", field="ship_to")
    return Person(
        ship_to=to_address(ship_to),
        customer_id=order.customer_id or "",
        email=order.email or "",
        phone=order.phone or "",
        bill_to=to_address(order.bill_to) if order.bill_to and order.bill_to != ship_to else None,
        note=order.note or "",
        gift_message=order.gift_message or "",
        line_texts=tuple([(number, line.text) for number, line in enumerate(order.lines, start=1) if line.text]),
        fields=tuple(order.fields.items()),
    )


def to_address(place: ShipTo) -> Address:
    """As events have it."""
    return Address(
        name=place.name,
        street=place.street,
        city=place.city,
        country=place.country,
        region=place.region,
        postal_code=place.postal_code,
        company=place.company,
        street2=place.street2,
    )
