"""Check a WooCommerce shop's credentials and settings without changing anything."""

from collections.abc import Callable, Iterator

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.connectors.imports.woocommerce import PICKUP_METHODS, plain_text
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.domain.errors import Poison, Transient
from orderwright.infrastructure.shops.woocommerce.client import Client, Refused
from orderwright.infrastructure.shops.woocommerce.refunds import refunding_methods

Problem = tuple[str, str] | None
"""What is wrong, and how to fix it."""
_WEBHOOK_PATH = "/webhooks/shops/"


def check_shop(client: Client, settings: ShopSettings) -> Iterator[Finding]:
    checks: list[tuple[str, Callable[[Client, ShopSettings], Problem], str]] = [
        ("connection", _connection, "the REST API accepts the key"),
        ("write permission", _write_permission, "the key may change orders"),
        ("order statuses", _statuses, "the shop has every status in ship_statuses"),
        ("order storage", _storage, "the shop uses high-performance order storage"),
        ("emails", _emails, "the shop's emails match the setting emails"),
    ]
    if not settings.include_unpaid:
        checks.append(("cash on delivery", _cash_on_delivery, "the shop does not offer cash on delivery"))
    if settings.publish_stock:
        checks.append(("stock management", _stock, "the shop manages stock"))
    if settings.send_refunds:
        checks.append(("refunds", _refunds, "a payment method of the shop can refund"))
    if settings.webhook_secret:
        checks.append(("webhooks", webhook_problem, "the shop's order webhooks are active"))
    for name, check, success in checks:
        try:
            problem = check(client, settings)
        except (Transient, Poison) as error:
            problem = str(error), "if the error names no remedy, check url, and that the shop is running"
        if not problem:
            yield Finding.ok(name, success)
            continue
        is_minor = name in {"order storage", "emails", "cash on delivery", "refunds", "webhooks"}
        yield Finding(check=name, state="warn" if is_minor else "fail", why=problem[0], fix=problem[1])
        if name == "connection":
            return


def enabled_methods(client: Client) -> dict[str, str]:
    """Return the titles of the payment methods that the checkout offers, by ID."""
    reply, _ = client.request("/payment_gateways", {"_fields": "id,enabled,title"})
    methods = [method for method in reply if isinstance(method, dict)] if isinstance(reply, list) else []
    return {str(each.get("id")): plain_text(str(each.get("title") or "")) for each in methods if each.get("enabled")}


def _connection(client: Client, _settings: ShopSettings) -> Problem:
    client.page("/orders", per_page=1, _fields="id")
    return None


def _write_permission(client: Client, _settings: ShopSettings) -> Problem:
    client.request("/orders/batch", {}, {"update": []})
    return None


def _statuses(client: Client, settings: ShopSettings) -> Problem:
    for status in settings.ship_statuses:
        try:
            client.page("/orders", status=status, per_page=1, _fields="id")
        except Refused:
            return f"the shop has no order status {status!r}", "correct ship_statuses; omit the prefix wc-"
    return None


def _storage(client: Client, _settings: ShopSettings) -> Problem:
    if _is_on(client, "advanced/woocommerce_custom_orders_table_enabled"):
        return None
    return (
        "the shop stores orders as WordPress posts, so polling misses an address that a plugin or the API changes",
        "turn on High-performance order storage under WooCommerce > Settings > Advanced > Features, or add webhooks",
    )


def _emails(client: Client, settings: ShopSettings) -> Problem:
    by_shop, place = settings.emails == "shop", "under WooCommerce > Settings > Emails"
    if _is_on(client, "email_customer_completed_order/enabled") != by_shop:
        if by_shop:
            return 'the email "Completed order" is off', f'turn it on {place}, or set emails = "orderwright"'
        return 'the shop also sends its email "Completed order"', f'turn it off {place}, or set emails = "shop"'
    if by_shop and not _is_on(client, "email_customer_note/enabled"):
        return 'the email "Customer note" is off, so customers get no tracking number', f"turn it on {place}"
    if by_shop and _has_recent_pickup(client) and not _value(client, "email_customer_completed_order/subject"):
        return (
            'the email "Completed order" has its default subject, so it can call a collected order "on its way"',
            f"give it a subject and a heading that also fit a pickup, {place}",
        )
    return None


def _has_recent_pickup(client: Client) -> bool:
    orders = client.page("/orders", _fields="id,shipping_lines").items
    methods = [method for order in orders for method in order.get("shipping_lines") or () if isinstance(method, dict)]
    return any(str(method.get("method_id")).startswith(PICKUP_METHODS) for method in methods)


def _cash_on_delivery(client: Client, _settings: ShopSettings) -> Problem:
    if "cod" in enabled_methods(client):
        return "the shop offers cash on delivery, but such orders are not imported", "set include_unpaid = true"
    return None


def _stock(client: Client, _settings: ShopSettings) -> Problem:
    if _is_on(client, "products/woocommerce_manage_stock"):
        return None
    return "stock management is off", "turn on Manage stock under WooCommerce > Settings > Products > Inventory"


def _refunds(client: Client, _settings: ShopSettings) -> Problem:
    if refunding_methods(client):
        return None
    return "no payment method of the shop can refund", "repay customers yourself, and remove send_refunds"


def webhook_problem(client: Client, _settings: ShopSettings) -> Problem:
    """Check the webhooks that point at Orderwright. WooCommerce disables one after repeated failed deliveries."""
    listed = client.page("/webhooks", _fields="id,topic,status,delivery_url").items
    own = [hook for hook in listed if _WEBHOOK_PATH in str(hook.get("delivery_url"))]
    # If no URL has our path, a proxy may rewrite it.
    hooks = [hook for hook in own or listed if str(hook.get("topic")).startswith("order.")]
    place = "under WooCommerce > Settings > Advanced > Webhooks"
    if disabled := ", ".join(str(hook["id"]) for hook in hooks if hook.get("status") == "disabled"):
        return f"the shop has disabled order webhooks (ID {disabled})", f"activate them {place}"
    active = {str(hook.get("topic")).removeprefix("order.") for hook in hooks if hook.get("status") == "active"}
    if missing := ", ".join(f"Order {topic}" for topic in ("created", "updated", "deleted") if topic not in active):
        return f"the shop has no active webhook for {missing}", f"send these topics to {_WEBHOOK_PATH}NAME {place}"
    return None


def _is_on(client: Client, setting: str) -> bool:
    return _value(client, setting) == "yes"


def _value(client: Client, setting: str) -> object:
    reply, _ = client.request(f"/settings/{setting}", {})
    return reply.get("value") if isinstance(reply, dict) else None
