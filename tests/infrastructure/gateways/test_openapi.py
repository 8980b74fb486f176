"""The document of our protocol is held against what our client and the simulator really say to each other."""

import json
import re
from typing import Any

import pytest
from jsonschema import Draft202012Validator, FormatChecker
from openapi_spec_validator import OpenAPIV31SpecValidator

from orderwright.application.conformance import PROMISES, CheckRunner, examine
from orderwright.infrastructure.gateways.connection import HttpAnswer
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.gateways.http import http_world
from orderwright.infrastructure.gateways.openapi import document
from orderwright.infrastructure.gateways.protocol import OPERATIONS
from orderwright.infrastructure.gateways.statement import pages_over_http
from tests.servers.simulator import Simulator

DOCUMENT = document()
METHODS = {"get", "post"}

Exchange = tuple[str, str, dict[str, str], bytes, HttpAnswer]


@pytest.fixture
def recorded(monkeypatch: pytest.MonkeyPatch) -> list[Exchange]:
    """Every exchange of this process with a service, as its bytes are."""
    exchanges: list[Exchange] = []
    exchange = ConnectionPool._exchange

    def recording(channel: ConnectionPool, request: bytes) -> HttpAnswer:
        answer = exchange(channel, request)
        head, _, body = request.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        method, path, _ = first.split(" ")
        exchanges.append((method.lower(), path, dict(line.split(": ", 1) for line in lines), body, answer))
        return answer

    monkeypatch.setattr(ConnectionPool, "_exchange", recording)
    return exchanges


def resolved(part: dict[str, Any]) -> dict[str, Any]:
    """What a part of the document says, itself or elsewhere."""
    if "$ref" not in part:
        return part
    place: Any = DOCUMENT
    for name in part["$ref"].removeprefix("#/").split("/"):
        place = place[name]
    return dict(place)


def operation(method: str, path: str) -> tuple[str, dict[str, Any]]:
    """The template of a path, and what is written about it."""
    for template, methods in DOCUMENT["paths"].items():
        if re.fullmatch(re.sub(r"\\\{\w+\\\}", "[^/]+", re.escape(template)), path) and method in methods:
            return template, methods[method]
    raise AssertionError(f"the document knows no {method} {path}")


def assert_fits(text: bytes, content: dict[str, Any]) -> None:
    schema = {**content["application/json"]["schema"], "components": DOCUMENT["components"]}
    Draft202012Validator(schema, format_checker=FormatChecker()).validate(json.loads(text))


def assert_told(exchange: Exchange) -> str:
    """The document says this of our request and of the answer; returns where."""
    method, path, headers, body, answer = exchange
    template, told = operation(method, path)
    if method == "post":
        [key] = told["parameters"]
        assert re.fullmatch(key["schema"]["pattern"], headers[key["name"].lower()])
        assert_fits(body, told["requestBody"]["content"])
        schema = resolved(told["requestBody"]["content"]["application/json"]["schema"])
        assert json.loads(body).keys() <= schema["properties"].keys()
    status = str(answer.status) if str(answer.status) in told["responses"] else "default"
    if content := resolved(told["responses"][status]).get("content"):
        assert_fits(answer.body, content)
    return f"{method} {template} {status}"


REFUSALS = {"hard_decline_share": 1.0, "refused_label_share": 1.0, "refused_mail_share": 1.0, "reject_share": 1.0}
OTHER_DAYS: list[dict[str, Any]] = [
    {**REFUSALS, "short_share": 1.0},
    {"pending_share": 1.0, "pending_ms": 1},
    {"faults": {"too_many": 1.0}, "retry_after_s": 1},
    {"faults": {"error_after": 1.0}},
]


def test_all_that_our_client_and_the_simulator_say_is_in_the_document(
    simulator: Simulator, recorded: list[Exchange]
) -> None:
    world = http_world(simulator.url, threads=8, deadline_s=10, warehouse_url=simulator.url)
    trial = CheckRunner(outside=world, patience_s=0.1, pause=lambda _: None)
    simulator.behave(pick_ms=3_600_000)  # parcels that have not left can be called back
    for promises in PROMISES.values():
        assert "fail" not in {found.state for found in examine(promises, trial)}
    for behaviour in OTHER_DAYS:
        simulator.reset()
        simulator.behave(**behaviour)
        for promises in PROMISES.values():
            list(examine(promises[:1], trial))
    simulator.reset()
    assert list(pages_over_http(simulator.url, deadline_s=10))
    world.close()
    told = {assert_told(exchange) for exchange in recorded}
    wanted = {
        f"{method} {path} 200"
        for path, methods in DOCUMENT["paths"].items()
        for method in METHODS & methods.keys()
        if path != "/healthz"
    }
    assert wanted <= told
    assert {"post /payments/captures 402", "post /payments/captures 409", "post /payments/authorizations 429"} <= told
    assert {"get /payments/operations/{key} 404", "post /mail/messages default"} <= told


@pytest.mark.parametrize("service", ["", *OPERATIONS])
def test_the_document_is_one_of_openapi_and_names_only_what_it_has(service: str) -> None:
    found = document(service)
    OpenAPIV31SpecValidator(found).validate()
    assert ("/mail/messages" in found["paths"]) == (service in {"", "mail"})
    assert found["openapi"].startswith("3.1.")


def test_an_answer_that_the_document_does_not_allow_is_noticed() -> None:
    answer = HttpAnswer(status=200, headers={}, body=b'{"result": "captured"}')
    request = {"authorization": "a", "amount": 1, "currency": "EUR"}
    headers = {"idempotency-key": "k"}
    with pytest.raises(Exception, match="is not valid under any"):
        assert_told(("post", "/payments/captures", headers, json.dumps(request).encode(), answer))
    with pytest.raises(AssertionError):
        assert_told(("post", "/payments/captures", headers, json.dumps({**request, "new": 1}).encode(), answer))
