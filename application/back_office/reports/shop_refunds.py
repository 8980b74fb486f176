"""Find the returns that staff settled without a refund because the connected shop refunds them."""

from collections.abc import Iterable

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.process import OrderView, extend
from orderwright.domain.process.accounts.approved_refunds import deductions
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.process.payments.refunds import price
from orderwright.domain.process.returns.eligibility import shipped_units
from orderwright.domain.returns import Resolution, ReturnSettled
from orderwright.domain.values import by_line


def returns_refunded_in_shop(order_id: str, history: Iterable[RecordedEvent]) -> dict[int, dict[int, int]]:
    """Return the refunds in minor units by return number, under the position of the event that completed them.

    That event is the settlement or the shop's refund, whichever came later. Later commands do not change the result.
    """
    events = sorted(history, key=lambda recorded: recorded.position)
    if not any(isinstance(recorded.event, ShopRefundRecorded) for recorded in events):
        return {}
    last_of_command = {recorded.meta.command_id: recorded for recorded in events}
    view = OrderView(order_id=order_id)
    refunded: dict[int, int] = {}
    by_position = {}
    position = 0
    for recorded in events:
        view = extend(view, recorded.stream, [recorded.event])
        if isinstance(recorded.event, ReturnSettled | ShopRefundRecorded):
            position = recorded.position
        if position and last_of_command[recorded.meta.command_id] is recorded:
            by_position[position] = _newly_refunded(view, refunded)
            refunded |= by_position[position]
            position = 0
    return by_position


def _newly_refunded(view: OrderView, refunded: dict[int, int]) -> dict[int, int]:
    """Assign the shop's unexplained refunds to the returns whose goods they cover, or that such a refund opened."""
    shop = view.process.shop
    deducted = deductions(view).own
    available = shop.unexplained_refunds() - deducted - sum(refunded.values())
    found = {}
    for number, item in view.returns.billed().items():
        settled = item.settlement
        if available <= 0 or number in refunded or not settled or settled.resolution is not Resolution.NONE:
            continue
        value = price(view, settled.units)
        is_covered = available >= value - len(settled.units)  # the shop rounds each line differently
        if is_covered or shop.is_connector(item.opened.by):
            is_whole_order = by_line(settled.units) == shipped_units(view)  # its refund can include shipping
            found[number] = available if is_whole_order else min(available, value)
            available -= found[number]
    return found
