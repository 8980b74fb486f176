"""Prepare needs-attention items and the packer's questions for shop staff."""

from collections.abc import Iterable
from dataclasses import replace

from orderwright.application.back_office.attention.source import AttentionItem
from orderwright.application.pipeline.queries.display_formatting import describe_service
from orderwright.domain.process.core.attention_item import ActionName, Kind
from orderwright.domain.text import values_of
from orderwright.entrypoints.web.dashboard.views import RequestContext

_SHOP_LAG_REQUESTS = {
    ActionName.SYNC_SHOP: "If this lasts, ask an administrator to check it.",
    ActionName.DISCONNECT_SHOP: "Ask an administrator to restore the shop's settings, or to disconnect it.",
}


def for_staff(item: AttentionItem) -> AttentionItem:
    """Replace the diagnosis of a system fault, which names processes and errors. The Pipeline page has those."""
    advice = "Ask an administrator to check it."
    if item.kind is Kind.STALLED:
        return replace(item, problem="Orderwright has stopped assigning stock to orders", action=advice)
    if item.kind is not Kind.BREAKER:
        return item
    if request := _SHOP_LAG_REQUESTS.get(item.actions[0].name):
        return replace(item, action=f"Check each order in the shop before you ship it. {request}")
    service = describe_service(item.key).replace("warehouse:", "the warehouse ")
    if item.actions[0].name is ActionName.END_BREAKER_OVERRIDE:
        problem = f"Requests to {service} are paused or allowed manually"
        return replace(item, problem=problem, action="Ask an administrator to return them to automatic control.")
    if item.actions[0].name is ActionName.SHOW_ORDER:
        advice = "Orderwright retries them automatically. If that takes long, ask an administrator to check it."
        return replace(item, problem=f"Requests to {service} are failing", action=advice)
    advice = "They resume automatically when it recovers. If that takes long, ask an administrator to check it."
    return replace(item, problem=f"Requests to {service} are paused or limited", action=advice)


def product_names(context: RequestContext, texts: Iterable[str], order_id: str = "") -> dict[str, str]:
    """Return the names of the products that the texts mention, by SKU. The order's own names take precedence."""
    skus = {value.sku for value in values_of(*texts) if value.sku}
    own = context.runtime.queries.products.names_in_orders([order_id]).get(order_id, {}) if skus and order_id else {}
    return context.runtime.queries.products.names(skus) | own
