"""The description of WooCommerce."""

import json
import re
from html import unescape

from orderwright.application.connectors.shops.api import ShopApi
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import UndecodableMessage
from orderwright.infrastructure.shops.platform import Platform, ShopContext


def _build(context: ShopContext) -> ShopApi:
    from orderwright.infrastructure.shops.woocommerce.adapter import WooCommerceApi

    return WooCommerceApi(context)


def _webhook_secrets(settings: ShopSettings) -> list[str]:
    """WooCommerce decodes some HTML entities in the secret before it signs."""
    secret = reload_secret(settings.webhook_secret.get_secret_value()) if settings.webhook_secret else ""
    return list(dict.fromkeys([secret, unescape(secret)])) if secret else []


def _webhook_problem(context: ShopContext) -> tuple[str, str] | None:
    from orderwright.infrastructure.shops.woocommerce.checks import webhook_problem
    from orderwright.infrastructure.shops.woocommerce.client import Client

    return webhook_problem(Client(context), context.settings)


def _is_ping(body: bytes) -> bool:
    return re.fullmatch(rb"webhook_id=\d{1,20}", body) is not None


def _order_in_webhook(body: bytes) -> str:
    """Recognize an order by its fields. The body of `order.deleted` has only the ID."""
    if _is_ping(body):
        return ""
    try:
        resource = json.loads(body)
    except (ValueError, RecursionError):
        raise UndecodableMessage("the body of the WooCommerce webhook is not JSON") from None
    is_order = isinstance(resource, dict) and ("line_items" in resource or resource.keys() == {"id"})
    return str(resource["id"]) if is_order and re.fullmatch(r"[1-9][0-9]{0,17}", str(resource.get("id"))) else ""


WOOCOMMERCE = Platform(
    name="woocommerce",
    build=_build,
    signature_header="X-WC-Webhook-Signature",
    webhook_secrets=_webhook_secrets,
    webhook_problem=_webhook_problem,
    is_ping=_is_ping,
    order_in_webhook=_order_in_webhook,
)
