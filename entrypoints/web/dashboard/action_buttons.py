"""The dashboard's buttons for the actions of a needs-attention item."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.attention_item import Action, ActionName


class Button(NamedTuple):
    """A link to the page or form of an action. `arguments` fill the route's path and its query string."""

    route: str
    title: str
    arguments: Mapping[str, object]


def buttons(actions: Iterable[Action]) -> list[Button]:
    """Return the buttons in the order of the actions, with Dismiss last. Actions that one form offers share a button."""
    result: list[Button] = []
    for action in sorted(actions, key=lambda action: action.name is ActionName.DISMISS):
        route, title, target = _BUTTONS[action.name]
        button = Button(route, title.format(sku=decode_id(action.sku)), _targets(action)[target])
        if button not in result:
            result.append(button)
    return result


def _targets(action: Action) -> Mapping[str, Mapping[str, object]]:
    """Return the route arguments for each thing that a button can refer to."""
    order = {"order_id": decode_id(action.order_id)}
    # Without units, the form suggests the whole parcel, and asks what an earlier refund was for.
    lacking = action.units if action.reason and action.name is not ActionName.REFUND_UNITS else ()
    lines = {f"line-{units.line}": units.quantity for units in lacking}
    return {
        "": {},
        "order": order,
        "item": {**order, "item": action.item},
        "parcel": {**order, "number": action.parcel},
        "units": {**order, "number": action.parcel, "units": 1 if lines else None, **lines},
        "unbilled": {**order, "unbilled": 1},
        "return": {**order, "number": action.number},
        "step": {**order, "step": action.step, "parcel": action.parcel, "step_key": action.item},
        "stock": {"warehouse": action.warehouse or None, "sku": decode_id(action.sku)},
        "delivery": {"delivery": action.delivery},
        "dead_letter": {"dead_letter_id": action.number},
    }


