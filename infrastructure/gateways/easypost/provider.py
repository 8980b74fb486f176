"""Describe EasyPost to the shared code."""

from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookSource
from orderwright.application.pipeline.settings.shipping_settings import ProductSettings
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.concurrency.ttl_cache import TtlCache
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.domain.errors import Misconfigured
from orderwright.domain.streams import order_of_key
from orderwright.infrastructure.gateways.in_memory_shipment_ids import MemoryShipments
from orderwright.infrastructure.gateways.provider import (
    MAX_CONNECTIONS,
    AdapterContext,
    CallLimit,
    MissingSetting,
    ProviderDescription,
    RecommendedSetting,
    WebhookReader,
)

if TYPE_CHECKING:
    from orderwright.infrastructure.gateways.easypost.carrier import EasyPostCarrier

_INBOX_CACHE_S = 60.0  # finding the last webhook scans the inbox


def _build(context: AdapterContext) -> "EasyPostCarrier":
    from orderwright.infrastructure.gateways.easypost.carrier import EasyPostCarrier
    from orderwright.infrastructure.gateways.easypost.client import Client
    from orderwright.infrastructure.gateways.easypost.label_history import ShipmentLinker
    from orderwright.infrastructure.gateways.easypost.rates import RateRules
    from orderwright.infrastructure.gateways.easypost.tracking import PollSchedule

    settings = context.settings
    if settings.easypost_api_key is None:
        raise Misconfigured("`carrier_service` is set to `easypost`, but the `easypost_api_key` setting is missing")
    client = Client(
        settings.easypost_api_key.get_secret_value(),
        base_url=settings.easypost_url,
        connections=MAX_CONNECTIONS,
        timeout_s=settings.easypost_timeout_s,
    )
    shipments = context.shipments or MemoryShipments()
    last_webhook_at = TtlCache(_INBOX_CACHE_S, lambda: shipments.last_webhook_at(EASYPOST.name))
    return EasyPostCarrier(
        client=client,
        shipments=shipments,
        linker=ShipmentLinker(client, shipments),
        rates=RateRules(
            allowed={"standard": settings.easypost_standard_rates, "express": settings.easypost_express_rates},
            max_price=settings.easypost_max_price,
            max_wait=timedelta(seconds=settings.easypost_rate_wait_s),
        ),
        label_size=settings.easypost_label_size,
        label_format=settings.easypost_label_format,
        duties_paid=settings.easypost_duties_paid,
        poll_schedule=PollSchedule(
            interval=timedelta(seconds=settings.easypost_poll_s),
            is_fixed="easypost_poll_s" in settings.model_fields_set,
            last_webhook_at=last_webhook_at if settings.easypost_webhook_secret else lambda: None,
        ),
    )


def _missing(settings: Settings) -> Iterator[MissingSetting]:
    if settings.easypost_api_key is None:
        yield MissingSetting("easypost_api_key", "the API key of your EasyPost account, EZAK... or EZTK...")
    if "" in settings.warehouse_services:
        choices = "manual if your staff ship the parcels, an https:// URL or package.module:factory"
        yield MissingSetting("warehouse_service", choices)
    for warehouse_id in _warehouses_without_sender(settings):
        choices = "a table with the sender's name, street, city, region, postal_code, country and phone"
        yield MissingSetting(f"ship_from.{warehouse_id}", choices, stops_worker=False)


def _recommended(settings: Settings) -> Iterator[RecommendedSetting]:
    if settings.parcel_size_cm is None:
        yield RecommendedSetting(
            name="parcel_size_cm",
            choices="length, width and height of your usual box in centimeters, such as [30, 20, 10]",
            risk="labels are bought without the parcel's size, which USPS requires; carriers can charge a fee later",
        )
    express = settings.easypost_express_rates
    if not express or any(":" not in entry for entry in express):
        yield RecommendedSetting(
            name="easypost_express_rates",
            choices="the services for express orders, each as Carrier:Service, such as USPS:Express, UPSDAP:2ndDayAir",
            risk="an express order gets a ground service whenever that estimates delivery within two days",
        )
    if skus := _exports_without_product_id(settings):
        more = f" and {len(skus) - 5} more" if len(skus) > 5 else ""
        yield RecommendedSetting(
            name="products",
            choices='entries with a manufacturer_product_id, or add made_by_shop to the entry "*": true if you make '
            "your products, and otherwise false",
            risk=f"a parcel into the EU is held if it has a product without a manufacturer's ID: {', '.join(skus[:5])}{more}",
        )


def _exports_without_product_id(settings: Settings) -> list[str]:
    """Return the entries of `products` that have an HS code, but say nothing about their manufacturer."""
    from orderwright.infrastructure.gateways.easypost.shipment_body import EU_DESTINATIONS

    default = settings.products.get("*", ProductSettings())
    if default.made_by_shop is not None or all(each.country in EU_DESTINATIONS for each in settings.ship_from.values()):
        return []
    return [
        "every unlisted SKU" if sku == "*" else sku
        for sku, product in settings.products.items()
        if (product.hs_code or default.hs_code) and not product.manufacturer_product_id and product.made_by_shop is None
    ]


def _account(settings: Settings) -> tuple[str, ...]:
    key = settings.easypost_api_key
    return settings.easypost_url, key.get_secret_value() if key else ""


def _is_live(settings: Settings) -> bool:
    """Count every key as a production key, unless it has the prefix of a test key. Older keys have no prefix."""
    key = settings.easypost_api_key
    return key is not None and not key.get_secret_value().startswith("EZTK")


def _warehouses_without_sender(settings: Settings) -> list[str]:
    return [
        warehouse.id
        for warehouse in settings.warehouses
        if warehouse.id not in settings.ship_from and not warehouse.buys_labels
    ]


def _check_sender_addresses(_carrier: "EasyPostCarrier", settings: Settings) -> str | None:
    missing = _warehouses_without_sender(settings)
    return f"ship_from has no address for warehouse {', '.join(missing)}" if missing else None


def _webhook_source(settings: Settings) -> WebhookSource | None:
    from orderwright.infrastructure.gateways.easypost.webhook_events import parse_webhook, verify_signature

    if settings.easypost_webhook_secret is None:
        return None
    secret = settings.easypost_webhook_secret.get_secret_value()
    return WebhookSource(
        signature_header="X-Hmac-Signature",
        secrets=lambda: [reload_secret(secret)],  # the user chooses it and may include spaces, so it is not split
        verify=verify_signature,
        parse=parse_webhook,
    )


def _webhook_reader(context: AdapterContext) -> WebhookReader:
    shipments = context.shipments or MemoryShipments()
    return WebhookReader(lambda webhook: order_of_key(shipments.key_of(webhook.about) or ""))


EASYPOST = ProviderDescription(
    name="easypost",
    service="carrier",
    build=_build,
    webhooks=_webhook_source,
    missing=_missing,
    recommended=_recommended,
    account=_account,
    is_live=_is_live,
    is_test=lambda settings: settings.easypost_api_key is not None and not _is_live(settings),
    check=_check_sender_addresses,
    keeps_label_keys=True,
    buys_duty_paid_labels=lambda settings: settings.easypost_duties_paid,
    # An operation and its status lookup make up to six requests, unless a carrier refuses. A timeout is safe to retry.
    call_limit=lambda settings: CallLimit(threads=16, timeout_s=6 * settings.easypost_timeout_s),
    webhook_secret_setting="easypost_webhook_secret",  # noqa: S106 - a setting's name
    webhook_reader=_webhook_reader,
)
