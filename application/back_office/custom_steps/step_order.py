"""The order as a custom step receives it."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from orderwright.application.pipeline.queries.customer import Customer, customer_of
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import StepSubject
from orderwright.domain.personal import Person
from orderwright.domain.public_model import PublicModel
from orderwright.domain.values import by_line
from orderwright.domain.variations import named_sku


@dataclass(frozen=True, slots=True, kw_only=True)
class StepLine(PublicModel):
    """The units of one order line that a custom step covers. Amounts are in minor units, for all of these units.

    Attributes:
        number: The line's number in the order, from 1.
        line_id: The shop's own ID of the line.
        amount: The price after the line's discount, including its tax.
        text: The personalization, such as an engraving. A component has that of its bundle.
        bundle: For a component of a bundle, the bundle's SKU.
        bundle_line: The number of that bundle's line.
        bundle_line_id: The shop's own ID of that line.
    """

    number: int
    line_id: str | None
    sku: str
    name: str
    quantity: int
    amount: int
    tax: int
    discount: int
    digital: bool
    text: str = field(repr=False)
    bundle: str | None = None
    bundle_line: int | None = None
    bundle_line_id: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class StepOrder(PublicModel):
    """An order as the functions of a `CustomStep` receive it. Amounts are in minor units of `currency`.

    Attributes:
        lines: The units that are not cancelled. For `run` and `undo` before `dispatch`, those of the parcel.
        total: The total as ordered.
        shipping: The shipping cost as ordered.
        country: The destination country.
        service: The shipping method: `standard`, `express` or `pick-up`.
        parcel: The parcel's number, for `run` and `undo` before `dispatch`.
        warehouse: That parcel's warehouse.
        customer: The personal data, if the step has `personal_data=True` and the customer is not erased.
        results: The data of the steps at earlier points, by name. `undo` also gets that of its own step.
    """

    order_id: str
    lines: tuple[StepLine, ...]
    total: int
    shipping: int
    currency: str
    country: str
    service: str
    channel: str
    tags: tuple[str, ...]
    placed_at: datetime
    parcel: int | None
    warehouse: str | None
    customer: Customer | None
    results: dict[str, dict[str, Any]] = field(repr=False)


def step_order(subject: StepSubject, person: Person | None, *, personal_data: bool) -> StepOrder:
    """Build the order from decrypted data. `person` is None if the customer is erased."""
    placed = subject.placed
    quantities = by_line(subject.units)
    texts = placed.line_texts(person)
    bundles = {bundle.line.number: bundle.line for bundle in placed.bundles}
    lines = [
        StepLine(
            number=line.number,
            line_id=line.line_id or None,
            sku=decode_id(named_sku(line)),
            name=line.name,
            quantity=quantity,
            amount=(line.amount - line.share) * quantity // line.quantity,
            tax=line.tax * quantity // line.quantity,
            discount=line.discount * quantity // line.quantity,
            digital=line.digital,
            text=texts.get(line.bundle or line.number, ""),
            bundle=decode_id(named_sku(bundles[line.bundle])) if line.bundle in bundles else None,
            bundle_line=line.bundle or None,
            bundle_line_id=bundles[line.bundle].line_id or None if line.bundle in bundles else None,
        )
        for line in placed.lines
        if (quantity := quantities[line.number])
    ]
    return StepOrder(
        order_id=decode_id(placed.order_id),
        lines=tuple(lines),
        total=placed.total.amount,
        shipping=placed.shipping.amount,
        currency=placed.total.currency,
        country=subject.country,
        service=placed.service.value,
        channel=placed.channel,
        tags=placed.tags,
        placed_at=placed.placed_at,
        parcel=subject.parcel or None,
        warehouse=subject.warehouse or None,
        customer=customer_of(person, placed) if person and personal_data else None,
        results={name: msgspec.json.decode(str(text)) for name, text in subject.results.items()},
    )
