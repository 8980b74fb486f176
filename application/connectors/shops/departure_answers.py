"""Answer "Have the goods left?" for many orders. Each order gets its own command and transaction."""

from collections.abc import Iterator
from dataclasses import dataclass

from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft, without_question_holds
from orderwright.application.pipeline.commands.command import CommandContext, OrderCommand
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections.attention_rows import AttentionRows, PageRequest, Position
from orderwright.domain.order import HoldReleased
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.context import Changes
from orderwright.domain.process.shops.changes import departure_questions, open_conflicts

PAGE_SIZE = 50


@dataclass(frozen=True, kw_only=True)
class DenyGoodsLeft(OrderCommand):
    """Release the holds that ask whether the goods have left, so that the goods ship from here. Other holds stay."""

    operation = "goods-not-left"
    records = (HoldReleased,)

    def decide(self, view: OrderView, context: CommandContext) -> Changes:
        return without_question_holds(view, context).changes


def answer(order_id: str, *, have_left: bool) -> OrderCommand:
    return ConfirmGoodsLeft(order_id) if have_left else DenyGoodsLeft(order_id)


def asked_orders(rows: AttentionRows, store: EventReader) -> Iterator[OrderView]:
    """Yield the orders with that question. Omit those whose item offers a third answer, which needs a review."""
    seen: set[str] = set()
    after = None
    while page := rows.order_items().page(PageRequest(Kind.SHOP_CHANGE, PAGE_SIZE, after, with_damaged=True)):
        order_ids = {row.order_id for row in page} - seen
        seen |= order_ids
        for view in readable_views(store, sorted(order_ids)).values():
            if departure_questions(view) and not _needs_review(view):
                yield view
        after = Position(page[-1].since, page[-1].order_id, page[-1].key)


def _needs_review(view: OrderView) -> bool:
    """Return whether the shop's order has other items, or another location may have shipped it."""
    conflicts = open_conflicts(view).values()
    return any(each.edit or (each.shipment and each.shipment.may_be_elsewhere) for each in conflicts)
