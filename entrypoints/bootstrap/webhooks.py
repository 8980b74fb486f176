"""What outside services tell us by themselves: how it is known to be theirs, read, kept, and looked into."""

import re
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from orderwright.application.ports.webhooks import PaymentStatus, WebhookEvent
from orderwright.application.settings.model import Settings
from orderwright.application.support.secret_files import current
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap.storage import Storage

if TYPE_CHECKING:
    from pydantic import SecretStr

    from orderwright.infrastructure.postgres.webhook_inbox import PostgresWebhookInbox

Secrets = Callable[[], Sequence[str]]
"""Those that count now: a file may have changed."""


class Webhooks:
    """What it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened

    def kept(self) -> "PostgresWebhookInbox":
        """Those that came."""
        return self._storage.store().hints

    def of_stripe(self) -> tuple[Secrets, Callable[[bytes], WebhookEvent | None]] | None:
        """The secrets that sign Stripe's events, and what reads them; None if there are no secrets. Raises `Misconfigured`."""
        secret = self._settings.stripe_webhook_secret
        if secret is None:
            return None
        if self._settings.payment_service != "stripe":
            raise Misconfigured("stripe_webhook_secret is set, and payment_service is not stripe")
        secrets = _several(secret)
        if not secrets() or not all(re.fullmatch(r"whsec_\S+", one) for one in secrets()):
            raise Misconfigured("stripe_webhook_secret: such a secret begins with whsec_")
        from orderwright.infrastructure.gateways.stripe.webhook_events import hint_of

        return secrets, hint_of

    def of_services(self) -> Secrets | None:
        """What signs the hints of services that speak our protocol, if there is anything."""
        token = self._settings.service_token
        return (lambda: [current(token.get_secret_value())]) if token else None

    def look_again(self) -> Callable[[WebhookEvent], PaymentStatus]:
        """Asks the payment gateway. Raises `Misconfigured`."""
        if self._settings.payment_service != "stripe":
            return lambda hint: PaymentStatus(order_id=hint.order_id)
        from orderwright.entrypoints.bootstrap.services import stripe_of

        return stripe_of(self._settings, self._opened).look_again


def _several(secret: "SecretStr") -> Secrets:
    return lambda: current(secret.get_secret_value()).split()
