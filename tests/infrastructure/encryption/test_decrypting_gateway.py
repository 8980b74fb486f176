"""Requests are opened on their way out, and nothing of a person comes back in."""

from collections.abc import Callable

import pytest

from orderwright.domain.errors import OutcomeUnknown, Poison
from orderwright.domain.outside import Answer, AssessRisk, BuyLabel, Request, RiskVerdict
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.values import Address, Money
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.memory.person_keys import MemoryPersonKeys

ADA = Person(
    customer_id="c-77",
    email="ada@example.org",
    ship_to=Address(name="Ada Lovelace", street="Torstraße 1", city="Berlin", country="DE", postal_code="10119"),
)


class Outside:
    """Answers as it is told to, and remembers what it was asked."""

    def __init__(self, answer: Callable[[], Answer]) -> None:
        self.answer = answer
        self.asked: list[Request] = []

    def call(self, request: Request, **_: object) -> Answer:
        self.asked.append(request)
        return self.answer()


def ask(request: type[BuyLabel | AssessRisk], answer: Callable[[], Answer], person: Person = ADA) -> Answer:
    safe = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))
    sealed = safe.keys_of([CustomerIdentity(customer_id="c-77")])[0].seal_person(person)
    about = {"fulfillment_id": "o1+1", "warehouse": "north", "units": 1}
    if request is AssessRisk:
        about = {"order_id": "o1", "total": Money(amount=1, currency="EUR"), "country": "DE"}
    outside = Outside(answer)
    try:
        asked = request(key="k", person=sealed, **about)
        return DecryptingGateway(outside, safe).call(asked, inquire_first=False, before_acting=lambda: None)
    finally:
        assert outside.asked[0].person == person


@pytest.mark.parametrize("kind", [Poison, OutcomeUnknown])
def test_an_error_does_not_repeat_what_is_personal(kind: type[Exception]) -> None:
    def refuse() -> Answer:
        raise kind("status 422: no TORSTRASSE 1 or Torstraße 1 in Berlin for Lovelace, ada@example.org (c-77), DE")

    with pytest.raises(kind) as caught:
        ask(BuyLabel, refuse)
    told = str(caught.value)
    assert told.startswith("status 422: no ")
    assert told.endswith("DE")
    assert not [word for word in ("Torstraße", "Berlin", "Lovelace", "ada@", "c-77") if word in told]


def test_the_reasons_of_a_risk_do_not_repeat_it_either() -> None:
    verdict = RiskVerdict(decision="review", score=7, reasons=("blocklist: ada@example.org", "many orders"))
    answer = ask(AssessRisk, lambda: verdict)
    assert answer.reasons == ("blocklist: (personal)", "many orders")


def test_a_person_with_nothing_telling_leaves_the_words_as_they_are() -> None:
    def refuse() -> Answer:
        raise Poison("status 422: no such street")

    short = Person(customer_id="7", ship_to=Address(name="Li", street="1", city="Y", country="FR"))
    with pytest.raises(Poison, match=r"^status 422: no such street$"):
        ask(BuyLabel, refuse, short)
