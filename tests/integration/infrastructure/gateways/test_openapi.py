"""Validate the OpenAPI document against real traffic between the HTTP client and the simulator."""

import json
import re
from contextlib import closing
from functools import partial
from typing import Any

import pytest
from jsonschema import Draft202012Validator, FormatChecker
from openapi_spec_validator import OpenAPIV31SpecValidator

from orderwright.application.back_office.conformance import CHECKS, CheckRunner, run_checks
from orderwright.domain import outside
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.http_endpoints import OPERATIONS
from orderwright.infrastructure.gateways.openapi import document
from orderwright.infrastructure.gateways.payment_ledger import fetch_ledger_pages
from tests.kit.contracts.gateways import pick, ship_unit
from tests.kit.orders import eur
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.servers.scripted_server import respond_with, scripted_server
from tests.kit.servers.simulator import Simulator

DOCUMENT = document()
METHODS = {"get", "post"}

Exchange = tuple[str, str, dict[str, str], bytes, HttpResponse]


@pytest.fixture
def recorded(monkeypatch: pytest.MonkeyPatch) -> list[Exchange]:
    """Record every HTTP request and response of this process."""
    exchanges: list[Exchange] = []
    exchange = ConnectionPool._exchange

    def recording(pool: ConnectionPool, request: bytes, **options: Any) -> HttpResponse:
        response = exchange(pool, request, **options)
        head, _, body = request.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        method, path, _ = first.split(" ")
        exchanges.append((method.lower(), path, dict(line.split(": ", 1) for line in lines), body, response))
        return response

    monkeypatch.setattr(ConnectionPool, "_exchange", recording)
    return exchanges


def resolve(node: dict[str, Any]) -> dict[str, Any]:
    """Follow the node's `$ref`, if it has one."""
    if "$ref" not in node:
        return node
    target: Any = DOCUMENT
    for name in node["$ref"].removeprefix("#/").split("/"):
        target = target[name]
    return dict(target)


def operation(method: str, path: str) -> tuple[str, dict[str, Any]]:
    """Return the path template and the OpenAPI operation that match a request."""
    for template, methods in DOCUMENT["paths"].items():
        if re.fullmatch(re.sub(r"\\\{\w+\\\}", "[^/]+", re.escape(template)), path) and method in methods:
            return template, methods[method]
    raise AssertionError(f"{method} {path} is not documented")


def assert_matches_schema(text: bytes, content: dict[str, Any]) -> None:
    schema = {**content["application/json"]["schema"], "components": DOCUMENT["components"]}
    Draft202012Validator(schema, format_checker=FormatChecker()).validate(json.loads(text))


def assert_documented(exchange: Exchange) -> str:
    """Assert that an exchange matches the document. Return its method, path template and status."""
    method, path, headers, body, response = exchange
    template, documented = operation(method, path)
    if method == "post":
        key = documented["parameters"][0]
        assert re.fullmatch(key["schema"]["pattern"], headers[key["name"].lower()])
        own_headers = headers.keys() & {"order-id", "request-digest"}
        assert own_headers <= {parameter["name"].lower() for parameter in documented["parameters"]}
        assert_matches_schema(body, documented["requestBody"]["content"])
        schema = resolve(documented["requestBody"]["content"]["application/json"]["schema"])
        assert json.loads(body).keys() <= schema["properties"].keys()
    status = str(response.status) if str(response.status) in documented["responses"] else "default"
    if content := resolve(documented["responses"][status]).get("content"):
        assert_matches_schema(response.body, content)
    return f"{method} {template} {status}"


REJECTIONS = {"hard_decline_share": 1.0, "refused_label_share": 1.0, "refused_mail_share": 1.0, "reject_share": 1.0}
SCENARIOS: list[dict[str, Any]] = [
    {**REJECTIONS, "short_share": 1.0},
    {"pending_share": 1.0, "pending_ms": 1},
    {"faults": {"too_many": 1.0}, "retry_after_s": 1},
    {"faults": {"error_after": 1.0}},
]


