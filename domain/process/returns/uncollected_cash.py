"""Find the parcels that were to be paid on delivery, but were lost or came back, so that nobody has paid for them.

Such a parcel is no sale, and its refund returns only what the customer paid in advance. A reshipped parcel does not
count, because its replacement collects the amount.
"""

from collections import Counter

from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.cash_on_delivery import due_for_parcel, may_have_paid_in_shop
from orderwright.domain.process.payments.refunds import refundable_units
from orderwright.domain.process.returns import eligibility
from orderwright.domain.returns import ReturnCredited


def is_unpaid_parcel(view: OrderView, number: int) -> bool:
    """Return whether the customer will never pay for a shipped parcel, so that no refund is due."""
    read = view.process.shop.last_read
    parcels = eligibility.shipped_parcels(view)
    if not view.placed.total.amount:
        return False
    if read is None:
        return bool(view.placed.cash_on_delivery and parcels[number].undelivered) and not may_have_paid_in_shop(view)
    if read.is_unpaid and (read.status == "cancelled" or parcels[number].undelivered == "returned"):
        return True
    return read.is_paid_on_delivery and all(parcel.undelivered for parcel in parcels.values())


def by_parcel(view: OrderView) -> dict[int, int]:
    """Return the amount that each unpaid parcel has not collected, by parcel number."""
    if view.returns.link or not view.placed.cash_on_delivery:
        return {}
    replaced = [item for item in view.returns.by_number.values() if item.settlement and item.settlement.replacement_id]
    reshipped = {item.claim.parcel for item in replaced if item.claim}
    unpaid = [n for n in eligibility.shipped_parcels(view) if n not in reshipped and is_unpaid_parcel(view, n)]
    return {number: due_for_parcel(view, number) for number in unpaid}


def claim_credits(view: OrderView) -> list[ReturnCredited]:
    """Return the refunds of the claims for unpaid parcels."""
    unpaid = by_parcel(view)
    claims = {number for number, item in view.returns.by_number.items() if item.claim and item.claim.parcel in unpaid}
    return [credit for credit in view.returns.credits if credit.order_id == view.order_id and credit.number in claims]


def to_withhold(view: OrderView, number: int) -> int:
    """Return the most that the refund of the return `number` must omit, because the customer never paid it."""
    claim = view.returns.by_number[number].claim
    return _not_withheld(view) if claim and claim.parcel in by_parcel(view) else 0


def require_collected(view: OrderView, quantities: Counter[int], *, shipping: bool) -> None:
    """Refuse a refund without a claim if it includes uncollected cash. Without units and shipping, it is for everything."""
    unpaid = [number for number, amount in by_parcel(view).items() if amount]
    if not unpaid:
        return
    if quantities or shipping:
        in_unpaid_parcels = sum((eligibility.unclaimed_units(view, number) for number in unpaid), Counter[int]())
        paid_units = refundable_units(view) - in_unpaid_parcels
        has_unpaid_units = bool((quantities - paid_units) & in_unpaid_parcels)
        has_unpaid_shipping = shipping and min(eligibility.shipped_parcels(view)) in unpaid
        if not ((has_unpaid_units or has_unpaid_shipping) and _not_withheld(view)):
            return
    raise CommandRefused(
        f"parcel {unpaid[0]} collected no cash on delivery, so this refund includes money that the customer never paid. "
        "Refund the parcel instead, which deducts that money, or select only what the customer has paid for",
        code="not_refundable",
    )


def _not_withheld(view: OrderView) -> int:
    """Return the uncollected cash that the refunds of claims have not deducted yet."""
    lines = view.placed.lines_by_number()
    remaining = sum(by_parcel(view).values())
    for credit in claim_credits(view):
        goods = sum(lines[each.line].amount * each.quantity // lines[each.line].quantity for each in credit.units)
        accounted = credit.amount.amount + credit.fee + credit.deducted + credit.deducted_external
        remaining -= max(0, goods + credit.shipping + credit.order_fees - accounted)
    return max(0, remaining)
