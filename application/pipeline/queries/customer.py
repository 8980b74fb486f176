"""The personal data of an order, as the API and custom steps present it."""

from dataclasses import dataclass

from orderwright.domain.order import OrderPlaced
from orderwright.domain.personal import Person
from orderwright.domain.public_model import PublicModel
from orderwright.domain.values import Address


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class Customer(PublicModel):
    """The personal data of an order. Its `repr` shows no fields, which keeps them out of logs."""

    customer_id: str | None
    email: str | None
    phone: str | None
    ship_to: Address | None
    bill_to: Address | None
    note: str
    gift_message: str
    line_texts: dict[int, str]
    """Personalization, such as an engraving, by line number."""
    fields: dict[str, str]


def customer_of(person: Person, placed: OrderPlaced) -> Customer:
    """Return the public form of decrypted personal data."""
    return Customer(
        customer_id=person.customer_id or None,
        email=person.email or None,
        phone=person.phone or None,
        ship_to=person.ship_to if person.ship_to.street else None,
        bill_to=person.bill_to,
        note=person.note,
        gift_message=person.gift_message,
        line_texts=placed.line_texts(person),
        fields=dict(person.fields),
    )
