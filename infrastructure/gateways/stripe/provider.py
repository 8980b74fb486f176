"""Describe Stripe to the shared code."""

import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookSource
from orderwright.application.pipeline.settings.lists import split_list
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.application.support.loopback import is_loopback_url
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import Misconfigured
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.provider import (
    MAX_CONNECTIONS,
    AdapterContext,
    MissingSetting,
    PaymentFeatures,
    ProviderDescription,
    WebhookReader,
)

if TYPE_CHECKING:
    from orderwright.domain.reconciliation.exported_payments import ExportedPayment
    from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway


def _build(context: AdapterContext) -> "StripeGateway":
    from orderwright.infrastructure.gateways.stripe.gateway import stripe_gateway

    settings = context.settings
    if settings.stripe_secret_key is None:
        raise Misconfigured("`payment_service` is set to `stripe`, but the `stripe_secret_key` setting is missing")
    return stripe_gateway(
        settings.stripe_secret_key.get_secret_value(),
        base_url=settings.stripe_url,
        bindings=context.bindings,
        threads=MAX_CONNECTIONS,
        deadline_s=settings.call_deadline_s,
        multicapture=settings.stripe_multicapture,
    )


def _missing(settings: Settings) -> Iterator[MissingSetting]:
    if settings.stripe_secret_key is None:
        yield MissingSetting("stripe_secret_key", "the API key of your Stripe account, sk_... or rk_...")


def _account(settings: Settings) -> tuple[str, ...]:
    key = settings.stripe_secret_key
    return settings.stripe_url, key.get_secret_value() if key else ""


def _is_live(settings: Settings) -> bool:
    key = settings.stripe_secret_key
    return key is not None and key.get_secret_value().startswith(("sk_live_", "rk_live_"))


def _amount_steps() -> tuple[tuple[str, int], ...]:
    from orderwright.infrastructure.gateways.stripe.amounts import amount_increment

    return tuple((currency, step) for currency in EXPONENTS if (step := amount_increment(currency)) > 1)


def _validate(amount: Money, token: str) -> None:
    from orderwright.infrastructure.gateways.stripe.amounts import validate_payable

    validate_payable(amount, token)


def _read_export(file: Path, encoding: str | None) -> "Iterator[ExportedPayment] | None":
    from orderwright.infrastructure.gateways.stripe.payments_export import is_csv, read_payments

    return read_payments(file, encoding=encoding) if is_csv(file, encoding=encoding) else None


def _webhook_source(settings: Settings) -> WebhookSource | None:
    from orderwright.application.support.webhook_signatures import verify_signature
    from orderwright.infrastructure.gateways.stripe.webhook_events import parse_webhook

    if settings.stripe_webhook_secret is None:
        return None
    secret = settings.stripe_webhook_secret.get_secret_value()

    def secrets() -> list[str]:
        return split_list(reload_secret(secret))

    if not secrets() or not all(re.fullmatch(r"whsec_\S+", value) for value in secrets()):
        raise Misconfigured("stripe_webhook_secret: each secret must start with whsec_")
    return WebhookSource(
        signature_header="Stripe-Signature",
        secrets=secrets,
        verify=lambda header, body, valid: verify_signature(header, body, valid, time.time()),
        parse=parse_webhook,
    )


def _webhook_reader(context: AdapterContext) -> WebhookReader:
    if not STRIPE.is_selected(context.settings):
        return WebhookReader(lambda webhook: webhook.order_id)
    gateway = STRIPE.open(context)
    return WebhookReader(gateway.find_order, gateway.list_events)


STRIPE: ProviderDescription = ProviderDescription(
    name="stripe",
    service="payment",
    build=_build,
    checkout_prefixes=("pi_", "cs_"),
    validate=_validate,
    webhooks=_webhook_source,
    listing=lambda gateway: gateway.listing,
    missing=_missing,
    account=_account,
    is_live=_is_live,
    is_test=lambda settings: settings.stripe_secret_key is not None and not _is_live(settings),
    is_simulated=lambda settings: is_loopback_url(settings.stripe_url) and not _is_live(settings),
    permissions=lambda gateway: gateway.check_permissions(),
    max_concurrency=16,  # the shop's checkout shares the account's rate limit, so workers must stay below it
    payments=PaymentFeatures(
        max_calls=10,  # for an operation and its status lookup
        key_window_s=86_400.0,  # /api/idempotent_requests
        replays_errors=True,
        reports_state=True,
        lists_events=True,
        amount_steps=_amount_steps,
        has_credentials=lambda settings: bool(settings.stripe_secret_key),
        read_export=_read_export,
        sandbox=lambda gateway: gateway.sandbox,
    ),
    webhook_secret_setting="stripe_webhook_secret",  # noqa: S106 - a setting's name
    webhook_reader=_webhook_reader,
)
