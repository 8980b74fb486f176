"""The needs-attention items for orders that differ from the online shop."""

from collections.abc import Iterator

from msgspec.structs import replace

from orderwright.domain.process.core.attention_item import (
    Action,
    ActionName,
    Advice,
    Condition,
    Item,
    Kind,
    dismiss_action,
    stored_order_text,
)
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.shop_connection import EXPECTED_UNITS, LINES, ShopConflictDetected
from orderwright.domain.process.shops.changes import (
    can_still_ship,
    conflict_hold_label,
    departure_questions,
    goods_in_question,
    goods_revision,
    goods_to_ship,
    has_shipped,
    link_to_shop,
    open_conflicts,
)
from orderwright.domain.text import Text, upper_first

_SHIPPED_IN_SHOP = (
    "Report the goods that have left as shipped. If all have left, complete the order in the shop instead. "
    "If cancelled goods have left, count their stock."
)
_PAYMENT_IN_DOUBT = "Check the payment in the shop. Cancel the goods that are not paid for, or the whole order."


def change_items(view: OrderView) -> Iterator[Item]:
    """Yield the changes made in the shop, unless the order was cancelled before anything shipped."""
    changes = [event.change for event in view.process.shop_changes if event.needs_review]
    for number, change in enumerate(changes, 1):
        key = f"shop-{number}"
        advice = "Compare it with the shop, correct or cancel it, release its hold, then dismiss this item."
        actions = [dismiss_action(view, key)]
        if not _can_stop_goods(view):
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
            problem=f"The order was {change.label} in the shop",
            action=advice,
            actions=tuple(actions),
        )


def conflict_items(view: OrderView) -> Iterator[Item]:
    for key, conflict in open_conflicts(view).items():
        advice = "Compare the order with the shop, correct either side, then dismiss this item."
        is_about_goods = conflict.subject in {LINES, EXPECTED_UNITS} or conflict.is_payment_in_doubt
        if is_about_goods and has_shipped(view):
            advice = f"If the goods that have left differ from those recorded here, count their stock. {advice}"
        if view.process.shop.refunded and has_shipped(view):
            advice += " If refunded goods are back, record their return here, so that they are restocked."
        actions: tuple[Action, ...] = ()
        if conflict.hold and _can_stop_goods(view):
            advice, actions = _held_conflict_advice(view, key, conflict)
        problem = upper_first(stored_order_text(view, conflict.description))
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag="differs from the shop",
            problem=problem,
            action=advice,
            actions=(*actions, dismiss_action(view, key), *link_to_shop(view)[1]),
        )


def _held_conflict_advice(view: OrderView, key: str, conflict: ShopConflictDetected) -> Advice:
    """Return the next step for a conflict that holds goods. The advice names the goods that each action ships."""
    release = Action(ActionName.RELEASE_HOLD, view.order_id, hold=conflict.hold)
    cancel = Action(ActionName.CANCEL_ORDER, view.order_id)
    goods = goods_to_ship(view)
    if key in departure_questions(view):
        confirm = Action(ActionName.CONFIRM_GOODS_LEFT, view.order_id, when=Condition.PARCEL_LEFT)
        has_open_edit = any(other.edit for other in open_conflicts(view).values())
        question = Text(
            "If the changed goods have left, first accept the shop's items. " if has_open_edit else "",
            "Have the goods left? Confirming that records ",
            goods_in_question(view),
            " as shipped. Otherwise release the hold, which ships ",
            goods,
            ".",
        )
        if conflict.shipment and conflict.shipment.may_be_elsewhere:
            elsewhere = " If another location has shipped them from its own stock, cancel them here instead."
            return Text(question, elsewhere), (confirm, release, cancel)
        return question, (confirm, release)
    if conflict.is_shipped or conflict.is_payment_in_doubt:
        advice: str = Text(
            _SHIPPED_IN_SHOP if conflict.is_shipped else _PAYMENT_IN_DOUBT,
            f' Release the hold "{conflict_hold_label(conflict.hold)}" only for goods that must still ship: it ships ',
            goods,
            ".",
        )
        return advice, (cancel, replace(release, when=Condition.SHIP_REGARDLESS))
    edit = conflict.edit
    if edit and edit.revision == goods_revision(view):
        accept = Action(ActionName.ACCEPT_SHOP_LINES, view.order_id, item=key)
        paid = replace(accept, reason="paid", when=Condition.DIFFERENCE_IS_PAID)
        advice = Text(
            "Accept the shop's items to ship ",
            goods_to_ship(view, edit),
            Text(", with the ", view.money(edit.due), " more as paid or waived") if edit.due else "",
            ". If you correct the order in the shop instead, this hold ends by itself. Releasing it ships ",
            goods,
            ", as before the change.",
        )
        waived = replace(accept, reason="waived")
        return advice, (paid, waived, release, cancel) if edit.due else (waived, release, cancel)
    advice = "Compare the order with the shop. Correct it if necessary and release its hold, or cancel it."
    if conflict.subject:
        advice += " The hold ends by itself once the difference is gone."
    return Text(advice, " Releasing it ships ", goods, "."), (release, cancel)


def _can_stop_goods(view: OrderView) -> bool:
    return can_still_ship(view) and view.can_cancel()