_VIEW_ORDER = ("order", "View order", "order")
_COLLECT = ("collect_form", "Resolve payment", "order")
_REFUND = ("refund_form", "Refund", "order")
_RECORD_OUTCOME = ("parcel_form", "Record outcome", "parcel")
_RESHIP_OR_REFUND = ("resolve_parcel_form", "Reship or refund", "units")
_SETTLE_RETURN = ("settle_return_form", "Settle", "return")
_REPLACE_OR_REFUND = ("resolve_replacement_form", "Replace or refund", "order")
_VIEW_DELIVERY = ("incoming", "View delivery", "delivery")
_REVIEW_FAILURE = ("dead_letter", "Review failure", "dead_letter")
_VIEW_PIPELINE = ("pipeline", "View pipeline", "")
_BUTTONS: Mapping[ActionName, tuple[str, str, str]] = {
    ActionName.SHOW_ORDER: _VIEW_ORDER,
    ActionName.DISMISS: ("dismiss_form", "Dismiss", "item"),
    ActionName.SETTLE: ("settle_form", "Record repayment", "item"),
    ActionName.RELEASE_HOLD: ("release_form", "Release", "order"),
    ActionName.CANCEL_ORDER: ("cancel_form", "Cancel order", "order"),
    ActionName.CHANGE_ADDRESS: ("address_form", "Change address", "order"),
    ActionName.SWAP_SKU: ("edit_order_form", "Edit items", "order"),
    ActionName.REPEAT_EDIT: ("edit_order_form", "Repeat the edit", "order"),
    ActionName.CHANGE_PAYMENT_METHOD: _VIEW_ORDER,  # the dashboard takes no payment tokens
    ActionName.CHARGE_AGAIN: _COLLECT,
    ActionName.RECORD_PAID_ELSEWHERE: _COLLECT,
    ActionName.WRITE_OFF_PAYMENT: _COLLECT,
    ActionName.REFUND_AMOUNT: _REFUND,
    ActionName.REFUND_UNITS: _RESHIP_OR_REFUND,
    ActionName.REFUND_ALL: _REFUND,
    ActionName.WITHDRAW_REFUND: _VIEW_ORDER,  # the dashboard has no form for it
    ActionName.REVIEW_FAILED_REFUNDS: _VIEW_ORDER,  # that page lists the order's failures
    ActionName.REPORT_SHIPPED: ("shipped_form", "Report what shipped", "parcel"),
    ActionName.UNPACK_PARCEL: ("pack_parcel", "Repack or unpack", "parcel"),
    ActionName.SET_PARCEL_DETAILS: ("label_details_form", "Enter parcel details", "parcel"),
    ActionName.RECORD_DELIVERED: _RECORD_OUTCOME,
    ActionName.RECORD_LOST: _RECORD_OUTCOME,
    ActionName.RECORD_RETURNED: _RECORD_OUTCOME,
    ActionName.RESHIP_PARCEL: _RESHIP_OR_REFUND,
    ActionName.REFUND_PARCEL: _RESHIP_OR_REFUND,
    ActionName.CLOSE_PARCEL: _RESHIP_OR_REFUND,
    ActionName.RETURN_UNBILLED: ("create_return_form", "Create return", "unbilled"),
    ActionName.APPROVE_RETURN: ("approve_return_form", "Approve", "return"),
    ActionName.REJECT_RETURN: ("reject_return_form", "Reject", "return"),
    ActionName.CANCEL_RETURN: ("cancel_return_form", "Cancel return", "return"),
    ActionName.RECEIVE_RETURN: ("receive_return_form", "Receive", "return"),
    ActionName.BUY_RETURN_LABEL: ("buy_return_label_form", "Buy label", "return"),
    ActionName.REFUND_RETURN: _SETTLE_RETURN,
    ActionName.EXCHANGE_RETURN: _SETTLE_RETURN,
    ActionName.CLOSE_RETURN: _SETTLE_RETURN,
    ActionName.REFUND_REPLACEMENT: _REPLACE_OR_REFUND,
    ActionName.RESEND_REPLACEMENT: _REPLACE_OR_REFUND,
    ActionName.CLOSE_REPLACEMENT: _REPLACE_OR_REFUND,
    ActionName.RETRY_STEP: ("retry_step_form", "Run again", "step"),
    ActionName.COMPLETE_STEP: ("complete_step_form", "Complete", "step"),
    ActionName.SKIP_STEP: ("skip_step_form", "Skip", "step"),
    ActionName.COUNT_STOCK: ("count_form", "Count {sku}", "stock"),
    ActionName.WRITE_OFF_STOCK: ("adjust_form", "Adjust {sku}", "stock"),
    ActionName.EXPECT_STOCK: ("expect_form", "Expect", "stock"),
    ActionName.SHOW_DELIVERY: _VIEW_DELIVERY,
    ActionName.RECEIVE_DELIVERY: _VIEW_DELIVERY,
    ActionName.MOVE_DELIVERY: _VIEW_DELIVERY,
    ActionName.CANCEL_DELIVERY: _VIEW_DELIVERY,
    ActionName.CANCEL_LOST_TRANSFER: _VIEW_DELIVERY,
    ActionName.CANCEL_RETURNED_TRANSFER: _VIEW_DELIVERY,
    ActionName.SHOW_DEAD_LETTER: _REVIEW_FAILURE,
    ActionName.RESTORE_DEAD_LETTER: _REVIEW_FAILURE,
    ActionName.SHOW_BREAKER: _VIEW_PIPELINE,
    ActionName.END_BREAKER_OVERRIDE: _VIEW_PIPELINE,
    ActionName.CHECK_SHOP: _VIEW_PIPELINE,
    ActionName.SYNC_SHOP: _VIEW_PIPELINE,
    ActionName.RUN_DOCTOR: _VIEW_PIPELINE,
}
"""The route, the title and the key in `_targets` of each action's button."""
