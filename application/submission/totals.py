"""The money of a submission: whether its parts make the total, and what each of them bears of the order's own tax and discount.

An event has neither: there the lines, the shipping and the fees make the total, so whatever is captured or cancelled by the line is right to the cent.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from orderwright.application.submission.errors import FieldError
from orderwright.application.submission.schema import OrderSubmission

_SHOWN = 10**12
"""A number of more digits may be a card's, and a refusal repeats none."""


class Shares(NamedTuple):
    """What is added to the lines, to the shipping and to the fees; negative where the discount is larger."""

    lines: list[int]
    shipping: int
    fees: list[int]


def problems_of_money(order: OrderSubmission) -> Iterator[FieldError]:
    """What does not add up, and a payment that is missing."""
    fees = sum([fee.amount for fee in order.fees]) if order.fees else 0
    parts = sum([line.amount for line in order.lines]) + order.shipping + fees + order.tax - order.discount
    if parts != order.total:
        yield FieldError(field="total", reason=_difference(order, parts))
    settled = sum([part.amount for part in order.settled]) if order.settled else 0
    if settled > order.total:
        yield FieldError(field="settled", reason="is more than the total")
    if order.payment is None and settled < order.total:
        yield FieldError(field="payment", reason="is missing, and there is something to pay")


def _difference(order: OrderSubmission, parts: int) -> str:
    off = order.total - parts
    if max(parts, order.total, -parts) >= _SHOWN:
        return "must be the sum of its parts: all lines, shipping, fees and tax, less the discount"
    reason = f"the parts make {parts}, total says {order.total}: {abs(off)} {'more' if off > 0 else 'less'}"
    if order.tax == -off:
        return f"{reason}, as much as tax; if the amounts contain it already, leave it out or give it with the lines"
    if order.discount == off:
        return (
            f"{reason}, as much as discount; if it is off the amounts already, leave it out or give it with the lines"
        )
    return reason


def shared_out(order: OrderSubmission) -> Shares:
    """By the amounts of the lines. What a discount exceeds them by comes off the shipping, then off the fees; goods for nothing bear no tax."""
    amounts = [line.amount for line in order.lines]
    fees = [fee.amount for fee in order.fees]
    extra = order.tax - order.discount
    if extra == 0:
        return Shares([0] * len(amounts), 0, [0] * len(fees))
    of_lines = max(extra, -sum(amounts)) if any(amounts) else 0
    of_shipping = max(extra - of_lines, -order.shipping)
    return Shares(spread(of_lines, amounts), of_shipping, spread(extra - of_lines - of_shipping, fees))


def spread(amount: int, over: Sequence[int]) -> list[int]:
    """The amount in proportion to these, to the cent: the largest remainders get what is left. Nothing loses more than it has."""
    whole, sign = sum(over), -1 if amount < 0 else 1
    if not amount:
        return [0] * len(over)
    parts = [divmod(abs(amount) * one, whole) for one in over]
    left = abs(amount) - sum([part for part, _ in parts])
    first = set(sorted(range(len(parts)), key=lambda place: -parts[place][1])[:left])
    return [sign * (part + (place in first)) for place, (part, _) in enumerate(parts)]
