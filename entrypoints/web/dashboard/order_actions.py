"""The actions at the top of the dashboard's order page: one main action for the order's state, and a menu."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from orderwright.application.orders.order_detail import OrderDetail
from orderwright.application.shipping.pick_list import reason_not_to_ship
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import OrderView
from orderwright.domain.process.attention.hold_descriptions import hold_advice
from orderwright.domain.process.core.attention_item import Action, Item
from orderwright.domain.process.payments.refunds import refundable_amount
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.shipping.surplus import cancelled_surplus
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.action_buttons import Button, buttons


class OrderActions(NamedTuple):
    """The main action is `main`, or `advised` beside the first problem, or the question "Return or refund"."""

    main: Button | None
    advised: Button | None
    others: list[Button]
    refunds: list[Button]  # the answers to that question
    refund_is_main: bool
    is_uncharged: bool  # staff cancel units instead of refunding them


def order_actions(order: OrderDetail, problems: Sequence[Item], *, has_failed_step: bool) -> OrderActions:
    """Return the actions that can change the order now. The problems that the page lists have their own buttons."""
    view = order.view
    target = {"order_id": order.summary.order_id}
    is_open = order.summary.outcome is None
    is_held = is_open and bool(view.order.holds)
    is_unshipped = is_open and not view.order.is_ending() and bool(cancellable_units(view))
    can_edit = is_unshipped and not (view.order.editing or view.returns.link)
    collect = Button("collect_form", "Resolve payment", target)
    edit = Button("edit_order_form", "Edit items", target)
    candidates = (
        (collect, bool(order.unpaid or cancelled_surplus(view))),
        (Button("release_form", "Release", target), is_held),
        (edit, can_edit),
        (Button("address_form", "Change address", target), is_unshipped),
        (Button("hold_form", "Hold", target), is_unshipped),
        (Button("cancel_form", "Cancel order or items", target), is_unshipped),
    )
    has_problems = has_failed_step or bool(problems)
    if order.unpaid:
        main = collect
    elif has_problems:
        main = None
    elif is_held:
        main = _first_step(hold_advice(view, next(iter(view.order.holds)))[1])
    else:
        main = next(_awaited_actions(order), edit if can_edit else None)
    others = [button for button, is_possible in candidates if is_possible and not (main and main.route == button.route)]
    advised = _first_step(problems[0].actions) if problems and not (main or has_failed_step) else None
    refund_is_main = not (main or has_problems or is_held)
    refunds = list(_refunds(order))
    has_paid = bool(order.summary.captured or order.paid_at_checkout or view.placed.settled or view.returns.link)
    is_uncharged = is_unshipped and not (has_paid or refunds)
    return OrderActions(main, advised, others, refunds, refund_is_main, is_uncharged)


def cancellable_units(view: OrderView) -> Counter[int]:
    """Return the quantities, by line, that have not shipped and are not being cancelled."""
    return by_line(open_units(view.order, view.handed_over())) - by_line(view.order.cancelling_units)


def _first_step(advice: Sequence[Action]) -> Button | None:
    """Return the button of the first advised action, unless that has a condition or only shows or dismisses."""
    unconditional = [action for action in advice[:1] if action.when is None]
    return next((button for button in buttons(unconditional) if button.route not in {"order", "dismiss_form"}), None)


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
            yield Button("shipped_form", f"Ship parcel {number}", {**target, "number": number})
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
    if refundable_amount(view) > 0:
        yield Button("refund_form", "Refund without a return", target)
