"""The order list view. Its query parameters mirror the filters of `orderwright orders list`."""

from typing import Any

from orderwright.application.projections.read_models import OrderFilter
from orderwright.application.queries.labels import format_money
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import HoldReason
from orderwright.entrypoints.web.dashboard.forms import parse_id
from orderwright.entrypoints.web.dashboard.labels import FULFILLMENTS, PAYMENTS, STAGES
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext

PAGE_SIZE = 50
MAX_PSEUDONYMS = 40
"""Limit per email address. A guest has a separate pseudonym for each order."""
MAX_EMAIL_LENGTH = 320
FILTERS = {"stage": STAGES, "payment": PAYMENTS, "fulfillment": FULFILLMENTS, "hold": HoldReason}
_MAX_POSITION_DIGITS = 18


def index(context: RequestContext) -> Page:
    """List orders, newest first, with the reasons why any of them is stuck."""
    criteria: dict[str, Any] = {name: _one_of(context, name) for name in FILTERS}
    params = {**criteria, **{name: context.query_param(name) for name in ("id_prefix", "sku", "customer", "stuck")}}
    if params["id_prefix"]:
        criteria["prefix"] = keys.encode_id(params["id_prefix"][: keys.MAX_ID_LENGTH])
    if params["sku"]:
        criteria["sku"] = parse_id(params["sku"], "sku")
    if params["customer"]:
        criteria["customers"] = params["customer"].split(",")
    criteria["stuck"] = params["stuck"] is not None
    queries = context.services.runtime.queries
    orders = list(queries.orders.find(OrderFilter(**criteria), limit=PAGE_SIZE, before=_before(context)))
    rows = [(order.summary, order.stuck, format_money(order.summary.total, order.summary.currency)) for order in orders]
    active_params = {name: value for name, value in params.items() if value}
    next_page = {**active_params, "before": orders[-1].summary.placed_position} if len(orders) == PAGE_SIZE else None
    data = {"rows": rows, "params": params, "filters": FILTERS, "next_page": next_page}
    return Page("orders.html", {**data, "behind_s": queries.pipeline.behind_s()})


def find(context: RequestContext) -> Redirect:
    """Find orders by customer email address.

    The resulting URL contains only pseudonyms, which keeps the email address out of logs. The search reveals who is a
    customer, so it is recorded in the access log.
    """
    email = context.request.form.get("email", "").strip()
    if not email or len(email) > MAX_EMAIL_LENGTH:
        raise CommandRefused("must be a complete email address", field="email")
    context.services.users.log_data_access(context.user.actor, ["orders by e-mail address"])
    pseudonyms = context.services.runtime.queries.orders.customers_by_email(email)[:MAX_PSEUDONYMS]
    if not pseudonyms:
        return Redirect("No orders found for this email address.", "orders")
    return Redirect("Showing orders for this email address.", "orders", {"customer": ",".join(pseudonyms)})


def _one_of(context: RequestContext, name: str) -> str | None:
    value = context.query_param(name)
    if value is not None and value not in [str(option) for option in FILTERS[name]]:
        raise CommandRefused(f"unknown {name} {value[:40]!a}; choose one from the list")
    return value


def _before(context: RequestContext) -> int | None:
    before = context.query_param("before")
    return (
        int(before)
        if before and before.isascii() and before.isdecimal() and len(before) <= _MAX_POSITION_DIGITS
        else None
    )
