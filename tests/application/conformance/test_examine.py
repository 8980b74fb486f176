"""A check finds what is broken and says it in words; it is patient with services that take their time."""

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from orderwright.application.conformance import PROMISES, CheckResult, CheckRunner, examine
from orderwright.domain.errors import RateLimited, Unavailable
from orderwright.domain.outside import AuthorizePayment, CapturePayment, Request
from orderwright.infrastructure.gateways.inprocess import InProcessBehaviour, InProcessWorld
from orderwright.infrastructure.gateways.inprocess.stateless import StatelessWorld


def broken(name: str, outside: Any, **trial: Any) -> dict[str, CheckResult]:
    found = examine(PROMISES[name], CheckRunner(outside=outside, **trial))
    return {one.promise: one for one in found if one.state == "fail"}


class Changed:
    """A good world, of which one thing is different."""

    def __init__(self) -> None:
        self.world = InProcessWorld().outside()

    def call(self, request: Request, *, inquire_first: bool) -> Any:
        return self.world.call(request, inquire_first=inquire_first)

    def inquire(self, request: Request) -> Any:
        return self.world.inquire(request)


class TakesAgain(Changed):
    """Without a memory of keys every repeat takes money again."""

    number = 0

    def call(self, request: Request, *, inquire_first: bool) -> Any:
        if isinstance(request, CapturePayment):
            self.number += 1
            request = msgspec.structs.replace(request, key=f"{request.key}:{self.number}")
        return super().call(request, inquire_first=inquire_first)


class HoldsLess(Changed):
    def call(self, request: Request, *, inquire_first: bool) -> Any:
        if isinstance(request, AuthorizePayment):
            less = msgspec.structs.replace(request.amount, amount=request.amount.amount - 1)
            request = msgspec.structs.replace(request, amount=less)
        return super().call(request, inquire_first=inquire_first)


class IsSilent(Changed):
    def inquire(self, request: Request) -> Any:
        return None


class HasMistakes(Changed):
    def call(self, request: Request, *, inquire_first: bool) -> Any:
        raise KeyError("amount")


@pytest.mark.parametrize(
    ("world", "promise", "expected", "came"),
    [
        (TakesAgain, "Money is taken once, however often the same key asks", "the same answer again", "refused (code"),
        (HoldsLess, "It is all that was asked for, and held for a while", "asked for, 1234", "amount 1233 EUR"),
        (IsSilent, "An inquiry tells what became of captures, refunds and voids", "captured (", "nothing is known"),
        (HasMistakes, "Money is held", "an answer", "KeyError: 'amount'"),
    ],
)
def test_what_is_broken_is_told_with_what_was_expected_and_what_came(
    world: type[Changed], promise: str, expected: str, came: str
) -> None:
    found = broken("payment", world())[promise]
    assert expected in found.expected
    assert came in found.came


def test_a_service_that_remembers_nothing_breaks_promises_of_every_kind() -> None:
    outside = StatelessWorld().outside()
    assert {name for name in PROMISES if broken(name, outside)} == {"payment", "carrier", "warehouse"}


@pytest.mark.parametrize("name", PROMISES)
def test_who_takes_his_time_keeps_his_promises_as_well(name: str) -> None:
    world = InProcessWorld(InProcessBehaviour(pending_share=1.0, pending_ms=5))
    assert broken(name, world.outside()) == {}


def test_what_cannot_be_tried_is_not_called_broken() -> None:
    first, *others = examine(PROMISES["payment"], CheckRunner(outside=HasMistakes()))
    assert first.state == "fail"
    assert {one.state for one in others} == {"skip"}


def test_patience_has_an_end() -> None:
    world = InProcessWorld(InProcessBehaviour(pending_share=1.0, pending_ms=3_600_000))
    found = broken("carrier", world.outside(), patience_s=0.01)
    assert {one.expected for one in found.values()} == {"a decision within 0.01 s"}
    assert all(one.came.startswith("pending (") for one in found.values())


def test_who_is_asked_too_often_is_asked_again_when_he_wants_it() -> None:
    class Busy(Changed):
        refused = 0

        def call(self, request: Request, *, inquire_first: bool) -> Any:
            self.refused += 1
            if self.refused % 2:
                raise RateLimited("status 429", retry_after_s=3)
            return super().call(request, inquire_first=inquire_first)

    pauses: list[float] = []
    assert broken("mail", Busy(), pause=pauses.append) == {}
    assert set(pauses) == {3}


def test_who_is_not_there_has_broken_nothing() -> None:
    world = InProcessWorld()
    world.behaviour = replace(world.behaviour, unavailable=1.0)
    with pytest.raises(Unavailable):
        list(examine(PROMISES["payment"], CheckRunner(outside=world.outside())))


def test_a_gateway_that_frees_the_rest_has_to_be_known_as_one() -> None:
    world = InProcessWorld(InProcessBehaviour(one_capture=True))
    assert broken("payment", world.outside(), one_capture=True) == {}
    assert "Parcels are paid one by one, and no more is taken than is held" in broken("payment", world.outside())
