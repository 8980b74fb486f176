"""Dashboard pages that list customer returns and show the forms for processing them."""

from collections import Counter

from orderwright.application.commands.validation import one_of
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import OrderView
from orderwright.domain.process.returns import eligibility
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.returns import ParcelProblem, ReturnReason, ReturnStatus
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.form_parsing import page_position, parse_id
from orderwright.entrypoints.web.dashboard.order_detail import form_lines
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

PAGE_SIZE = 50


def index(context: RequestContext) -> Page:
    """List the returns of all orders, latest status change first."""
    queries, name = context.services.runtime.queries, context.query_param("status")
    status = one_of(ReturnStatus, name, "status") if name else None
    page = list(queries.returns.recent(status, limit=PAGE_SIZE, before=page_position(context.request)))
    data = {
        "status": status,
        "statuses": ReturnStatus,
        "entries": [entry for _, entry in page],
        "before": page[-1][0] if len(page) == PAGE_SIZE else None,
        "behind_s": queries.pipeline.behind_s(),
    }
    return Page("returns.html", data)


def action_form(name: str, context: RequestContext, order_id: str, number: int = 0) -> Page:
    """Show the form of an action. `number` identifies a return or, for `resolve_parcel`, a parcel."""
    runtime, handler = context.services.runtime, context.services.handler
    order = runtime.queries.order_detail.get(parse_id(order_id))
    view, window = order.view, handler.policy.return_window
    paid = handler.load_order(view.paid_order_id()).view if view.returns.link else view
    quantities = _quantities(name, view, number)
    data = {
        "order_id": order_id,
        "view": view,
        "number": number,
        "lines": form_lines(order, quantities),
        "is_late": bool(quantities - eligibility.units_within_window(view, window, handler.now())),
        "window_days": window.days,
        "currency": order.summary.currency,
        "shipping": require_placed(paid).shipping.amount,
        "warehouses": [warehouse.id for warehouse in runtime.settings.warehouses],
        "choices": {"reason": ReturnReason, "problem": ParcelProblem},
    }
    return Page(f"forms/{name}.html", data)


def _quantities(name: str, view: OrderView, number: int) -> Counter[int]:
    """Return the units to which an action can apply."""
    match name:
        case "create_return":
            return eligibility.returnable_units(view)
        case "receive_return":
            return view.returns.require(number).outstanding()
        case "settle_return":
            return view.returns.require(number).to_settle()
        case "resolve_replacement":
            return eligibility.cancelled_replacement_units(view)
        case "resolve_parcel":
            if number not in eligibility.shipped_parcels(view):
                raise CommandRefused(f"this order has no shipped parcel {number}")
            return eligibility.require_claimable_units(view, number)
        case _:
            return by_line(view.returns.require(number).opened.units)
