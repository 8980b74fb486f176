"""Match the shipped units that staff refunded or restocked in the shop to the returns of the order and its replacements.

A restock belongs to an open return, or else opens one. The shop's refund form restocks by default, also if the goods
are lost or still with the customer. So staff must receive that return, unless `follow_stock` trusts the shop.

A refund belongs to an open return if it names the return's units. It settles the return once they have arrived.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from orderwright.application.back_office.returns.commands import ApproveReturn, CreateReturn
from orderwright.application.connectors.shops.api import OrderSnapshot, Refund
from orderwright.application.connectors.shops.draft import Draft
from orderwright.application.connectors.shops.shipments import has_new_report, unreported_units
from orderwright.domain.bundles import as_ordered, component_units
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.core.context import after
from orderwright.domain.process.core.shop_connection import ShopLine
from orderwright.domain.process.payments.earlier_refunds import undeducted_refunds
from orderwright.domain.process.payments.refunds import refunded_units
from orderwright.domain.process.returns import eligibility, refund_coverage
from orderwright.domain.process.shops.changes import rounding_tolerance
from orderwright.domain.returns import Resolution, Return, ReturnRefundedInShop, ReturnRestockedInShop, ReturnStatus
from orderwright.domain.streams import returns_stream
from orderwright.domain.values import by_line


class _Place(NamedTuple):
    """Units of `view` that are in its open return `item`, or else with the customer.

    `units` has their quantities by the ID of the shop's line, and then by our line number.
    """

    view: OrderView
    item: Return | None
    units: dict[str, Counter[int]]


def follow_restocks(draft: Draft, order: OrderSnapshot, *, is_trusted: bool) -> tuple[ShopLine, ...]:
    """Record the shipped units that were restocked since the last read, unless they have already been received.

    Return all units that the shop has restocked.
    """
    if not order.restocked:
        return draft.last_read.restocked
    restocked_before = Counter({line.id: line.quantity for line in draft.last_read.restocked})
    places = [_place(draft, view, item, _not_back(item)) for view, item in _open_returns(draft)]
    places += [_place(draft, view, None, eligibility.returnable_units(view)) for view in _orders(draft)]
    back = draft.shipped() - _totals(places)
    new = (Counter(order.restocked) - restocked_before) & (_taken_back(draft, order) - back)
    is_trusted = is_trusted and not has_new_report(draft)  # staff may have meant to cancel unshipped units
    for place, quantities in _distribute(new, places):
        _record_restock(draft, place, quantities, is_trusted=is_trusted and not _may_be_other_goods(place, places))
    lines = [line for line in order.lines if order.restocked.get(line.id)]
    return tuple(ShopLine(id=line.id, sku=line.sku, quantity=order.restocked[line.id]) for line in lines)


def follow_refunds(draft: Draft, order: OrderSnapshot, new_refund: int, *, explained: int) -> int:
    """Record the refunds that are for the units of open returns, and return their amount.

    `new_refund` was refunded since the last read. An older refund counts only if it can be for no other units.
    `explained` is the part of all refunds that has repaid debt.
    """
    returns = sorted(_open_returns(draft), key=lambda pair: not _is_restocked(draft, pair[1]))
    if not (returns and order.refunds):
        return 0
    places = [_place(draft, view, item, by_line(item.opened.units) - _refunded(item)) for view, item in returns]
    taken_back = _taken_back(draft, order)
    matched = _totals([_place(draft, view, item, _refunded(item)) for view, item in returns])
    unmatched = _without_debt(draft, order, new_refund) - matched
    restocked = _totals([place for place in places if place.item and _is_restocked(draft, place.item)])
    certain = taken_back - (draft.shipped() - _totals(places))
    quantities = (unmatched & (_newly_named(order, new_refund) | restocked)) | certain
    available = unassigned_refunds(draft, explained=explained)
    total = 0
    for place, units in _distribute(quantities, places):
        total += _record_refund(draft, order, place, units, available - total)
    return total


def refunded_for_other_goods(draft: Draft, order: OrderSnapshot, new_refund: int) -> int:
    """Return the part of a new refund that names shipped units for which staff have approved no refund here."""
    return sum(_paid_for(order.refunds, _newly_named(order, new_refund) & _without_debt(draft, order, new_refund)))


def has_repayment_only_here(draft: Draft) -> bool:
    """Return whether staff have repaid goods of an order that is paid later, and the shop shows no refund for that.

    The shop's refund of such an order sends no money, so staff may enter one only to record their repayment.
    """
    if not draft.last_read.is_paid_later:
        return False
    account = outside_account(draft.initial)
    in_shop = max(draft.last_read.explained, draft.initial.process.settled_by_connector)
    return account.cleared - account.overpaid - in_shop > rounding_tolerance(draft.view)


def may_name_other_units(draft: Draft, order: OrderSnapshot, new_refund: int) -> bool:
    """Return whether a new refund that counts for units refunded here can be for other units of the same lines."""
    refunded_here = draft.totals(eligibility.units_of(draft.view, refunded_units(draft.view)))
    without_debt = _without_debt(draft, order, new_refund)
    others = draft.shipped() - refunded_here - without_debt
    return bool((_newly_named(order, new_refund) - without_debt) & others)


def refunded_for_cancelled_units(draft: Draft, order: OrderSnapshot) -> int:
    """Return what the shop has refunded for the units of a line beyond all those that have shipped or will."""
    kept = draft.kept()
    for_goods, _ = _paid_for(order.refunds, Counter({line.id: line.refunded for line in order.lines}) - kept)
    return for_goods


def unassigned_refunds(draft: Draft, *, explained: int) -> int:
    """Return the shop's refunds that neither a debt nor a return accounts for."""
    just_explained = explained - draft.last_read.explained
    for_returns = sum(item.shop_refund.amount.amount for _, item in _open_returns(draft) if item.shop_refund)
    return undeducted_refunds(draft.view) - just_explained - for_returns


