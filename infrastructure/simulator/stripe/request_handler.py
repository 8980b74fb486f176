"""From a request to its reply: the secret key, the idempotency key, the faults, and one operation at a time on the books."""

import json
import re
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from random import random
from secrets import token_hex
from threading import Lock
from typing import Any

from pydantic import ValidationError

from orderwright.infrastructure.simulator.stripe import checkout, intents, routes
from orderwright.infrastructure.simulator.stripe.behaviour import Behaviour
from orderwright.infrastructure.simulator.stripe.errors import Refusal, invalid, missing
from orderwright.infrastructure.simulator.stripe.form_encoding import decode
from orderwright.infrastructure.simulator.stripe.idempotency import IdempotencyStore, Reply
from orderwright.infrastructure.simulator.stripe.request_bodies import refused
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing
from orderwright.infrastructure.simulator.stripe.timers import catch_up

_KEY = re.compile(r"Bearer [sr]k_test_\w+")


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """Header names in lower case. `form`: the query of a GET, the body of a POST."""

    method: str
    path: str
    form: str
    headers: dict[str, str]


class RequestHandler:
    """Safe for use by many threads."""

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._behaviour = Behaviour()
        self._books = ObjectStore(lambda: clock() + self._behaviour.ahead_s)
        self._memory = IdempotencyStore()
        self._lock = Lock()

    def answer(self, request: Request) -> Reply:
        try:
            if not request.path.startswith("/v1/"):
                return self._aside(request)
            _insist_on_key(request)
            return self._perform(request, "") if request.method == "GET" else self._act(request)
        except Refusal as refusal:
            return _said_no(refusal)

    def all(self, kind: str) -> list[Thing]:
        """All objects of a kind as they are now, the oldest first."""
        with self._lock:
            catch_up(self._books, self._behaviour)
            return [dict(thing) for thing in self._books.all(kind)]

    def _act(self, request: Request) -> Reply:
        key, behaviour = request.headers.get("idempotency-key") or token_hex(16), _befalling(self._behaviour)
        _put_off(behaviour)
        with self._lock:
            reply = self._memory.begin(key, f"{request.path} {request.form}", self._books.now())
        if reply is None:
            reply = self._first(request, key, behaviour)
        return replace(reply, lost=behaviour.fault == "lose_answer")

    def _first(self, request: Request, key: str, behaviour: Behaviour) -> Reply:
        reply = None
        try:
            time.sleep(behaviour.slow_s)
            reply = _FAILED if behaviour.fault == "error_before" else self._perform(request, key)
            time.sleep(behaviour.late_s)
            reply = _FAILED if behaviour.fault == "error_after" else reply
        except Refusal as refusal:
            reply = _said_no(refusal) if refusal.remembered else None
            if reply is None:
                raise
        finally:
            with self._lock:
                self._memory.end(key, reply)
        return reply

    def _perform(self, request: Request, key: str) -> Reply:
        found = routes.find(request.method, request.path.removeprefix("/v1/"))
        if found is None:
            raise Refusal(404, "invalid_request_error", f"Unrecognized request URL ({request.method}: {request.path})")
        (route, identity), form = found, decode(request.form)
        try:
            body = route.body.model_validate(form)
        except ValidationError as error:
            raise refused(error, form) from None
        with self._lock:
            catch_up(self._books, self._behaviour)
            self._books.request = {"id": f"req_{token_hex(7)}", "idempotency_key": key or None}
            thing = route.perform(self._books, self._behaviour, identity, body)
            return _json(self._books.shown(thing, body.expand))

    def _aside(self, request: Request) -> Reply:
        """What is no part of Stripe's API."""
        told = _told(request)
        with self._lock:
            if request.path == "/control":
                self._behaviour = _changed(self._behaviour, told)
                return _json(self._behaviour.model_dump())
            if request.path.startswith("/customers/"):
                return _json(self._customer(request.path.removeprefix("/customers/"), told))
        raise missing("page", request.path)

    def _customer(self, identity: str, told: dict[str, Any]) -> Thing:
        catch_up(self._books, self._behaviour)
        if identity.startswith("cs_"):
            return checkout.pay(self._books, self._behaviour, identity, told.get("payment_method", "pm_card_visa"))
        return intents.authenticate(self._books, self._behaviour, identity)


def _insist_on_key(request: Request) -> None:
    if not _KEY.fullmatch(request.headers.get("authorization", "")):
        message = "Invalid API Key provided: this stand-in takes sk_test_..."
        raise Refusal(401, "invalid_request_error", message, remembered=False)


def _told(request: Request) -> dict[str, Any]:
    try:
        told = json.loads(request.form or "{}") if request.method != "GET" else {}
    except ValueError:
        told = None
    if not isinstance(told, dict):
        raise invalid("send a JSON object")
    return told


def _changed(behaviour: Behaviour, told: dict[str, Any]) -> Behaviour:
    try:
        return Behaviour.model_validate({**behaviour.model_dump(), **told})
    except ValidationError as error:
        raise refused(error, told) from None


def _befalling(behaviour: Behaviour) -> Behaviour:
    """What befalls one POST."""
    if behaviour.share == 1 or random() < behaviour.share:
        return behaviour
    return behaviour.model_copy(update={"fault": "none", "slow_s": 0.0, "late_s": 0.0})


def _put_off(behaviour: Behaviour) -> None:
    if behaviour.fault == "too_many":
        raise Refusal(429, "invalid_request_error", "Too many requests", code="rate_limit")
    if behaviour.fault == "lock_timeout":
        raise Refusal(429, "invalid_request_error", "Another request has this object", code="lock_timeout")


def _json(thing: Thing) -> Reply:
    return Reply(status=200, body=json.dumps(thing).encode())


def _said_no(refusal: Refusal) -> Reply:
    return Reply(status=refusal.status, body=json.dumps({"error": refusal.error}).encode())


_FAILED = replace(
    _said_no(Refusal(500, "api_error", "Something went wrong on our side.")),
    headers=(("Stripe-Should-Retry", "false"),),
)
