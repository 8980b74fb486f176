"""Incoming webhooks at /webhooks/stripe, /webhooks/easypost, /webhooks/shops/NAME and /webhooks/services.

An endpoint verifies the signature, saves the webhook in the database and responds. A background worker then fetches the
current status from the sending service and updates the order. If a webhook is lost, periodic polling finds the same
change later.
"""

from typing import TYPE_CHECKING
from wsgiref.types import WSGIApplication

from orderwright.application.ports.incoming_webhooks import SHOP_ORDER, WebhookEvent
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.web.incoming_webhooks.endpoints import (
    Endpoint,
    application,
    provider_endpoint,
    service_endpoint,
)
from orderwright.workers.incoming_webhooks.inbox import InboxProcessor

__all__ = ["create_webhooks", "signed_endpoints"]


def signed_endpoints(runtime: Runtime) -> dict[str, Endpoint]:
    """Create the endpoints that have a signing secret, by path."""
    endpoints = {f"/{name}": provider_endpoint(source) for name, source in runtime.webhooks.sources().items()}
    if (secrets := runtime.webhooks.service_secrets()) is not None:
        endpoints["/services"] = service_endpoint(secrets)
    if runtime.settings.shops:
        from orderwright.entrypoints.bootstrap import shops

        endpoints |= {f"/shops/{name}": provider_endpoint(source) for name, source in shops.webhook_sources(runtime)}
    return endpoints


def create_webhooks(runtime: Runtime) -> tuple[WSGIApplication, InboxProcessor]:
    """Create the endpoints' application and the inbox processor. Raise `Misconfigured` if no endpoint has a secret."""
    endpoints = signed_endpoints(runtime)
    if not endpoints:
        raise Misconfigured(
            f"webhooks require {', '.join(runtime.webhooks.secret_settings())} or service_token, or a shop's webhook_secret, to verify signatures "
            "(docs/how-to/external-services.md)"
        )
    inbox, processor = runtime.webhooks.inbox(), runtime.webhooks.processor(runtime.messaging.wakeup_sender())

    def store(event: WebhookEvent) -> None:
        if event.kind == SHOP_ORDER:
            from orderwright.entrypoints.bootstrap import shops

            shops.progress(runtime).wake(event.service, event.about)
        else:
            inbox.add(event)
            processor.wake()

    return application(endpoints, store), processor
