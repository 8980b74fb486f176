"""The dashboard's buttons for the actions of a needs-attention item, and for those of an order.

The top of an order's page has one main action for the order's state, and a menu.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from orderwright.application.back_office.orders.order_detail import OrderDetail
from orderwright.application.back_office.payments.corrections import reversible_payments
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.events import HoldReason
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.payer import can_record_excess, outside_payments
from orderwright.domain.process.attention.hold_descriptions import hold_advice, hold_cause, hold_label
from orderwright.domain.process.core.attention_item import Action, ActionName, Condition, Item, Kind
from orderwright.domain.process.payments.amount_due import expected_transfer, recordable_payment
from orderwright.domain.process.payments.refund_decisions import withdrawable_numbers
from orderwright.domain.process.payments.refund_limits import order_limit
from orderwright.domain.process.payments.shop_reversal import marked_payment
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.shipping.blockers import reason_not_to_ship
from orderwright.domain.process.shipping.surplus import cancelled_surplus
from orderwright.domain.process.shops.changes import link_to_shop
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.values import by_line


class Button(NamedTuple):
    """A link to the page or form of an action. `arguments` fill the route's path and its query string."""

    route: str
    title: str
    arguments: Mapping[str, object]


def buttons(actions: Iterable[Action]) -> list[Button]:
    """Return the buttons in the order of the actions, with Dismiss last. Actions that one form offers share a button."""
    result: list[Button] = []
    for action in sorted(actions, key=lambda action: action.name is ActionName.DISMISS):
        route, title, target = _ANSWERS.get(action.when) or _BUTTONS[action.name]
        if action.stops_refund:
            title = "Stop the refund"
        elif action.name is ActionName.SETTLE and action.amount is None:  # staff may have nothing to repay
            title = "Record as settled"
        button = Button(route, title.format(sku=decode_id(action.sku)), _targets(action)[target])
        is_second_choice = target == "uncompensated" and any(other.route == route for other in result)
        if not (button in result or is_second_choice):
            result.append(button)
    return result


class HoldRow(NamedTuple):
    """One of an order's several holds, with the button for its next step."""

    item_key: str
    label: str
    cause: str
    advice: str
    deadline: datetime | None
    button: Button | None


class OrderActions(NamedTuple):
    """The main action is `main`, or `advised` beside a problem or a hold, or the question "Return or refund"."""

    main: Button | None
    advised: Button | None
    others: list[Button]
    refunds: list[Button]  # the answers to that question
    refund_is_main: bool
    is_uncharged: bool  # staff cancel units instead of refunding them
    holds: list[HoldRow]  # empty for a single hold, which the status describes


