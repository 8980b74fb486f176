"""The needs-attention items for orders that differ from the online shop."""

from collections.abc import Iterator

from orderwright.domain.process.core.actions import Action, ActionName, Condition
from orderwright.domain.process.core.attention_item import Item, Kind, dismiss_action
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shops.changes import can_still_ship, has_shipped, open_conflicts


def change_items(view: OrderView) -> Iterator[Item]:
    """Yield the changes made in the shop, unless the order was cancelled before anything shipped."""
    changes = [event.change for event in view.process.shop_changes if event.needs_review]
    for number, change in enumerate(changes, 1):
        key = f"shop-{number}"
        advice = "Compare it with the shop, correct or cancel it, release its hold, then dismiss this item."
        actions = [dismiss_action(view, key)]
        if not _can_stop(view):
            if not has_shipped(view):
                return
            advice = "Goods have shipped. Compare them with the order in the shop, then dismiss this item."
        elif change in {ShopChange.CANCELLED, ShopChange.REFUNDED, ShopChange.FULFILLED}:
            advice = "Cancel it here too. To ship it anyway, release its hold and dismiss this item."
            actions = [Action(ActionName.CANCEL_ORDER, view.order_id), *actions]
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag=f"{change.label} in the shop",
            problem=f"The order was {change.label} in the shop after its import",
            action=advice,
            actions=tuple(actions),
        )


def conflict_items(view: OrderView) -> Iterator[Item]:
    for key, conflict in open_conflicts(view).items():
        advice = "Compare the order with the shop, correct either side, then dismiss this item."
        actions = [dismiss_action(view, key)]
        if conflict.hold and _can_stop(view) and conflict.is_shipped:
            advice = (
                "If the goods have left, cancel them here, and deduct them with `orderwright stock adjust` if they came "
                f"from your stock. Release the hold {conflict.hold} only for goods that must still ship."
            )
            release = Action(ActionName.RELEASE_HOLD, view.order_id, hold=conflict.hold, when=Condition.SHIP_REGARDLESS)
            actions = [Action(ActionName.CANCEL_ORDER, view.order_id), release, *actions]
        elif conflict.hold and _can_stop(view):
            advice = "Compare the order with the shop. Cancel it, or correct it (`orders edit`, `orders change`), before you release its hold."
            release = Action(ActionName.RELEASE_HOLD, view.order_id, hold=conflict.hold)
            actions = [release, Action(ActionName.CANCEL_ORDER, view.order_id), *actions]
        problem = conflict.description[0].upper() + conflict.description[1:]
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag="differs from the shop",
            problem=problem,
            action=advice,
            actions=tuple(actions),
        )


def _can_stop(view: OrderView) -> bool:
    return can_still_ship(view) and view.can_cancel()
