"""Incoming webhooks at /webhooks/PROVIDER, /webhooks/shops/NAME and /webhooks/services.

An endpoint verifies the signature, saves the webhook in the database and responds. A background worker then fetches the
current status from the sending service and updates the order. If a webhook is lost, periodic polling finds the same
change later.

The endpoints respond with these HTTP statuses:

- 200: Orderwright stored the event, or ignored an event that it does not need.
- 400: The signature or body is invalid. These checks run no query, so invalid requests put no load on the database.
- 503: The database is unavailable. The sender should retry.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Annotated
from wsgiref.types import WSGIApplication

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from werkzeug.wrappers import Request, Response

from orderwright.application.pipeline.ports.incoming_webhooks import (
    IDEMPOTENCY_KEY_PATTERN,
    SERVICES,
    SHOP_ORDER,
    WebhookEvent,
)
from orderwright.application.support.webhook_signatures import InvalidSignature, verify_signature
from orderwright.domain.errors import Misconfigured, StoreUnavailable, UndecodableMessage
from orderwright.domain.streams import order_of_key
from orderwright.entrypoints.bootstrap import Runtime, copies
from orderwright.entrypoints.web.server import ThrottledLog
from orderwright.workers.incoming_webhooks.inbox import InboxProcessor

Secrets = Callable[[], Sequence[str]]
Endpoint = Callable[[Request, bytes], WebhookEvent | None]
"""Verifies and parses a request. Raises `InvalidSignature` or `UndecodableMessage`."""


def signed_endpoints(runtime: Runtime) -> dict[str, Endpoint]:
    """Create the endpoints that have a signing secret, by path."""
    endpoints = {f"/{name}": _provider_endpoint(source) for name, source in runtime.webhooks.sources().items()}
    if (secrets := runtime.webhooks.service_secrets()) is not None:
        endpoints["/services"] = _service_endpoint(secrets)
    if runtime.settings.shops:
        from orderwright.entrypoints.bootstrap import shops

        endpoints |= {f"/shops/{name}": _provider_endpoint(source) for name, source in shops.webhook_sources(runtime)}
    return endpoints


def create_webhooks(runtime: Runtime) -> tuple[WSGIApplication, InboxProcessor]:
    """Create the endpoints' application and the inbox processor. Raise `Misconfigured` if no endpoint has a secret."""
    endpoints = signed_endpoints(runtime)
    if not endpoints:
        raise Misconfigured(
            f"webhooks require {', '.join(runtime.webhooks.secret_settings())} or service_token, or a shop's webhook_secret, or a custom provider with `webhooks`, to verify signatures "
            "(docs/how-to/external-services.md)"
        )
    copies.refuse_live_settings(runtime)
    inbox, processor = runtime.webhooks.inbox(), runtime.webhooks.processor(runtime.messaging.wakeup_sender())

    def store(event: WebhookEvent) -> None:
        if event.kind == SHOP_ORDER:
            runtime.shop_store().wake(event.service, event.about)
        else:
            inbox.add(event)
            processor.wake()

    return _application(endpoints, store), processor


class _ServiceWebhook(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")

    key: Annotated[str, Field(max_length=1000, pattern=IDEMPOTENCY_KEY_PATTERN)]


def _provider_endpoint(parse: Callable[[Mapping[str, str], bytes], WebhookEvent | None]) -> Endpoint:
    def endpoint(request: Request, body: bytes) -> WebhookEvent | None:
        return parse({name.lower(): value for name, value in request.headers}, body)

    return endpoint


def _service_endpoint(secrets: Secrets) -> Endpoint:
    """Create the endpoint for custom services, which send `{"key": "..."}` with a request's idempotency key."""

    def endpoint(request: Request, body: bytes) -> WebhookEvent:
        signature = verify_signature(request.headers.get("Orderwright-Signature", ""), body, secrets(), time.time())
        try:
            key = _ServiceWebhook.model_validate_json(body).key
        except ValidationError:
            raise UndecodableMessage('the body must be {"key": "..."} with the idempotency key') from None
        return WebhookEvent(service=SERVICES, id=signature, kind="look_again", about=key, order_id=order_of_key(key))

    return endpoint


def _application(endpoints: Mapping[str, Endpoint], store: Callable[[WebhookEvent], object]) -> WSGIApplication:
    warnings = ThrottledLog()

    def respond(request: Request) -> Response:
        endpoint = endpoints.get(request.path)
        if endpoint is None:
            return Response("not found\n", 404)
        if request.method != "POST":
            return Response("method not allowed; use POST\n", 405, {"Allow": "POST"})
        try:
            if (event := endpoint(request, request.get_data(cache=False))) is not None:
                store(event)
        except (InvalidSignature, UndecodableMessage) as error:
            warnings.warn("webhook rejected", door=request.path, reason=str(error))
            return Response(f"{error}\n", 400)
        except StoreUnavailable as error:
            warnings.warn("could not store webhook", door=request.path, reason=error.reason)
            return Response("temporarily unavailable; retry later\n", 503, {"Retry-After": "10"})
        return Response("kept\n" if event else "nothing to do\n")

    return Request.application(respond)