def order_actions(
    order: OrderDetail, problems: Sequence[Item], *, has_failed_step: bool, has_excess: bool = False
) -> OrderActions:
    """Return the actions that can change the order now. The problems that the page lists have their own buttons."""
    view = order.view
    target = {"order_id": order.summary.order_id}
    is_open = order.summary.outcome is None
    is_held = is_open and bool(view.order.holds)
    is_unshipped = is_open and not view.order.is_ending() and bool(cancellable_units(view))
    accepts_only_excess = can_record_excess(view) and not (order.unpaid or recordable_payment(view))
    can_edit = is_unshipped and not (view.order.editing or view.returns.link)
    collect = Button("collect_form", "Resolve payment", target)
    edit = Button("edit_order_form", "Edit items", target)
    record = Button("record_payment_form", "Record payment", target)
    candidates = (
        (collect, bool(order.unpaid or cancelled_surplus(view))),
        (record, recordable_payment(view) is not None),
        (Button("release_form", "Release", target), is_held),
        (edit, can_edit),
        (Button("address_form", "Change address", target), is_unshipped),
        (Button("hold_form", "Hold", target), is_unshipped),
        (Button("record_payment_form", "Record overpayment", target), accepts_only_excess),
        (Button("keep_excess_form", "Keep the excess", target), has_excess),
        (
            Button("reverse_payment_form", "Reverse a payment", target),
            bool(reversible_payments(view) or marked_payment(view)),
        ),
        (Button("withdraw_refund_form", "Withdraw a refund", target), bool(withdrawable_numbers(view))),
        (Button("cancel_form", "Cancel order or items", target), is_unshipped),
    )
    has_problems = has_failed_step or bool(problems)
    can_describe = all(item.kind is not Kind.INTERNAL_ERROR for item in problems)
    lists_holds = is_held and len(view.order.holds) > 1 and can_describe
    holds = [_hold_row(view, name) for name in view.order.holds] if lists_holds else []
    if order.unpaid:
        main = collect
    elif has_problems or holds:
        main = None
    elif len(view.order.holds) == 1 and expected_transfer(view):
        main = record
    elif is_held:
        main = _first_step(hold_advice(view, next(iter(view.order.holds)))[1])
    elif _awaits_recorded_payment(order):
        main = next(_awaited_actions(order), record)
    else:
        main = next(_awaited_actions(order), edit if can_edit else None)
    others = [button for button, is_possible in candidates if is_possible and not (main and main.route == button.route)]
    advised = _first_step(problems[0].actions) if problems and not (main or has_failed_step) else None
    if holds and not (main or has_problems) and expected_transfer(view):
        advised = record
    is_refund_pending = bool(order.balance.owed or (is_open and view.order.cancelling))
    refund_is_main = not (main or has_problems or is_held or is_refund_pending)
    refunds = list(_refunds(order))
    has_paid = bool(order.balance.paid or view.placed.settled or view.returns.link)
    is_uncharged = is_unshipped and not (has_paid or refunds)
    return OrderActions(main, advised, others, refunds, refund_is_main, is_uncharged, holds)


def cancellable_units(view: OrderView) -> Counter[int]:
    """Return the quantities, by line, that have not shipped and are not being cancelled."""
    return by_line(open_units(view.order, view.handed_over())) - by_line(view.order.cancelling_units)


def _targets(action: Action) -> Mapping[str, Mapping[str, object]]:
    """Return the route arguments for each thing that a button can refer to."""
    order = {"order_id": decode_id(action.order_id)}
    # Without units, the form suggests the whole parcel, and asks what an earlier refund was for.
    named = action.units if action.reason or action.name is ActionName.RECEIVE_RETURN else ()
    lines = {f"line-{units.line}": units.quantity for units in named}
    return {
        "": {},
        "order": order,
        "item": {**order, "item": action.item},
        "hold": {**order, "hold": action.hold},
        "parcel": {**order, "number": action.parcel},
        "units": {**order, "number": action.parcel, "units": 1 if lines else None, **lines},
        "uncompensated": {**order, "resolution": "none"},
        "restock": {**order, "number": action.parcel, "resolution": "none", "restock": 1},
        "unbilled": {**order, "unbilled": 1},
        "return": {**order, "number": action.number},
        "receipt": {**order, "number": action.number, "units": 1 if lines else None, **lines},
        "step": {**order, "step": action.step, "parcel": action.parcel, "step_key": action.item},
        "stock": {"warehouse": action.warehouse or None, "sku": decode_id(action.sku)},
        "transfer": {
            "warehouse": action.warehouse,
            "destination": action.destination,
            "sku": decode_id(action.sku),
            "quantity": action.quantity,
        },
        "delivery": {"delivery": action.delivery},
        "shop_order": {"shop": action.service, "shop_order_id": action.item},
        "dead_letter": {"dead_letter_id": action.number},
    }


def _hold_row(view: OrderView, name: str) -> HoldRow:
    hold = view.order.holds[name]
    advice, actions = hold_advice(view, name)
    if hold.reason is HoldReason.SHOP_CHANGE and actions[0].when is Condition.SHIP_REGARDLESS:
        actions = (*link_to_shop(view)[1], *actions)  # a change in the shop ends this hold
    payments = [action for action in actions if action.when is Condition.PAID_ELSEWHERE]
    button = next((button for button in buttons(payments or actions) if button.route != "order"), None)
    deadline = hold.until if view.has_unshipped_goods() else None
    return HoldRow(hold.item_key, hold_label(hold), hold_cause(view, name), advice, deadline, button)


