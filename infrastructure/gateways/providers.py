"""The list of built-in providers. Shared code reads their descriptions and never compares a provider's name."""

from collections.abc import Iterator

from orderwright.application.loopback import is_loopback_url
from orderwright.application.ports.incoming_webhooks import WebhookEvent, WebhookSource
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.easypost.provider import EASYPOST
from orderwright.infrastructure.gateways.mail.provider import SMTP
from orderwright.infrastructure.gateways.no_payments import NO_PAYMENTS
from orderwright.infrastructure.gateways.provider import AdapterContext, PaymentFeatures, Provider, WebhookReader
from orderwright.infrastructure.gateways.stripe.provider import STRIPE

PROVIDERS: tuple[Provider, ...] = (
    STRIPE,
    EASYPOST,
    SMTP,
)


def selected(service: str, settings: Settings) -> Provider | None:
    """Return the provider that the settings select for a service, or None if they select no built-in provider."""
    return next((each for each in PROVIDERS if each.service == service and each.is_selected(settings)), None)


def live_connections(settings: Settings) -> Iterator[str]:
    """Describe each configured provider or shop through which Orderwright reaches real money or real customers."""
    for provider in PROVIDERS:
        if provider.is_selected(settings) and provider.is_live(settings):
            yield f"a live {provider.name} key"
    for name, shop in settings.shops.items():
        if not is_loopback_url(shop.url):
            yield f"the shop {name}"


def forbids_simulator(service: str, settings: Settings) -> bool:
    """Return whether simulating this service could act on the real world, and the operator has not allowed it."""
    moves_money_or_goods = service in {"payment", "carrier", "warehouse"}
    return moves_money_or_goods and service not in settings.allow_simulated and any(live_connections(settings))


def payment_features(settings: Settings) -> PaymentFeatures:
    """Return the limits and abilities of the configured payment service."""
    if settings.payment_service == "none":
        return NO_PAYMENTS
    provider = selected("payment", settings)
    return provider.payments if provider else PaymentFeatures()


def webhook_sources(settings: Settings) -> Iterator[tuple[str, WebhookSource]]:
    """Yield the name and webhook source of each provider that has a signing secret. Raises `Misconfigured`."""
    for provider in PROVIDERS:
        if provider.webhooks is None or (secret := getattr(settings, provider.webhooks.secret_setting)) is None:
            continue
        if not provider.is_selected(settings):
            raise Misconfigured(
                f"`{provider.webhooks.secret_setting}` is set, but `{provider.service}_service` is not "
                f"`{provider.name}`"
            )
        yield provider.name, provider.webhooks.source(secret.get_secret_value())


def webhook_reader(context: AdapterContext) -> WebhookReader:
    """Return a reader that passes each webhook to its provider, and lists the payment provider's events."""
    readers = {provider.name: provider.webhooks.reader(context) for provider in PROVIDERS if provider.webhooks}
    payment = selected("payment", context.settings)

    def find_order(webhook: WebhookEvent) -> str:
        return readers[webhook.service].find_order(webhook) if webhook.service in readers else webhook.order_id

    list_events = readers[payment.name].list_events if payment and payment.payments.lists_events else None
    return WebhookReader(find_order, list_events)