def has_goods_with_customer(draft: Draft) -> bool:
    """Return whether shipped goods are neither refunded nor on the needs-attention list as undelivered or received."""
    parcels = eligibility.shipped_parcels(draft.view)
    undelivered = [eligibility.unclaimed_units(draft.view, n) for n, parcel in parcels.items() if parcel.undelivered]
    received = [item.received() for item in draft.view.returns.billed().values() if not item.settlement]
    settled = [
        item.reserved()
        for item in draft.view.returns.billed().values()
        if item.settlement and item.settlement.resolution is Resolution.REFUND
    ]
    accounted = eligibility.units_of(draft.view, sum([*undelivered, *received, *settled], Counter[int]()))
    return bool(draft.shipped() - draft.totals(accounted))


def restocked_parcels(draft: Draft, order: OrderSnapshot) -> Iterator[int]:
    """Yield the parcels that came back, that the shop has restocked, and for which the customer is owed nothing."""
    view = draft.view
    in_returns = sum((item.reserved() for item in view.returns.billed().values()), Counter[int]())
    restocked = Counter(order.restocked) & _taken_back(draft, order)
    restocked -= draft.totals(eligibility.units_of(view, in_returns))
    is_refused = order.is_paid_on_delivery and order.status == "cancelled" and not order.reserved
    for number, coverage in refund_coverage.of_undelivered_parcels(view).items():
        units = draft.totals(eligibility.units_of(view, coverage.unresolved))
        is_refunded = not coverage.uncovered and units <= restocked
        if units and view.fulfillments[number].undelivered == "returned" and (is_refused or is_refunded):
            restocked -= units
            yield number


def _orders(draft: Draft) -> list[OrderView]:
    """Return the order and its replacements, with the changes so far."""
    return [draft.view, *(after(view, draft.changes) for view in draft.context.linked.values())]


def _open_returns(draft: Draft) -> list[tuple[OrderView, Return]]:
    return [(view, item) for view in _orders(draft) for item in view.returns.billed().values() if item.is_open()]


def _place(draft: Draft, view: OrderView, item: Return | None, quantities: Counter[int]) -> _Place:
    """Group the units by the shop's line. A replacement has the line numbers of the order that was paid for."""
    ordered = by_line(as_ordered(view.placed.bundles, eligibility.units_of(view, quantities)))
    shipped = draft.by_shop_line(eligibility.units_of(draft.view, eligibility.shipped_units(draft.view)))
    units = {line_id: Counter({n: ordered[n] for n in numbers if ordered[n]}) for line_id, numbers in shipped.items()}
    return _Place(view, item, units)


def _totals(places: Sequence[_Place]) -> Counter[str]:
    totals = Counter[str]()
    for place in places:
        totals += {line_id: numbers.total() for line_id, numbers in place.units.items()}
    return totals


def _distribute(quantities: Counter[str], places: Sequence[_Place]) -> Iterator[tuple[_Place, Counter[int]]]:
    """Fill the places in turn. Yield each with only the units that it got, and those by component line."""
    rest = quantities.copy()
    for place in places:
        taken = dict[str, Counter[int]]()
        for line_id, numbers in place.units.items():
            for number, quantity in numbers.items():
                if count := min(quantity, rest[line_id]):
                    taken.setdefault(line_id, Counter())[number] = count
                    rest[line_id] -= count
        if taken:
            ordered = sum(taken.values(), Counter[int]())
            yield place._replace(units=taken), by_line(component_units(place.view.placed.bundles, ordered.items()))


def _taken_back(draft: Draft, order: OrderSnapshot) -> Counter[str]:
    """Return the shipped units that the shop's refunds name, by the ID of the shop's line."""
    units = Counter(order.returned) | Counter(order.restocked)
    shipped = draft.shipped()
    unreported = unreported_units(draft, order)
    for line in order.lines:
        if line.refunded:  # the platform does not say which units it refunded, so unshipped units count first
            units[line.id] = shipped[line.id] - unreported[line.id] - (line.quantity - line.refunded)
    return +units