def _first_step(advice: Sequence[Action]) -> Button | None:
    """Return the button of the first advised action, unless that has a condition or only shows or dismisses.

    Settling moves no money, so it is not the first step if staff refund in the shop or may have nothing to repay.
    """
    if advice and advice[0].name is ActionName.SETTLE:
        in_shop = [action for action in advice if action.name is ActionName.OPEN_IN_SHOP]
        advice = in_shop or (advice if advice[0].amount else ())
    unconditional = [action for action in advice[:1] if action.when is None]
    return next((button for button in buttons(unconditional) if button.route not in {"order", "dismiss_form"}), None)


def _awaits_recorded_payment(order: OrderDetail) -> bool:
    """Return whether staff must record an open amount. While the order is open, its parcels collect their own cash."""
    if not (order.balance.awaited and recordable_payment(order.view)):
        return False
    return bool(order.summary.outcome) or order.balance.awaited > outside_payments(order.view).on_delivery


def _awaited_actions(order: OrderDetail) -> Iterator[Button]:
    """Yield what the order waits for staff to do with its custom steps, parcels and returns."""
    view = order.view
    target = {"order_id": order.summary.order_id}
    for step in order.steps:
        if step.status == "waiting":
            run = {**target, "step": step.name, "parcel": step.parcel or 0, "step_key": step.key}
            yield Button("complete_step_form", "Complete the step", run)
    for number, parcel in view.fulfillments.items():
        is_for_staff = parcel.created is not None and parcel.created.sender in {"person", "customer"}
        if not (parcel.picking and is_for_staff) or reason_not_to_ship(view, number):
            continue
        if parcel.ready_for_pickup:
            yield Button("collected_form", "Mark collected", {**target, "number": number})
        elif parcel.is_pickup():
            yield Button("ready_form", "Ready for pickup", {**target, "number": number})
        else:
            yield Button("shipped_form", f"Mark parcel {number} shipped", {**target, "number": number})
    for number, item in view.returns.by_number.items():
        if item.status is ReturnStatus.APPROVED:
            yield Button("receive_return_form", f"Receive return {number}", {**target, "number": number})


def _refunds(order: OrderDetail) -> Iterator[Button]:
    view = order.view
    target = {"order_id": order.summary.order_id}
    if eligibility.returnable_units(view) or eligibility.unbilled_units(view):
        yield Button("create_return_form", "The customer returns items", target)
    for number in eligibility.shipped_parcels(view):
        if eligibility.claimable_units(view, number):
            yield Button(
                "resolve_parcel_form",
                f"Parcel {number} is lost, damaged or undeliverable",
                {**target, "number": number},
            )
    if order_limit(view).total:
        yield Button("refund_form", "Refund without a return", target)


