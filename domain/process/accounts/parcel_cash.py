"""Divide an order's cash on delivery among its parcels and their replacements. Amounts are in minor units.

Each parcel collects the price of its own goods, so the amounts do not depend on which parcel leaves first. The first
parcel also collects shipping, fees and digital goods, less what the customer pays in another way.
"""

from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from orderwright.domain.fulfillment import Fulfillment, Printout
from orderwright.domain.process.accounts.capture_amounts import gross_value, units_not_cancelled
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.returns import ParcelProblem, Return, ReturnCredited
from orderwright.domain.values import by_line, common_units, subtract_units

NO_PARCEL = 0
"""The number for units that are in no parcel."""


def shares(view: OrderView, contents: Mapping[int, Counter[int]] | None = None) -> dict[int, int]:
    """Return each parcel's amount by number, whatever became of it. `contents` replaces the units of some parcels."""
    amounts: dict[int, int] = {}
    kept = +units_not_cancelled(view)  # in a preview, the parcels still contain the cancelled units
    units = Counter[int]()
    for number in _parcels_in_sequence(view):
        units += (contents or {}).get(number) or by_line(view.fulfillments[number].units)
        amounts[number] = max(0, _total(view, units & kept, _paid_after(view, number)) - sum(amounts.values()))
    amounts[NO_PARCEL] = max(0, _total(view, kept, 0) - sum(amounts.values()))

    for receipt in view.process.receipts:
        rest = receipt.instead_of_cash
        # A carrier can have remitted only the cash of parcels that had left, so those come first.
        left = {n for n, parcel in view.fulfillments.items() if parcel.left_at and parcel.left_at < receipt.at}
        for number in sorted(amounts, key=lambda number: number not in left):
            if number not in receipt.ended_parcels:
                covered = min(rest, amounts[number])
                amounts[number] -= covered
                rest -= covered
    return amounts


def surplus_shares(view: OrderView) -> dict[int, int]:
    """Return, by parcel number, the cash for cancelled units that shipped anyway. `shares` does not include it."""
    amounts = {}
    accepted = [parcel.accepted for parcel in view.fulfillments.values() if parcel.accepted]
    for number, parcel in sorted(view.fulfillments.items()):
        if not parcel.sent_report:
            continue
        sent = parcel.as_shipped().units if parcel.sent_anyway else parcel.sent
        sent = subtract_units(sent, [units for each in accepted if each.source == number for units in each.units])
        if labels := _possible_labels(parcel):
            collected = [common_units(sent, subtract_units(label.units, parcel.units)) for label in labels]
            sent = max(collected, key=lambda units: by_line(units).total())
        before = sum(shares(view).values())
        view = replace(view, order=replace(view.order, cancelled=subtract_units(view.order.cancelled, sent)))
        amounts[number] = sum(shares(view).values()) - before
    return {number: amount for number, amount in amounts.items() if amount > 0}


def passed_on(view: OrderView, number: int, reshipped: Counter[int]) -> int:
    """Return the part of an undelivered parcel's amount that the replacements for the `reshipped` units collect."""
    if not reshipped:
        return 0
    other_goods = price(view, by_line(view.fulfillments[number].units) - reshipped)
    return max(0, shares(view)[number] - max(other_goods, claimed_cash(view, *claim_credits(view, number))))


def for_cancelled(view: OrderView, units: Counter[int], claim: int) -> int:
    """Return the unpaid cash for a replacement's cancelled units in a claim. A payment counts for the last claims."""
    earlier = [item.settlement for item in claims(view, NO_PARCEL) if item.settlement and item.opened.number < claim]
    rest = _cancelled_cash(view) - sum(_cancelled_price(view, by_line(settled.units)) for settled in earlier)
    return max(0, min(_cancelled_price(view, units), rest))


