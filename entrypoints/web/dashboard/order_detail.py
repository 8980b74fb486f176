"""The dashboard page that shows one order and the forms for changing that order.

The page loads the order from the event store.
"""

from collections import Counter
from functools import partial
from typing import Any

from orderwright.application.ports.dead_letters import DeadLetterState, Filter, FilterTerm
from orderwright.application.queries.order_detail import OrderDetail
from orderwright.application.queries.point_in_time import parse_as_of
from orderwright.application.returns.queries import return_entry
from orderwright.application.shipping.commands import DeliveryOutcome
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process import OrderView
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.process.steps.refunds import refundable_amount, refundable_units
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.order_amounts import payment_records, price_breakdown
from orderwright.entrypoints.web.dashboard.order_diff import changes
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext
from orderwright.entrypoints.web.dashboard.timeline import timeline

MAX_DEAD_LETTERS = 10


def show(context: RequestContext, order_id: str) -> Page:
    """Show an order, now or `as_of` an event. Personal data is shown on request and requires the operate role."""
    current, revealed = _load(context, order_id), context.reveals_personal_data()
    as_of = context.query_param("as_of")
    before, order = _past_states(context, current, as_of) if as_of else (None, current)
    view = order.view
    criteria = Filter((FilterTerm("order", (view.order_id,)), FilterTerm("state", (DeadLetterState.OPEN.value,))))
    data = {
        "order": order.summary,
        "detail": order,
        "changes": changes(before, order) if as_of else [],
        "actions": [] if as_of else _possible_actions(order),
        "cancelled": by_line(view.order.cancelled),
        "claimable": [
            number for number in eligibility.shipped_parcels(view) if eligibility.claimable_units(view, number)
        ],
        "return_entries": [return_entry(view, number) for number in view.returns.by_number],
        "breakdown": price_breakdown(require_placed(view)),
        "payments": list(payment_records(order)),
        "tracking_url": context.services.tracking_url,
        "dead_letters": []
        if as_of
        else context.services.dead_letters.page(criteria, limit=MAX_DEAD_LETTERS, newest=True),
        "timeline": list(timeline(current.events)),
        "revealed": revealed,
        "customer": order.person if revealed else None,
    }
    return Page("order.html", data)


def action_form(name: str, context: RequestContext, order_id: str, number: int = 0) -> Page:
    """Show the form of an action on the order, or on its parcel `number`."""
    order = _load(context, order_id)
    data = {
        "order_id": order_id,
        "order": order.summary,
        "number": number,
        "customer": order.person if context.reveals_personal_data() else None,
        "cancellable": form_lines(order, _cancellable_units(order.view)),
        "refundable": form_lines(order, refundable_units(order.view)),
        "refundable_amount": refundable_amount(order.view),
        "shipping": require_placed(order.view).shipping.amount,
        "choices": {"hold": HoldReason, "cancel": CancelReason, "refund": RefundReason, "parcel": DeliveryOutcome},
    }
    return Page(f"forms/{name}.html", data)


def _load(context: RequestContext, order_id: str) -> OrderDetail:
    revealed = context.reveals_personal_data()
    order = context.services.runtime.queries.order_detail.get(parse_id(order_id), personal_data=revealed)
    if revealed:
        context.services.users.log_data_access(context.user.actor, [f"order {order.summary.order_id}"])
    return order


def _past_states(context: RequestContext, current: OrderDetail, as_of: str) -> tuple[OrderDetail | None, OrderDetail]:
    """Return the order before and after its last event up to `as_of`."""
    runtime, revealed = context.services.runtime, context.reveals_personal_data()
    load = partial(runtime.queries.order_detail.get, current.view.order_id, personal_data=revealed)
    after = load(as_of=parse_as_of(as_of, runtime.settings.zone, field="as_of"))
    if len(after.events) > len(current.events):  # an event arrived between the two reads
        after = load(as_of=current.events[-1].recorded.position)
    return load(as_of=after.events[-2].recorded.position) if len(after.events) > 1 else None, after


def _possible_actions(order: OrderDetail) -> list[tuple[str, str]]:
    """Return the route and label of each action that can change the order now."""
    view, is_open = order.view, order.summary.outcome is None
    is_unshipped = is_open and not view.order.is_ending() and bool(_cancellable_units(view))
    actions = (
        ("collect", "Resolve payment", bool(order.unpaid)),
        ("release", "Release", is_open and bool(view.order.holds)),
        ("hold", "Hold", is_unshipped),
        ("address", "Change address", is_unshipped),
        ("cancel", "Cancel", is_unshipped),
        ("create_return", "Create return", bool(eligibility.returnable_units(view))),
        ("refund", "Refund", refundable_amount(view) > 0),
    )
    return [(route, label) for route, label, is_possible in actions if is_possible]


def _cancellable_units(view: OrderView) -> Counter[int]:
    return by_line(open_units(view.order, view.handed_over())) - by_line(view.order.cancelling_units)


def form_lines(order: OrderDetail, quantities: Counter[int]) -> list[dict[str, Any]]:
    """Describe the order lines that a form offers, with their available quantities."""
    return [
        {"number": line.number, "sku": decode_id(line.sku), "name": line.name, "quantity": quantities[line.number]}
        for line in order.lines
        if quantities[line.number]
    ]
