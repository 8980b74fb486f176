"""The API operation that lists an order's needs-attention items, whose keys other operations take as `item`."""

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.models import AttentionItem
from orderwright.application.back_office.api.operation import Id, Operation, stored_id
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.order_views import read_originals, view_of
from orderwright.application.pipeline.projections.dismissals import with_current_dismissals
from orderwright.domain.errors import NotFound
from orderwright.domain.process.core.attention_item import ActionName, Item
from orderwright.domain.process.payments.money_owed import has_storefront_debt, may_have_lost_repayments, needs_review

_OPERATIONS_WITH_ITEM = {
    ActionName.SETTLE: "settle_money_owed",
    ActionName.DECIDE_REFUND: "decide_refund",
    ActionName.DISMISS: "dismiss_item",
}


def list_attention_items(context: Context, *, order_id: Id) -> tuple[AttentionItem, ...]:
    """List the problems of an order that need attention, such as money owed. Failed steps are dead letters instead."""
    backend = context.backend
    encoded = stored_id(order_id, "order_id")
    events = backend.store.read_orders([encoded])
    if not events:
        raise NotFound(f"there is no order {order_id}")
    view = read_originals(backend.store, view_of(encoded, events))
    view = with_current_dismissals(view, events)
    restore = backend.latest_restore() if has_storefront_debt(view) else None
    may_repay = not needs_review(view) and not may_have_lost_repayments(view, restore)
    return tuple(_public_item(item, may_repay=may_repay) for item in backend.attention_items(view))


def _public_item(item: Item, *, may_repay: bool) -> AttentionItem:
    advised = {action.name for action in item.actions if action.item == item.key}
    return AttentionItem(
        item=item.key,
        kind=item.kind.value,
        amount=item.amount.amount if item.amount else None,
        currency=item.amount.currency if item.amount else None,
        problem=str(item.problem),
        action=str(item.action),
        operations=tuple(operation for name, operation in _OPERATIONS_WITH_ITEM.items() if name in advised),
        needs_review=not (item.debt == "outside" and may_repay),
    )


OPERATIONS = (Operation("GET", "/orders/{order_id}/attention-items", Scope.READ, list_attention_items),)