def cancelled_unpaid(view: OrderView) -> int:
    """Return the cash for a replacement's cancelled units that is neither paid nor passed on to another replacement."""
    settlements = [item.settlement for item in claims(view, NO_PARCEL) if item.settlement]
    resent = sum(for_cancelled(view, by_line(each.units), each.number) for each in settlements if each.replacement_id)
    units = by_line(view.order.cancelled) - reshipped_units(view, NO_PARCEL)
    return min(_cancelled_price(view, units), _cancelled_cash(view) - resent)


def reshipped_units(view: OrderView, number: int, *, before: int | None = None) -> Counter[int]:
    """Return the units that staff sent again after the parcel was undelivered, up to the claim number `before`."""
    since = view.fulfillments[number].undelivered_at if number else None
    units = Counter[int]()
    for item in claims(view, number):
        if item.opened.number == before:
            break
        if item.settlement and item.settlement.replacement_id and (since is None or item.settlement.at >= since):
            units += by_line(item.settlement.units)
    return units


def claimed_cash(view: OrderView, *credited: ReturnCredited) -> int:
    """Return the part of the claims' value that was unpaid cash. Every release stores only the rest as the `amount`."""
    if not view.placed.cash_on_delivery:
        return 0
    cash = 0
    for credit in credited:
        value = price(view, by_line(credit.units)) + credit.shipping + credit.order_fees - credit.fee
        cash += max(0, value - credit.deducted - credit.deducted_external - credit.amount.amount)
    return cash


def claim_credits(view: OrderView, *parcels: int) -> list[ReturnCredited]:
    """Return the credits of the claims for the order's own parcels with these numbers."""
    numbers = {item.opened.number for parcel in parcels for item in claims(view, parcel)}
    return [credit for credit in view.returns.credits if credit.order_id == view.order_id and credit.number in numbers]


def cash_only_credits(view: OrderView, number: int) -> list[ReturnCredited]:
    """Return the credits of a found parcel that consisted only of unpaid cash, which the parcel has now collected."""
    delivered_at = view.fulfillments[number].delivered_at
    if not (view.placed.cash_on_delivery and delivered_at):
        return []
    own = claim_credits(view, number)
    with_cash = [credit for credit in view.returns.credits if credit.at <= delivered_at and claimed_cash(view, credit)]
    if any(credit.amount.amount for credit in with_cash) and claimed_cash(view, *own) > shares(view).get(number, 0):
        return []  # another parcel's claim has refunded this one's advance payment
    return [credit for credit in own if credit in with_cash and not credit.amount.amount]


def void_credits(view: OrderView, *parcels: int) -> list[ReturnCredited]:
    """Return the credits whose goods the customer has since paid in full, so that they no longer count as refunded."""
    cash_only = [credit for number in parcels for credit in cash_only_credits(view, number)]
    return [credit for credit in cash_only if not (credit.deducted or credit.deducted_external)]


def effective_credits(view: OrderView) -> list[ReturnCredited]:
    void = void_credits(view, *view.fulfillments) if view.returns.credits else []
    return [credit for credit in view.returns.credits if credit not in void]


def has_arrived(view: OrderView, number: int) -> bool:
    """Return whether the parcel was delivered, or the customer has returned its goods or reported them as damaged."""
    parcel = view.fulfillments.get(number)
    if parcel is None or not parcel.has_left() or parcel.undelivered:
        return False
    if not parcel.handed_over:  # staff also use a return to restock a cancelled parcel that the customer refused
        return parcel.delivered or parcel.is_pickup()
    if parcel.delivered or any(item.reason == ParcelProblem.DAMAGED for item in claims(view, number)):
        return True
    returned = sum((item.received() for item in view.returns.by_number.values() if not item.claim), Counter[int]())
    others = [other for n, other in view.fulfillments.items() if n != number and other.handed_over]
    return bool((returned - by_line(units for other in others for units in other.units)) & by_line(parcel.units))