def test_all_client_and_simulator_traffic_is_documented(simulator: Simulator, recorded: list[Exchange]) -> None:
    router = http_gateways(simulator.url, threads=8, deadline_s=10, warehouse_url=simulator.url)
    runner = CheckRunner(
        service=router, timeout_s=0.1, sleep=lambda _: None, ship_unit=partial(ship_unit, router.warehouse)
    )
    simulator.behave(pick_ms=3_600_000)  # keep picks open so that they can be cancelled
    for checks in CHECKS.values():
        assert "fail" not in {result.state for result in run_checks(checks, runner)}
    for scenario in SCENARIOS:
        simulator.reset()
        simulator.behave(**scenario)
        for checks in CHECKS.values():
            list(run_checks(checks[:1], runner))
    for share in ("late_rejection_share", "on_hold_share"):
        simulator.reset()
        simulator.behave(split_share=1.0, **{share: 1.0})
        router.warehouse.follow(outside.FollowPick(reference=router.warehouse.pick(pick(share)).reference))
    simulator.reset()
    assert list(fetch_ledger_pages(simulator.url, deadline_s=10))
    router.close()
    documented = {assert_documented(exchange) for exchange in recorded if exchange[1] != "/warehouse/boxes"}
    expected = {
        f"{method} {path} 200"
        for path, methods in DOCUMENT["paths"].items()
        for method in METHODS & methods.keys()
        if path not in {"/healthz", "/payments/authorizations/{reference}"}  # the simulator offers no payment state
    }
    assert expected <= documented
    assert {
        "post /payments/captures 402",
        "post /payments/captures 409",
        "post /payments/authorizations 429",
    } <= documented
    assert {"get /payments/operations/{key} 404", "post /mail/messages default"} <= documented


@pytest.mark.parametrize("service", ["", *OPERATIONS])
def test_document_is_valid_openapi_and_filtered_by_service(service: str) -> None:
    spec = document(service)
    OpenAPIV31SpecValidator(spec).validate()
    assert ("/mail/messages" in spec["paths"]) == (service in {"", "mail"})
    assert spec["openapi"].startswith("3.1.")


def test_undocumented_response_or_field_fails_validation() -> None:
    response = HttpResponse(status=200, headers={}, body=b'{"result": "captured"}')
    request = {"authorization": "a", "amount": 1, "currency": "EUR"}
    headers = {"idempotency-key": "k"}
    with pytest.raises(Exception, match="is not valid under any"):
        assert_documented(("post", "/payments/captures", headers, json.dumps(request).encode(), response))
    with pytest.raises(AssertionError):
        assert_documented(("post", "/payments/captures", headers, json.dumps({**request, "new": 1}).encode(), response))


def test_a_service_can_report_a_payments_state(recorded: list[Exchange]) -> None:
    refund = {"reference": "r1", "amount": 5, "status": "pending", "ours": False}
    dispute = {"reference": "d1", "amount": 7, "reason": "fraudulent", "lost": True}
    body = json.dumps({"currency": "EUR", "captured": 30, "capturable": 10, "refunds": [refund], "disputes": [dispute]})
    reply = f"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode()
    with (
        scripted_server(respond_with(reply)) as server,
        closing(http_gateways(server.url, threads=1, deadline_s=10)) as router,
    ):
        response = router.call(outside.ReadPayments(order_id="o1", references=("a1",)), inquire_first=False)
    assert list(map(assert_documented, recorded)) == ["get /payments/authorizations/{reference} 200"]
    assert response.states["a1"] == outside.PaymentState(
        reference="a1",
        captured=eur(30),
        capturable=10,
        refunds=(outside.RefundState(**{**refund, "amount": eur(5)}),),
        disputes=(outside.DisputeState(**{**dispute, "amount": eur(7)}),),
    )
