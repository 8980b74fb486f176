"""Open a return for shipped units that staff have refunded and restocked in the shop.

A restock in the shop adds no stock here, because its refund form restocks by default, also if the goods are lost or
still with the customer. The return is on the needs-attention list until staff receive or cancel it.
"""

from collections import Counter

from orderwright.application.returns.commands import CreateReturn
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.draft import Draft
from orderwright.application.shops.shipments import unreported_units
from orderwright.domain.process.core.shop_connection import ShopLine
from orderwright.domain.process.returns import eligibility


def follow_restocks(draft: Draft, order: OrderSnapshot) -> None:
    """Open one return for the shipped units that were restocked since the last read, and are in no return yet."""
    if not order.restocked:
        return
    restocked_before = Counter({line.id: line.quantity for line in draft.last_read.restocked})
    shipped = draft.shipped()
    unreported = unreported_units(draft, order)
    returnable = draft.by_shop_line(eligibility.units_of(draft.view, eligibility.returnable_units(draft.view)))
    to_return = Counter[int]()
    restocked_now = []
    for line in order.lines:
        restocked = order.restocked.get(line.id, 0)
        if not restocked:
            continue
        restocked_now.append(ShopLine(id=line.id, sku=line.sku, quantity=restocked))
        returnable_by_number = returnable.get(line.id, Counter())
        taken_back = restocked
        if line.refunded:  # the platform does not say which units it refunded, so unshipped units count first
            taken_back = shipped[line.id] - unreported[line.id] - (line.quantity - line.refunded)
        in_returns = shipped[line.id] - returnable_by_number.total()
        count = min(restocked - restocked_before[line.id], taken_back - in_returns)
        if count > 0:
            to_return.update(list(returnable_by_number.elements())[:count])
    draft.update_read(restocked=tuple(restocked_now))
    if to_return:
        refusal = draft.run(CreateReturn, lines=dict(to_return), override_window=True)
        if refusal:
            draft.conflict(f"shipped units were restocked in the shop, but {refusal.reason}")
