"""The doors for hints: each knows its senders by their signatures, and makes one hint of a message.

A sender hears 200 when his hint is kept, or does not matter here; 400 if nobody known has signed it or it makes no sense; 503 while it cannot be kept, so
that he sends it again. Whatever is refused costs one hash and no look at the database.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated

import structlog
from pydantic import BaseModel, ConfigDict, Field, ValidationError
from werkzeug.wrappers import Request, Response

from orderwright.application.ports.webhooks import KEY_OF_A_REQUEST, SERVICES, WebhookEvent
from orderwright.domain.errors import StoreUnavailable, UndecodableMessage
from orderwright.entrypoints.web.webhooks.signature import InvalidSignature, check

if TYPE_CHECKING:
    from wsgiref.types import WSGIApplication

log = structlog.get_logger()

QUIET_S = 60.0

Secrets = Callable[[], Sequence[str]]
Endpoint = Callable[[Request, bytes], WebhookEvent | None]
"""Raises `InvalidSignature`, `UndecodableMessage`."""


class _LookAgain(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")

    key: Annotated[str, Field(max_length=1000, pattern=KEY_OF_A_REQUEST)]


def stripe_endpoint(secrets: Secrets, read: Callable[[bytes], WebhookEvent | None]) -> Endpoint:
    def door(request: Request, body: bytes) -> WebhookEvent | None:
        check(request.headers.get("Stripe-Signature", ""), body, secrets(), time.time())
        return read(body)

    return door


def service_endpoint(secrets: Secrets) -> Endpoint:
    """For services that speak our own protocol: `{"key": "..."}`, the key of what they were asked for."""

    def door(request: Request, body: bytes) -> WebhookEvent:
        signature = check(request.headers.get("Orderwright-Signature", ""), body, secrets(), time.time())
        try:
            key = _LookAgain.model_validate_json(body).key
        except ValidationError:
            raise UndecodableMessage('write {"key": "..."}, with the key of our request') from None
        order_id = key.partition(":")[0].partition("+")[0]
        return WebhookEvent(service=SERVICES, id=signature, kind="look_again", about=key, order_id=order_id)

    return door


def application(doors: Mapping[str, Endpoint], keep: Callable[[WebhookEvent], object]) -> "WSGIApplication":
    seldom = _Seldom()

    def answer(request: Request) -> Response:
        door = doors.get(request.path)
        if door is None:
            return Response("not found\n", 404)
        if request.method != "POST":
            return Response("send it by POST\n", 405, {"Allow": "POST"})
        try:
            if (hint := door(request, request.get_data(cache=False))) is not None:
                keep(hint)
        except (InvalidSignature, UndecodableMessage) as error:
            seldom.warn("a hint was refused", door=request.path, reason=str(error))
            return Response(f"{error}\n", 400)
        except StoreUnavailable as error:
            seldom.warn("a hint could not be kept", door=request.path, reason=error.reason)
            return Response("send it again later\n", 503, {"Retry-After": "10"})
        return Response("kept\n" if hint else "nothing to do\n")

    return Request.application(answer)


class _Seldom:
    """Anybody can cause these words, as often as he likes."""

    def __init__(self) -> None:
        self._quiet_until = 0.0

    def warn(self, event: str, **facts: str) -> None:
        if time.monotonic() >= self._quiet_until:
            self._quiet_until = time.monotonic() + QUIET_S
            log.warning(event, **facts)
