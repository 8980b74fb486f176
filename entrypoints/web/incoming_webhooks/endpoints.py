"""Receive webhooks: verify each request's signature, then store its payload as a `WebhookEvent`.

The endpoints respond with these HTTP statuses:

- 200: Orderwright stored the event, or ignored an event that it does not need.
- 400: The signature or body is invalid. These checks run no query, so invalid requests put no load on the database.
- 503: The database is unavailable. The sender should retry.
"""

import hmac
import time
import unicodedata
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated

import structlog
from pydantic import BaseModel, ConfigDict, Field, ValidationError
from werkzeug.wrappers import Request, Response

from orderwright.application.ports.incoming_webhooks import IDEMPOTENCY_KEY_PATTERN, SERVICES, WebhookEvent
from orderwright.domain.errors import OrderwrightError, StoreUnavailable, UndecodableMessage
from orderwright.domain.streams import order_of_key

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

log = structlog.get_logger()

LOG_INTERVAL_S = 60.0

Secrets = Callable[[], Sequence[str]]
Endpoint = Callable[[Request, bytes], WebhookEvent | None]
"""Verifies and parses a request. Raises `InvalidSignature` or `UndecodableMessage`."""
TOLERANCE_S = 300
"""Maximum age of a signature, to limit replay attacks."""


class _ServiceWebhook(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")

    key: Annotated[str, Field(max_length=1000, pattern=IDEMPOTENCY_KEY_PATTERN)]


def stripe_endpoint(secrets: Secrets, parse: Callable[[bytes], WebhookEvent | None]) -> Endpoint:
    def endpoint(request: Request, body: bytes) -> WebhookEvent | None:
        verify_signature(request.headers.get("Stripe-Signature", ""), body, secrets(), time.time())
        return parse(body)

    return endpoint


def easypost_endpoint(secrets: Secrets, parse: Callable[[bytes], WebhookEvent | None]) -> Endpoint:
    def endpoint(request: Request, body: bytes) -> WebhookEvent | None:
        verify_easypost_signature(request.headers.get("X-Hmac-Signature", ""), body, secrets())
        return parse(body)

    return endpoint


def service_endpoint(secrets: Secrets) -> Endpoint:
    """Create the endpoint for custom services, which send `{"key": "..."}` with a request's idempotency key."""

    def endpoint(request: Request, body: bytes) -> WebhookEvent:
        signature = verify_signature(request.headers.get("Orderwright-Signature", ""), body, secrets(), time.time())
        try:
            key = _ServiceWebhook.model_validate_json(body).key
        except ValidationError:
            raise UndecodableMessage('the body must be {"key": "..."} with the idempotency key') from None
        return WebhookEvent(service=SERVICES, id=signature, kind="look_again", about=key, order_id=order_of_key(key))

    return endpoint


def application(endpoints: Mapping[str, Endpoint], store: Callable[[WebhookEvent], object]) -> "WSGIApplication":
    warnings = _ThrottledLog()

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


class _ThrottledLog:
    """Rate-limits warnings, because unauthenticated clients can trigger them."""

    def __init__(self) -> None:
        self._quiet_until = 0.0

    def warn(self, event: str, **fields: str) -> None:
        if time.monotonic() >= self._quiet_until:
            self._quiet_until = time.monotonic() + LOG_INTERVAL_S
            log.warning(event, **fields)


class InvalidSignature(OrderwrightError):
    """The signature is missing, expired or made with an unknown secret."""


def verify_signature(header: str, body: bytes, secrets: Iterable[str], now: float) -> str:
    """Return the matching signature, or raise `InvalidSignature`.

    The header has Stripe's format (docs.stripe.com/webhooks). Elements other than `t` and `v1` are ignored:

        t=1767225600,v1=<hex>[,v1=<hex> ...]         v1 = HMAC(secret, "1767225600." + body)

    During secret rotation, both the sender and the receiver may use several secrets.
    """
    pairs = [element.strip().partition("=") for element in header.split(",")]
    timestamps = [value for name, _, value in pairs if name == "t"]
    if len(timestamps) != 1 or not (timestamps[0].isascii() and timestamps[0].isdecimal() and len(timestamps[0]) <= 12):
        raise InvalidSignature("the signature header is missing or has no valid timestamp")
    if abs(now - int(timestamps[0])) > TOLERANCE_S:
        raise InvalidSignature("the signature timestamp is too old or in the future; check the sender's clock")
    signatures = [value for name, _, value in pairs if name == "v1"]
    for secret in filter(None, secrets):  # anyone could sign with an empty secret
        expected = hmac.new(secret.encode(), timestamps[0].encode() + b"." + body, "sha256").hexdigest()
        if any(hmac.compare_digest(expected.encode(), signature.encode(errors="replace")) for signature in signatures):
            return expected
    raise InvalidSignature("the signature does not match any configured secret")


def verify_easypost_signature(header: str, body: bytes, secrets: Iterable[str]) -> None:
    """Verify EasyPost's `X-Hmac-Signature`. It has no timestamp, but a replayed event only causes a status lookup."""
    for secret in filter(None, secrets):
        digest = hmac.new(unicodedata.normalize("NFKD", secret).encode(), body, "sha256").hexdigest()
        if hmac.compare_digest(f"hmac-sha256-hex={digest}".encode(), header.encode(errors="replace")):
            return
    raise InvalidSignature("the signature is missing or does not match easypost_webhook_secret")
