"""The description of the Shopify platform."""

import re

import orjson

from orderwright.application.connectors.shops.api import ShopApi
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import UndecodableMessage
from orderwright.infrastructure.shops.platform import Platform, ShopContext

_FULFILLMENT_ORDER_ID = re.compile(r"gid://shopify/FulfillmentOrder/[1-9][0-9]{0,19}")
_ORDER_ID = re.compile(r"(?:gid://shopify/Order/)?([1-9][0-9]{0,19})")


def _build(context: ShopContext) -> ShopApi:
    from orderwright.infrastructure.shops.shopify.adapter import ShopifyApi

    return ShopifyApi(context)


def _webhook_secrets(settings: ShopSettings) -> list[str]:
    """Return the app's secret, which signs its subscriptions, and the one for webhooks that staff create."""
    return [reload_secret(secret.get_secret_value()) for secret in (settings.secret, settings.webhook_secret) if secret]


def _order_in_webhook(body: bytes) -> str:
    """Find the order by the shape of the body, because the header with the topic is not signed.

    The webhooks of a fulfillment order name only that, so its global ID stands for the order.
    """
    try:
        payload = orjson.loads(body)
    except orjson.JSONDecodeError:
        payload = None
    if not isinstance(payload, dict):
        raise UndecodableMessage("the body of the webhook is not a JSON object")
    for name in ("fulfillment_order", "original_fulfillment_order"):
        part = payload.get(name)
        if isinstance(part, dict) and _FULFILLMENT_ORDER_ID.fullmatch(str(part.get("id"))):
            return str(part["id"])
    parts = [payload, payload.get("order_edit"), payload.get("fulfillment_order")]
    candidates = [part.get("order_id") for part in parts if isinstance(part, dict)]
    candidates.append(payload.get("admin_graphql_api_id", payload.get("id")))  # orders/delete has only `id`
    matches = (_ORDER_ID.fullmatch(str(each)) for each in candidates if isinstance(each, str | int))
    return next((match[1] for match in matches if match), "")


SHOPIFY = Platform(
    name="shopify",
    build=_build,
    signature_header="x-shopify-hmac-sha256",
    webhook_secrets=_webhook_secrets,
    order_in_webhook=_order_in_webhook,
)
