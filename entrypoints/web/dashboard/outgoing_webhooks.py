"""Dashboard pages for the webhooks that Orderwright sends: the destination URLs and the deliveries to each URL."""

from typing import get_args

from orderwright.application.pipeline.ports.outgoing_webhooks import DeliveryState
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route

MAX_DELIVERIES = 100
STATES = get_args(DeliveryState)


def index(context: RequestContext) -> Page:
    """Show the endpoints and the latest deliveries."""
    manager = context.runtime.outgoing_webhooks.manager()
    endpoints = manager.statuses()
    endpoint_id = next((each.id for each in endpoints if str(each.id) == context.query_param("endpoint")), None)
    state = next((each for each in STATES if each == context.query_param("state")), None)
    order_id = context.query_param("order") or None
    data = {
        "endpoints": endpoints,
        "deliveries": manager.deliveries(endpoint_id, state=state, order_id=order_id, limit=MAX_DELIVERIES),
        "states": STATES,
        "filters": {"endpoint": str(endpoint_id), "state": state, "order": order_id or ""},
        "limit": MAX_DELIVERIES,
    }
    return Page("outgoing_webhooks.html", data)


def resend(context: RequestContext, number: int) -> Redirect:
    """Queue a delivery again. Receivers tolerate duplicates, so this needs no confirmation."""
    context.runtime.outgoing_webhooks.manager().resend([number], actor=context.user.actor)
    return Redirect(f"Delivery {number} will be sent again.", "outgoing_webhooks")


def set_enabled(context: RequestContext, number: int) -> Redirect:
    """Enable or disable an endpoint."""
    enabled = context.request.form.get("enabled") == "yes"
    context.runtime.outgoing_webhooks.manager().set_enabled(number, enabled=enabled, actor=context.user.actor)
    return Redirect(f"Endpoint {number} is {'enabled' if enabled else 'disabled'}.", "outgoing_webhooks")


ROUTES = (
    Route("/outgoing-webhooks", "outgoing_webhooks", Role.OPERATE, index),
    Route("/outgoing-webhooks/resend/<int:number>", "webhook_resend", Role.OPERATE, resend, "POST"),
    Route("/outgoing-webhooks/<int:number>", "webhook_enabled", Role.ADMINISTER, set_enabled, "POST"),
)
