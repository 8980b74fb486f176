"""Build the components that receive incoming webhooks.

The components verify, parse and store each webhook. They also find the customer order that the webhook refers to.
"""

import re
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.files.secret_files import reload_secret
from orderwright.application.ports.incoming_webhooks import WebhookEvent
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.storage import Storage

if TYPE_CHECKING:
    from pydantic import SecretStr

    from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
    from orderwright.infrastructure.postgres.webhook_inbox import PostgresWebhookInbox

Secrets = Callable[[], Sequence[str]]
"""Returns the currently valid secrets, which may change when a secret file is rotated."""


class Webhooks:
    """Factory for webhook components, which close with `exit_stack`."""

    def __init__(self, settings: Settings, storage: Storage, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._exit_stack = exit_stack

    def inbox(self) -> "PostgresWebhookInbox":
        """Return the inbox of received webhooks."""
        return self._storage.store().webhooks

    def stripe_source(self) -> tuple[Secrets, Callable[[bytes], WebhookEvent | None]] | None:
        """Return Stripe's signing secrets and event parser, or None if no secret is set. Raises `Misconfigured`."""
        secret = self._settings.stripe_webhook_secret
        if secret is None:
            return None
        if self._settings.payment_service != "stripe":
            raise Misconfigured("`stripe_webhook_secret` is set, but `payment_service` is not `stripe`")
        secrets = _split_secrets(secret)
        if not secrets() or not all(re.fullmatch(r"whsec_\S+", value) for value in secrets()):
            raise Misconfigured("stripe_webhook_secret: each secret must start with whsec_")
        from orderwright.infrastructure.gateways.stripe.webhook_events import parse_webhook

        return secrets, parse_webhook

    def easypost_source(self) -> tuple[Secrets, Callable[[bytes], WebhookEvent | None]] | None:
        """Return EasyPost's signing secrets and event parser, or None if no secret is set. Raises `Misconfigured`."""
        secret = self._settings.easypost_webhook_secret
        if secret is None:
            return None
        if self._settings.carrier_service != "easypost":
            raise Misconfigured("`easypost_webhook_secret` is set, but `carrier_service` is not `easypost`")
        from orderwright.infrastructure.gateways.easypost.webhook_events import parse_webhook

        # The user chooses this secret and may include spaces, so it is not split.
        return lambda: [reload_secret(secret.get_secret_value())], parse_webhook

    def service_secrets(self) -> Secrets | None:
        """Return the signing secrets for services that implement the Orderwright protocol, or None if unset."""
        token = self._settings.service_token
        return (lambda: [reload_secret(token.get_secret_value())]) if token else None

    def stripe(self) -> "StripeGateway | None":
        """Return the Stripe adapter, or None with another payment service. Raises `Misconfigured`."""
        if self._settings.payment_service != "stripe":
            return None
        from orderwright.infrastructure.gateways.adapter_selection import stripe_of

        return stripe_of(self._settings, self._exit_stack, self._storage.store().payment_bindings)


def _split_secrets(secret: "SecretStr") -> Secrets:
    return lambda: reload_secret(secret.get_secret_value()).split()
