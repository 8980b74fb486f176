"""Tests for decrypting outgoing requests and redacting personal data from responses and errors."""

from collections.abc import Callable

import pytest

from orderwright.domain.errors import OutcomeUnknown, Poison
from orderwright.domain.outside import Answer, AssessRisk, BuyLabel, Request, RiskVerdict
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.values import Address, Money
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.memory.customer_keys import MemoryPersonKeys

ADA = Person(
    customer_id="c-77",
    email="ada@example.org",
    ship_to=Address(name="Ada Lovelace", street="Torstraße 1", city="Berlin", country="DE", postal_code="10119"),
)


class FakeGateway:
    """A gateway that records requests and returns a configured response."""

    def __init__(self, respond: Callable[[], Answer]) -> None:
        self.respond = respond
        self.requests: list[Request] = []

    def call(self, request: Request, **_: object) -> Answer:
        self.requests.append(request)
        return self.respond()


def call_gateway(request: type[BuyLabel | AssessRisk], respond: Callable[[], Answer], person: Person = ADA) -> Answer:
    key_store = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))
    encrypted = key_store.get_or_create_keys([CustomerIdentity(customer_id="c-77")])[0].encrypt_person(person)
    fields = {"fulfillment_id": "o1+1", "warehouse": "north", "units": 1}
    if request is AssessRisk:
        fields = {"order_id": "o1", "total": Money(amount=1, currency="EUR"), "country": "DE"}
    gateway = FakeGateway(respond)
    try:
        outgoing = request(key="k", person=encrypted, **fields)
        return DecryptingGateway(gateway, key_store).call(outgoing, inquire_first=False, before_acting=lambda: None)
    finally:
        assert gateway.requests[0].person == person


@pytest.mark.parametrize("kind", [Poison, OutcomeUnknown])
def test_personal_data_is_redacted_from_errors(kind: type[Exception]) -> None:
    def reject() -> Answer:
        raise kind("status 422: no TORSTRASSE 1 or Torstraße 1 in Berlin for Lovelace, ada@example.org (c-77), DE")

    with pytest.raises(kind) as caught:
        call_gateway(BuyLabel, reject)
    message = str(caught.value)
    assert message.startswith("status 422: no ")
    assert message.endswith("DE")
    assert not [word for word in ("Torstraße", "Berlin", "Lovelace", "ada@", "c-77") if word in message]


def test_personal_data_is_redacted_from_risk_reasons() -> None:
    verdict = RiskVerdict(decision="review", score=7, reasons=("blocklist: ada@example.org", "many orders"))
    response = call_gateway(AssessRisk, lambda: verdict)
    assert response.reasons == ("blocklist: (personal)", "many orders")


def test_very_short_values_are_not_redacted() -> None:
    def reject() -> Answer:
        raise Poison("status 422: no such street")

    short = Person(customer_id="7", ship_to=Address(name="Li", street="1", city="Y", country="FR"))
    with pytest.raises(Poison, match=r"^status 422: no such street$"):
        call_gateway(BuyLabel, reject, short)