_VIEW_ORDER = ("order", "View order", "order")
_COLLECT = ("collect_form", "Resolve payment", "order")
_RECORD_PAYMENT = ("record_payment_form", "Record payment", "order")
_ANSWERS: dict[Condition | None, tuple[str, str, str]] = {
    Condition.PAID_ELSEWHERE: _RECORD_PAYMENT,
    Condition.NOT_PAID: ("dismiss_form", "Not paid", "item"),
}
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
    ActionName.RELEASE_HOLD: ("release_form", "Release", "hold"),
    ActionName.CANCEL_ORDER: ("cancel_form", "Cancel order", "order"),
    ActionName.CHANGE_ADDRESS: ("address_form", "Change address", "order"),
    ActionName.SWAP_SKU: ("edit_order_form", "Edit items", "order"),
    ActionName.REPEAT_EDIT: ("edit_order_form", "Repeat the edit", "order"),
    ActionName.ACCEPT_SHOP_LINES: ("accept_shop_lines_form", "Accept the shop's items", "item"),
    ActionName.CONFIRM_GOODS_LEFT: ("goods_left_form", "The goods have left", "order"),
    ActionName.CHANGE_PAYMENT_METHOD: _VIEW_ORDER,  # the dashboard takes no payment tokens
    ActionName.CHARGE_AGAIN: _COLLECT,
    ActionName.RECORD_PAID_ELSEWHERE: _COLLECT,
    ActionName.WRITE_OFF_PAYMENT: _COLLECT,
    ActionName.REFUND_AMOUNT: _REFUND,
    ActionName.REFUND_ALL: _REFUND,
    ActionName.WITHDRAW_REFUND: ("withdraw_refund_form", "Withdraw a refund", "order"),
    ActionName.DECIDE_REFUND: ("decide_refund_form", "Deduct or ignore", "item"),
    ActionName.REVIEW_FAILED_REFUNDS: _VIEW_ORDER,  # that page lists the order's failures
    ActionName.REPORT_SHIPPED: ("shipped_form", "Report what shipped", "parcel"),
    ActionName.SHIP_PARCEL: ("shipped_form", "Mark shipped", "parcel"),
    ActionName.MARK_READY: ("ready_form", "Ready for pickup", "parcel"),
    ActionName.MARK_COLLECTED: ("collected_form", "Mark collected", "parcel"),
    ActionName.UNPACK_PARCEL: ("pack_parcel", "Unpack", "parcel"),
    ActionName.SET_PARCEL_DETAILS: ("label_details_form", "Enter parcel details", "parcel"),
    ActionName.RECORD_DELIVERED: _RECORD_OUTCOME,
    ActionName.RECORD_LOST: _RECORD_OUTCOME,
    ActionName.RECORD_RETURNED: _RECORD_OUTCOME,
    ActionName.RESHIP_PARCEL: _RESHIP_OR_REFUND,
    ActionName.REFUND_PARCEL: _RESHIP_OR_REFUND,
    ActionName.CLOSE_PARCEL: _RESHIP_OR_REFUND,
    ActionName.RESTOCK_PARCEL: ("resolve_parcel_form", "Restock", "restock"),
    ActionName.RETURN_UNBILLED: ("create_return_form", "Create return", "unbilled"),
    ActionName.APPROVE_RETURN: ("approve_return_form", "Approve", "return"),
    ActionName.REJECT_RETURN: ("reject_return_form", "Reject", "return"),
    ActionName.CANCEL_RETURN: ("cancel_return_form", "Cancel return", "return"),
    ActionName.RECEIVE_RETURN: ("receive_return_form", "Receive", "receipt"),
    ActionName.BUY_RETURN_LABEL: ("buy_return_label_form", "Buy label", "return"),
    ActionName.REFUND_RETURN: _SETTLE_RETURN,
    ActionName.EXCHANGE_RETURN: _SETTLE_RETURN,
    ActionName.CLOSE_RETURN: _SETTLE_RETURN,
    ActionName.REFUND_REPLACEMENT: _REPLACE_OR_REFUND,
    ActionName.RESEND_REPLACEMENT: _REPLACE_OR_REFUND,
    ActionName.CLOSE_REPLACEMENT: ("resolve_replacement_form", "Close without refund", "uncompensated"),
    ActionName.RETRY_STEP: ("retry_step_form", "Run again", "step"),
    ActionName.COMPLETE_STEP: ("complete_step_form", "Complete", "step"),
    ActionName.SKIP_STEP: ("skip_step_form", "Skip", "step"),
    ActionName.COUNT_STOCK: ("count_form", "Count {sku}", "stock"),
    ActionName.WRITE_OFF_STOCK: ("adjust_form", "Adjust {sku}", "stock"),
    ActionName.RECEIVE_STOCK: ("receive_form", "Receive", "stock"),
    ActionName.EXPECT_STOCK: ("expect_form", "Expect", "stock"),
    ActionName.TRANSFER_STOCK: ("transfer_form", "Transfer stock", "transfer"),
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
    ActionName.DISCONNECT_SHOP: _VIEW_PIPELINE,
    ActionName.OPEN_IN_SHOP: ("open_in_shop", "Open in the shop", "order"),
    ActionName.IMPORT_SHOP_ORDER: ("import_shop_order_form", "Import", "shop_order"),
    ActionName.IGNORE_SHOP_ORDER: ("ignore_shop_order_form", "Ignore", "shop_order"),
    ActionName.RESTOCK_SHOP_ORDER: ("restock_shop_order_form", "Restock", "shop_order"),
    ActionName.RUN_DOCTOR: _VIEW_PIPELINE,
}
"""The route, the title and the key in `_targets` of each action's button."""
