"""Route and validate HTTP requests to the fake external services, such as the payment gateway and carrier.

Every POST needs an `Idempotency-Key` header and a JSON body.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, TypeVar
from urllib.parse import parse_qsl, unquote

from pydantic import BaseModel, ValidationError

from orderwright.infrastructure.simulator import carrier, payments, request_bodies, risk_and_email, warehouse
from orderwright.infrastructure.simulator.batch_processor import BatchProcessor
from orderwright.infrastructure.simulator.call_types import (
    Call,
    Mutation,
    OperationResult,
    Query,
    Reply,
    RequestContext,
    StatusLookup,
    error_reply,
)
from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.settings import Behavior, Operation

M = TypeVar("M", bound=BaseModel)

_KEY = re.compile(r"[\x21-\x7e]{1,1000}")
_SERVICES = frozenset({"payments", "carrier", "warehouse", "mail", "risk"})
_LIVE_CALLER = "this service is simulated, but the worker has a live key or a real shop; see `orderwright doctor`"


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """One parsed HTTP request; header names in lower case."""

    method: str
    path: str
    query: str = ""
    headers: dict[bytes, bytes]
    body: bytes


class _Route(NamedTuple):
    operation: Operation
    model: type[request_bodies.Body]
    perform: Callable[[RequestContext, Any], OperationResult]


_ROUTES: dict[str, _Route] = {
    "/risk/assessments": _Route("risk", request_bodies.Assessment, risk_and_email.assess),
    "/payments/authorizations": _Route("authorize", request_bodies.Authorization, payments.authorize),
    "/payments/captures": _Route("capture", request_bodies.Capture, payments.capture),
    "/payments/voids": _Route("void", request_bodies.Void, payments.void),
    "/payments/refunds": _Route("refund", request_bodies.Refund, payments.refund),
    "/carrier/labels": _Route("label", request_bodies.Label, carrier.buy_label),
    "/carrier/return-labels": _Route("label", request_bodies.Label, partial(carrier.buy_label, is_return=True)),
    "/carrier/label-refunds": _Route("refund_label", request_bodies.LabelRefund, carrier.refund_label),
    "/carrier/handovers": _Route("hand_over", request_bodies.HandOver, carrier.hand_over),
    "/warehouse/picks": _Route("pick", request_bodies.Pick, warehouse.pick),
    "/warehouse/stand-downs": _Route("stand_down", request_bodies.StandDown, warehouse.stand_down),
    "/warehouse/boxes": _Route("ship_unit", request_bodies.ShipUnit, warehouse.ship_unit),
    "/mail/messages": _Route("notify", request_bodies.Message, risk_and_email.notify),
}


class Router:
    """Converts a request to a call for the batch processor, or replies directly to invalid and control requests.

    `_ROUTES` lists the POST endpoints. The others are:

        GET /{risk,payments,carrier,warehouse,mail}/operations/{key}
        GET /carrier/parcels/{tracking}
        GET /warehouse/picks/{reference}
        GET /payments/movements/{cursor}
        GET /ledger/{summary,rates}
        GET /healthz
        GET, PUT /control
    """

    def __init__(self, processor: BatchProcessor, ledger: Ledger) -> None:
        self._processor = processor
        self._ledger = ledger

    def route(self, request: Request) -> Call | Reply:
        if b"orderwright-live" in request.headers:
            return error_reply(403, "simulated", _LIVE_CALLER)
        route = _ROUTES.get(request.path)
        if route is not None:
            return _parse_mutation(route, request) if request.method == "POST" else _wrong_method("POST")
        handler = {"/control": self._control, "/healthz": _health}.get(request.path)
        if handler is not None:
            return handler(request)
        report = {"/ledger/summary": self._summary, "/ledger/rates": self._rates}.get(request.path)
        if report is not None:
            return report() if request.method == "GET" else _wrong_method("GET")
        if request.path.startswith(payments.TRANSACTIONS_PATH):
            return self._movements(request)
        return _parse_read(request)

    def _movements(self, request: Request) -> Reply:
        cursor = unquote(request.path.removeprefix(payments.TRANSACTIONS_PATH))
        try:
            page = payments.list_transactions(self._ledger, cursor, dict(parse_qsl(request.query)).get("since"))
        except ValueError:
            return error_reply(400, "invalid_request", "`since` must be a time such as 2026-11-23T10:00:00Z")
        if request.method != "GET":
            return _wrong_method("GET")
        return _json(page) if page else error_reply(404, "unknown_cursor", "invalid cursor; the first page is `start`")

    def _control(self, request: Request) -> Reply:
        if request.method == "GET":
            return _json(self._processor.behavior.model_dump())
        if request.method != "PUT":
            return _wrong_method("GET, PUT")
        updated = _parse(Behavior, request.body, defaults=self._processor.behavior.model_dump())
        if isinstance(updated, Reply):
            return updated
        self._processor.set_behavior(updated)
        return _json(updated.model_dump())

    def _summary(self) -> Reply:
        authorized = self._ledger.rows("sum_authorized")
        return _json(
            {
                "authorized": {currency: amount for currency, amount, *_ in authorized},
                "captured": dict(self._ledger.rows("sum_captured")),
                "voided": dict(self._ledger.rows("sum_voided")),
                "refunded": dict(self._ledger.rows("sum_refunded")),
                "open": {currency: amount - captured - voided for currency, amount, captured, voided in authorized},
                "counts": dict(self._ledger.rows("counts")),
                "faults": dict(self._ledger.rows("count_faults")),
            }
        )

    def _rates(self) -> Reply:
        """Report the number of calls and injected faults per operation and Unix second."""
        names = ("second", "operation", "calls", "spoiled")
        return _json({"rates": [dict(zip(names, row, strict=True)) for row in self._ledger.rows("count_calls")]})


def _parse_mutation(route: _Route, request: Request) -> Call | Reply:
    key = request.headers.get(b"idempotency-key", b"").decode("latin-1")
    if not _KEY.fullmatch(key):
        return error_reply(400, "bad_key", "send an Idempotency-Key header of 1 to 1000 printable ASCII characters")
    if request.headers.get(b"content-type", b"").partition(b";")[0].strip().lower() != b"application/json":
        return error_reply(415, "not_json", "send Content-Type: application/json")
    body = _parse(route.model, request.body)
    if isinstance(body, Reply):
        return body
    service = request.path.split("/")[1]
    digest = request.headers.get(b"request-digest", b"").decode("latin-1")
    return Mutation(
        service=service, operation=route.operation, key=key, body=body, perform=route.perform, request_digest=digest
    )


def _parse_read(request: Request) -> Call | Reply:
    match request.path.split("/"):
        case ["", service, "operations", key] if service in _SERVICES and key:
            call: Call = StatusLookup(service=service, subject=unquote(key))
        case ["", "carrier", "parcels", tracking] if tracking:
            call = Query(service="carrier", operation="track", subject=unquote(tracking), perform=carrier.track)
        case ["", "warehouse", "picks", reference] if reference:
            call = Query(
                service="warehouse", operation="follow", subject=unquote(reference), perform=warehouse.pick_status
            )
        case _:
            return error_reply(404, "unknown_path", "path not found")
    return call if request.method == "GET" else _wrong_method("GET")


def _parse(model: type[M], raw: bytes, *, defaults: dict[str, object] | None = None) -> M | Reply:
    try:
        if defaults is not None:
            raw = json.dumps({**defaults, **json.loads(raw)}).encode()
        return model.model_validate_json(raw)
    except ValidationError as error:
        return _invalid(error)
    except (ValueError, TypeError, RecursionError):
        return error_reply(400, "invalid_json", "the body is not a JSON object")


def _invalid(error: ValidationError) -> Reply:
    problems = error.errors(include_url=False, include_input=False, include_context=False)
    if problems[0]["type"] == "json_invalid":
        return error_reply(400, "invalid_json", problems[0]["msg"])
    fields = [{"field": ".".join(map(str, detail["loc"])), "problem": detail["msg"]} for detail in problems[:20]]
    return error_reply(422, "invalid", "the body does not match this operation's schema", fields=fields)


def _wrong_method(allowed: str) -> Reply:
    return error_reply(405, "wrong_method", f"use {allowed}")


def _health(_request: Request) -> Reply:
    return _json({"status": "ok", "mode": "test", "simulated": True})


def _json(value: object) -> Reply:
    return Reply(status=200, body=json.dumps(value).encode())