def _without_debt(draft: Draft, order: OrderSnapshot, new_refund: int) -> Counter[str]:
    """Return the refunded shipped units, except those whose refund staff have approved here.

    A refund that was made after all debts had been repaid is for none of those, unless it can be the shop's record of
    that repayment.
    """
    view = draft.view
    taken_back = _taken_back(draft, order)
    units = taken_back - draft.totals(eligibility.units_of(view, refunded_units(view)))
    repayments = draft.initial.process.repayments
    is_after_repayment = repayments and order.refunds and order.refunds[-1].at > repayments[-1].at
    if is_after_repayment and outside_account(draft.initial).uncleared <= 0 and not has_repayment_only_here(draft):
        units |= taken_back & _newly_named(order, new_refund)
    return units


def _not_back(item: Return) -> Counter[int]:
    return item.outstanding() - item.restocked_only_in_shop()


def _is_restocked(draft: Draft, item: Return) -> bool:
    return item.shop_restock is not None or draft.view.process.shop.is_connector(item.opened.by)


def _refunded(item: Return) -> Counter[int]:
    return by_line(item.shop_refund.units if item.shop_refund else ())


def _may_be_other_goods(place: _Place, places: Sequence[_Place]) -> bool:
    """Return whether unannounced units can belong to another order, such as an exchange for another size."""
    others = [other for other in places if other.item is None and other.view.order_id != place.view.order_id]
    return place.item is None and bool(_totals([place]) & _totals(others))


def _record_restock(draft: Draft, place: _Place, quantities: Counter[int], *, is_trusted: bool) -> None:
    view = place.view
    order_id = decode_id(view.order_id)
    item = place.item
    number = item.opened.number if item else view.returns.next_number()
    try:
        if item is None:
            ordered = sum(place.units.values(), Counter[int]())
            draft.add(CreateReturn(order_id, lines=dict(ordered), override_window=True).decide(view, draft.context))
        elif item.status is ReturnStatus.REQUESTED and not item.label.requested:  # an approval would buy the label
            draft.add(ApproveReturn(order_id, number=number).decide(view, draft.context))
    except CommandRefused as refusal:
        draft.conflict(f"shipped units were restocked in the shop, but {refusal.reason}")
        return
    if item:
        quantities += item.received() + item.restocked_only_in_shop()
        is_trusted = is_trusted and not item.restocked_only_in_shop()  # staff have yet to confirm the earlier units
    units = eligibility.units_of(view, quantities)
    restock = ReturnRestockedInShop(number=number, units=units, is_trusted=is_trusted, at=draft.context.now)
    draft.add(((returns_stream(view.order_id), (restock,)),))


def _newly_named(order: OrderSnapshot, new_refund: int) -> Counter[str]:
    """Return the units of the latest refunds that add up to this amount. With a pending refund, they are unknown."""
    units = Counter[str]()
    for refund in () if order.pending_refunds else reversed(order.refunds):
        new_refund -= refund.amount
        if new_refund < 0:
            break
        if refund.amount:
            units += {line_id: line.quantity for line_id, line in refund.lines.items()}
    return units


def _record_refund(draft: Draft, order: OrderSnapshot, place: _Place, quantities: Counter[int], limit: int) -> int:
    """Record the refund of these units of an open return, unless its money has paid another debt. Return the amount."""
    view = place.view
    earlier = place.item.shop_refund if place.item else None
    for_goods, shipping = _paid_for(order.refunds, _totals([place]))
    if any(item.shop_refund and item.shop_refund.shipping for _, item in _open_returns(draft)):
        shipping = 0
    shipping = min(shipping, max(0, limit - for_goods))
    if not (place.item and 0 < for_goods <= limit + rounding_tolerance(draft.view)):
        return 0
    refund = ReturnRefundedInShop(
        number=place.item.opened.number,
        units=eligibility.units_of(view, _refunded(place.item) + quantities),
        amount=view.money(for_goods + shipping + (earlier.amount.amount if earlier else 0)),
        shipping=shipping + (earlier.shipping if earlier else 0),
        by=draft.context.actor,
        at=draft.context.now,
    )
    draft.add(((returns_stream(view.order_id), (refund,)),))
    return for_goods + shipping


def _paid_for(refunds: Sequence[Refund], quantities: Counter[str]) -> tuple[int, int]:
    """Return what the latest refunds of these units paid for them, and for shipping."""
    rest = quantities.copy()
    for_goods = 0
    shipping = 0
    for refund in reversed(refunds):
        named = Counter({line_id: line.quantity for line_id, line in refund.lines.items()}) & rest
        if not named:
            continue
        rest -= named
        value = sum(refund.lines[key].amount * count // refund.lines[key].quantity for key, count in named.items())
        listed = refund.shipping + sum(line.amount for line in refund.lines.values())
        paid = min(refund.amount, listed)  # staff can withhold a fee from the refund's total
        for_goods += value * paid // max(1, listed)
        shipping += refund.shipping * paid // max(1, listed)
    return (0, 0) if rest else (for_goods, shipping)
