"""Tell the order that was paid for how much of its cash on delivery each replacement has yet to collect."""

from collections.abc import Iterable, Mapping
from datetime import datetime

from orderwright.domain.process.accounts import parcel_cash, payer
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.core.events import ReplacementCashChanged
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.returns.found_parcels import unneeded_replacements
from orderwright.domain.streams import process_stream


def report_replacement_cash(
    orders: Iterable[OrderView], originals: Iterable[OrderView], paid: OrderView, now: datetime
) -> Changes:
    """Return an event for each of the `orders` whose amount has changed. `originals` are the orders that they replace."""
    changed = {order.order_id: order for order in orders}
    known = {order.order_id: order for order in originals} | changed
    amounts = {order_id: _uncollected(order, known) for order_id, order in changed.items() if order.reports_cash()}
    events = tuple(
        ReplacementCashChanged(order_id=order_id, uncollected=paid.money(amount), at=now)
        for order_id, amount in amounts.items()
        if amount != paid.process.uncollected_by_replacements.get(order_id)
    )
    return ((process_stream(paid.order_id), events),) if events else ()


def _uncollected(view: OrderView, known: Mapping[str, OrderView]) -> int:
    """Return the cash that the replacement has neither collected nor passed on."""
    if _is_collected_by_found_parcel(view, known):
        return 0
    awaited = sum(cash for number, cash in parcel_cash.shares(view).items() if payer.is_awaited_parcel(view, number))
    return awaited + parcel_cash.cancelled_unpaid(view) + sum(payer.unpaid_cash(view).values())


def _is_collected_by_found_parcel(view: OrderView, known: Mapping[str, OrderView]) -> bool:
    """Return whether the cash comes from a parcel of an earlier order that was delivered after all."""
    original = known.get(view.returns.link.order_id) if view.returns.link else None
    if original is None:
        return False
    return view.order_id in unneeded_replacements(original) or _is_collected_by_found_parcel(original, known)