def collected(replacement: OrderView) -> int:
    """Return what a replacement's parcels have collected, and what staff have recorded instead."""
    if not replacement.placed.cash_on_delivery:
        return 0
    cash = sum(amount for number, amount in shares(replacement).items() if has_arrived(replacement, number))
    return cash + sum(receipt.amount.amount for receipt in replacement.process.receipts)


def claims(view: OrderView, number: int) -> list[Return]:
    items = view.returns.by_number.values()
    return [item for item in items if item.claim and (item.claim.parcel or NO_PARCEL) == number]


def price(view: OrderView, units: Counter[int]) -> int:
    """Return the price of the units. The lines of a replacement are free, so they divide its cash by their value."""
    placed = view.placed
    if not view.returns.link:
        return sum(line.amount * units[line.number] // line.quantity for line in placed.lines)
    cash = view.returns.link.to_collect or placed.cash_on_delivery
    value = sum((line.discount or 1) * units[line.number] // line.quantity for line in placed.lines)
    return cash * value // sum(line.discount or 1 for line in placed.lines)


def _possible_labels(parcel: Fulfillment) -> list[Printout]:
    """Return the documents that can have given the label its amount: the exported addresses, or else the packing slips.

    An old version counts until staff discard it, because a new download does not replace the label on the box.
    """
    with_units = [printout for printout in parcel.printouts if printout.units]
    return [printout for printout in with_units if printout.document == "address"] or with_units


def _cancelled_cash(view: OrderView) -> int:
    """Return the price of a replacement's cancelled units, less the recorded payments that its other units leave over."""
    recorded = sum(receipt.instead_of_cash for receipt in view.process.receipts)
    used = price(view, +units_not_cancelled(view)) - sum(shares(view).values())
    return max(0, _cancelled_price(view, by_line(view.order.cancelled)) - (recorded - used))


def _cancelled_price(view: OrderView, units: Counter[int]) -> int:
    """Return the price of a replacement's cancelled units, with the rounding remainder that its other units leave."""
    if not view.reports_cash():  # releases up to 0.11.0 stored amounts without the remainder
        return price(view, units)
    ordered = Counter({line.number: line.quantity for line in view.placed.lines})
    return price(view, ordered) - price(view, ordered - units)


def _total(view: OrderView, units: Counter[int], paid_afterward: int) -> int:
    """Return what the parcels with these units collect together."""
    placed = view.placed
    if view.returns.link or not units:
        return price(view, units)
    kept = units_not_cancelled(view)
    digital = Counter({line.number: kept[line.number] for line in placed.lines if line.digital})
    paid_otherwise = placed.settled_elsewhere() - placed.cash_on_delivery - paid_afterward
    return min(placed.cash_on_delivery, max(0, gross_value(placed, units | digital) - paid_otherwise))


def _paid_after(view: OrderView, number: int) -> int:
    """Return the outside payments that came too late to lower the parcel's amount."""
    left_at = view.fulfillments[number].left_at
    return sum(amount for at, amount in view.order.late_payments if left_at and left_at <= at)


def _parcels_in_sequence(view: OrderView) -> list[int]:
    """Return the physical parcels by number, except that those which cannot have collected the fees come last.

    Such a parcel left before a parcel with a lower number was cancelled. The boxes that a warehouse service split off
    a parcel take that parcel's place and precede it, so that a later box does not change their amounts.
    """
    parcels = {number: parcel for number, parcel in view.fulfillments.items() if parcel.warehouse()}
    sources = {split.parcel: number for number, parcel in parcels.items() for split in parcel.boxes}
    cancellations = {number: parcel.cancelled_at for number, parcel in parcels.items() if parcel.cancelled_at}

    def left_before_a_cancellation(number: int) -> bool:
        left_at = parcels[number].left_at
        place = sources.get(number, number)
        return left_at is not None and any(other < place and at > left_at for other, at in cancellations.items())

    remaining = [number for number, parcel in parcels.items() if not parcel.stood_down]
    remaining.sort(key=lambda number: (sources.get(number, number), number not in sources, number))
    return sorted(remaining, key=left_before_a_cancellation)
