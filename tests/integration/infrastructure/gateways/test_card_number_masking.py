"""Card numbers in service responses never reach results or error messages."""

import json
from typing import Any

import pytest

from orderwright.domain.errors import Incident, OrderwrightError
from orderwright.infrastructure.gateways.card_number_masking import contains_card_number, mask_card_numbers
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.response_classification import parse
from orderwright.infrastructure.gateways.responses import (
    ASSESSED,
    AUTHORIZED,
    BOUGHT,
    CAPTURED,
    MONEY_REFUNDED,
    TRACKED,
)

CARD = "4111111111111111"
WITH_CARD_NUMBER = [
    CARD,
    "4111 1111 1111 1111",
    "3782-822463-10005",
    f"card {CARD} declined",
    f"pan={CARD};",
    f"ref_{CARD}",
    f"№{CARD}",
]
HARMLESS = [
    "4111111111111112",
    "auth_4111111111111111a0f2",
    "41111111-1111-1111-a111-411111111111",
    "trk_12345678901234567890",
    "UPS 1Z 999 AA1 0123456784",
    "2026-05-01T12:00:00",
]


@pytest.mark.parametrize("text", WITH_CARD_NUMBER)
def test_standalone_card_number_is_detected_and_masked(text: str) -> None:
    assert contains_card_number(text)
    masked = mask_card_numbers(text)
    assert not any(char.isdigit() for char in masked)
    assert len(masked) == len(text)


@pytest.mark.parametrize("text", HARMLESS)
def test_identifier_is_not_mistaken_for_a_card_number(text: str) -> None:
    assert not contains_card_number(text)
    assert mask_card_numbers(text) == text


def json_response(status: int, *, kind: str = "application/json", **fields: Any) -> HttpResponse:
    return HttpResponse(status=status, headers={"content-type": kind}, body=json.dumps(fields).encode())


MONEY: dict[str, Any] = {"amount": 500, "currency": "EUR"}
EXPIRY = "2026-05-08T12:00:00Z"


@pytest.mark.parametrize(
    ("response", "expected"),
    [
        (json_response(200, result="authorized", reference=CARD, expires_at=EXPIRY, **MONEY), AUTHORIZED),
        (json_response(402, result="declined", code=f"card {CARD} is stolen", hard=True), AUTHORIZED),
        (json_response(200, result="captured", reference=f"cap_{CARD}", **MONEY), CAPTURED),
        (json_response(200, result="refunded", reference=f"ref_{CARD}", **MONEY), MONEY_REFUNDED),
        (json_response(200, result="pending", reference=CARD, after_s=60), CAPTURED),
        (json_response(402, result="refused", code="4111 1111 1111 1111"), CAPTURED),
        (json_response(200, result="bought", tracking="1Z1", carrier=CARD, cost=1, currency="EUR"), BOUGHT),
        (json_response(200, result="assessed", decision="review", score=50, reasons=["velocity", CARD]), ASSESSED),
    ],
)
def test_card_number_in_a_response_raises_incident_without_leaking_it(response: HttpResponse, expected: object) -> None:
    with pytest.raises(Incident, match="card number") as caught:
        parse(response, expected)  # type: ignore[arg-type]
    assert_no_card_number(caught.value)


def test_tracking_number_may_look_like_a_card_number() -> None:
    bought = parse(json_response(200, result="bought", tracking=CARD, carrier="swift", cost=1, currency="EUR"), BOUGHT)
    assert bought.to_domain().tracking == CARD
    pending = parse(json_response(200, result="pending", reference=CARD, after_s=60), BOUGHT)
    assert pending.to_domain().reference == CARD


@pytest.mark.parametrize(
    "response",
    [
        json_response(400, error="invalid", message=f"no such card: {CARD}"),
        json_response(400, error=CARD, message="no"),
        json_response(500, error="internal", message=f"charging {CARD} failed"),
        json_response(200, kind=f"text/{CARD}"),
        json_response(200, result=CARD),
    ],
)
def test_error_message_omits_card_numbers(response: HttpResponse) -> None:
    with pytest.raises(OrderwrightError) as failed:
        parse(response, TRACKED)
    assert_no_card_number(failed.value)


def assert_no_card_number(error: BaseException | None) -> None:
    while error is not None:
        assert CARD[-8:] not in str(error)
        assert "1111 1111" not in str(error)
        error = error.__cause__ or (None if error.__suppress_context__ else error.__context__)
