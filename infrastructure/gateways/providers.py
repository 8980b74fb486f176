"""Find the provider of each service. Shared code reads descriptions and never compares a provider's name."""

from collections.abc import Iterator

from orderwright.application.pipeline.ports import incoming_webhooks
from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent
from orderwright.application.pipeline.ports.providers import Service
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.loopback import is_loopback_url
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.easypost.provider import EASYPOST
from orderwright.infrastructure.gateways.mail.provider import SMTP
from orderwright.infrastructure.gateways.no_payments import NO_PAYMENTS
from orderwright.infrastructure.gateways.provider import (
    AdapterContext,
    EventParser,
    PaymentFeatures,
    ProviderDescription,
    WebhookReader,
)
from orderwright.infrastructure.gateways.stripe.provider import STRIPE

log = get_logger()

PROVIDERS: tuple[ProviderDescription, ...] = (
    STRIPE,
    EASYPOST,
    SMTP,
)
SERVICES: tuple[Service, ...] = ("payment", "carrier", "mail", "risk", "warehouse")
MOVES_MONEY_OR_GOODS = frozenset({"payment", "carrier", "warehouse"})


def selected(service: str, settings: Settings) -> ProviderDescription | None:
    """Return the built-in provider of a service, if any. Unlike `load`, it gives the same result in every process."""
    built_in = (*PROVIDERS, NO_PAYMENTS)
    return next((each for each in built_in if each.service == service and each.is_selected(settings)), None)


def is_import_path(choice: str) -> bool:
    """Return whether the value of a service's setting has the form `package.module:name`."""
    return ":" in choice and "://" not in choice


def load(service: Service, settings: Settings) -> ProviderDescription | None:
    """Return the built-in or custom provider of a service. An HTTP service has none. Raises `Misconfigured`."""
    choice = str(getattr(settings, f"{service}_service"))
    if not is_import_path(choice):
        return selected(service, settings)
    from orderwright.infrastructure.gateways.custom_providers import describe

    provider = describe(service, choice)
    if provider.name in {incoming_webhooks.SERVICES, *(each.name for each in PROVIDERS)}:
        raise Misconfigured(f"{service}_service: the name `{provider.name}` is reserved; give {choice} another one")
    return provider


def load_if_installed(service: Service, settings: Settings) -> ProviderDescription | None:
    """Like `load`, for a process that must also work where only the workers have the provider's package."""
    try:
        return load(service, settings)
    except Misconfigured as error:
        log.warning("this process cannot use the provider's validation, webhooks or listing", reason=str(error))
        return None


def configured_services(settings: Settings) -> Iterator[tuple[Service, Settings]]:
    """Yield each service with the settings that apply to it. Each warehouse can have its own."""
    yield from ((name, settings) for name in SERVICES if name != "warehouse")
    for warehouse in settings.warehouses:
        own = settings.of_warehouse(warehouse.id)
        if own.warehouse_service:
            yield "warehouse", own


def live_keys(settings: Settings) -> Iterator[str]:
    """Describe each key of a built-in provider that spends real money."""
    for provider in PROVIDERS:
        if provider.is_selected(settings) and provider.is_live(settings):
            yield f"a live {provider.name} key"


def live_connections(settings: Settings) -> Iterator[str]:
    """Describe each built-in provider or shop through which Orderwright reaches real money or real customers."""
    yield from live_keys(settings)
    for name, shop in settings.shops.items():
        if not is_loopback_url(shop.url):
            yield f"the shop {name}"


def must_be_real(service: str, settings: Settings) -> bool:
    """Return whether this service must not be simulated or in test mode while any connection is live."""
    return service in MOVES_MONEY_OR_GOODS and service not in settings.allow_simulated


def payment_features(settings: Settings) -> PaymentFeatures:
    """Return the limits and abilities of the configured payment service."""
    provider = selected("payment", settings)
    return provider.payments if provider else PaymentFeatures()


def reads_encrypted_tokens(settings: Settings) -> bool:
    """Return whether an encrypted token can name a checkout payment. Those of built-in providers stay readable."""
    return settings.sync_payments and selected("payment", settings) is None


def webhook_parsers(settings: Settings) -> dict[str, EventParser]:
    """Return the parser of each provider that accepts webhooks, by name. Raises `Misconfigured`."""
    for built_in in PROVIDERS:
        setting = built_in.webhook_secret_setting
        if setting and getattr(settings, setting) is not None and not built_in.is_selected(settings):
            raise Misconfigured(f"`{setting}` is set, but `{built_in.service}_service` is not `{built_in.name}`")
    parsers = {}
    choices: dict[str, str] = {}
    for service, own in configured_services(settings):
        provider = load_if_installed(service, own)
        if provider and (parser := provider.webhooks(own)):
            choice = getattr(own, f"{service}_service")
            if choices.setdefault(provider.name, choice) != choice:
                raise Misconfigured(f"two providers named `{provider.name}` declare `webhooks`; declare them only once")
            parsers[provider.name] = parser
    return parsers


def webhook_reader(context: AdapterContext) -> WebhookReader:
    """Return a reader that passes each webhook to its provider, and lists the payment provider's events."""
    readers = {provider.name: provider.webhook_reader(context) for provider in PROVIDERS if provider.webhook_reader}
    payment = selected("payment", context.settings)

    def find_order(webhook: WebhookEvent) -> str:
        if webhook.service in readers:
            return readers[webhook.service].find_order(webhook)
        bound = context.bindings.orders_of([webhook.payment]) if context.bindings else {}
        return bound.get(webhook.payment, webhook.order_id)

    list_events = readers[payment.name].list_events if payment and payment.payments.lists_events else None
    return WebhookReader(find_order, list_events)
