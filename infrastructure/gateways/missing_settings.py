"""Find all missing settings at once, so that an operator does not learn of one more at each start."""

from collections.abc import Iterator

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.provider import MissingSetting, RecommendedSetting

_CUSTOM = "an https:// URL or package.module:factory"
_BUILT_IN_CHOICES = {
    "payment_service": "stripe, none",
    "carrier_service": "easypost, manual",
    "mail_service": "smtps://user@host, none",
    "risk_service": "none, rules",
}


def missing_settings(settings: Settings) -> Iterator[MissingSetting]:
    """Yield each setting that is unset although every installation, or another setting's value, requires it."""
    for name, choices in _BUILT_IN_CHOICES.items():
        if not getattr(settings, name) and not settings.gateway_url:
            yield MissingSetting(name, f"{choices}, {_CUSTOM}; or set gateway_url")
    selected = [provider for provider in providers.PROVIDERS if provider.is_selected(settings)]
    by_name = {setting.name: setting for provider in selected for setting in provider.missing(settings)}
    yield from by_name.values()  # EasyPost and SMTP both need `ship_from`, and the stricter one comes last
    if settings.carrier_service == "manual" and "" in settings.warehouse_services:
        yield MissingSetting("warehouse_service", "manual, because staff buy the labels", stops_worker=False)
    if settings.customer_url and not settings.customer_link_keys:
        yield MissingSetting("customer_link_keys", "a key from `openssl rand -hex 32`, for the links to customer_url")
    for name, shop in settings.shops.items():
        has_credentials = shop.token or (shop.key and shop.secret)
        if not has_credentials:
            yield MissingSetting(
                f"shops.{name}", "key and secret; see docs/how-to/connect-a-shop.md", stops_worker=False
            )


def recommended_settings(settings: Settings) -> Iterator[RecommendedSetting]:
    """Yield each optional setting that a selected provider still recommends."""
    for provider in providers.PROVIDERS:
        if provider.is_selected(settings):
            yield from provider.recommended(settings)
