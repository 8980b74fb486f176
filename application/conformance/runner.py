"""Asks a service as the pipeline does, for orders that nobody has placed, and compares what comes with what was promised."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Protocol, TypeVar
from uuid import uuid4

from msgspec import Struct

from orderwright.application.conformance.formatting import RESULTS, told
from orderwright.domain.errors import Poison, RateLimited, Transient, Unavailable
from orderwright.domain.outside import Answer, Pending, Refused, Request
from orderwright.domain.personal import Person
from orderwright.domain.values import Address, Money

A = TypeVar("A", bound=Struct)

SHORTEST_PAUSE_S, LONGEST_PAUSE_S = 0.01, 5.0
SOMEBODY = Address(
    name="Ada Lovelace", street="12 St James's Square", city="London", country="GB", postal_code="SW1Y 4LB"
)


class Outside(Protocol):
    """The service, behind whatever adapter."""

    def call(self, request: Request, *, inquire_first: bool) -> Answer: ...

    def inquire(self, request: Request) -> Answer | None: ...


class CheckFailed(Exception):
    """What was promised, and what came instead."""

    def __init__(self, expected: str, came: object) -> None:
        self.expected = expected
        self.came = told(came)
        super().__init__(f"expected {self.expected}, came {self.came}")


class CheckSkipped(Exception):
    """Why a promise cannot be tried here."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckRunner:
    """`token` is a payment that the service takes, `declined` one that it declines; `sku` an article that the warehouse has.

    `stranger` is the same service, asked with a wrong token. `one_capture`, `hands_over`: what the pipeline is told by its settings.
    `patience_s`: how long a service may take for a decision.
    """

    outside: Outside
    stranger: Outside | None = None
    token: str = "tok_visa"  # noqa: S105 - the card of nobody
    declined: str = ""
    currency: str = "EUR"
    sku: str = "CHECK"
    email: str = ""
    one_capture: bool = False
    hands_over: bool = True
    patience_s: float = 30.0
    pause: Callable[[float], object] = field(default=time.sleep)

    def order(self) -> str:
        """One that no service has heard of."""
        return f"check-{uuid4().hex}"

    def money(self, amount: int) -> Money:
        return Money(amount=amount, currency=self.currency)

    def person(self) -> Person:
        return Person(customer_id="check", email=self.email, ship_to=SOMEBODY)

    def ask(self, request: Request) -> Answer:
        """What is decided in the end. Raises `CheckFailed` if that is no answer."""
        try:
            return self._decided(request)
        except Unavailable:
            raise
        except (Poison, Transient) as error:
            raise CheckFailed("an answer", error) from error

    def expect(self, request: Request, kind: type[A]) -> A:
        """An answer of this kind."""
        answer = self.ask(request)
        if not isinstance(answer, kind):
            raise CheckFailed(RESULTS.get(kind) or "an answer that fits the request", answer)
        return answer

    def expect_same(self, request: Request, first: Answer) -> None:
        """The same request under the same key hears the same."""
        if (again := self.ask(request)) != first:
            raise CheckFailed(f"the same answer again, {told(first)}", again)

    def expect_known(self, request: Request, first: Answer) -> None:
        """An inquiry tells what became of the request."""
        if (known := self.outside.inquire(request)) != first:
            raise CheckFailed(f"what the request was answered, {told(first)}", known)

    def expect_unknown(self, request: Request) -> None:
        """Nobody has asked for this."""
        if (known := self.outside.inquire(request)) is not None:
            raise CheckFailed("the word that the key is not known (404 unknown_key, or None)", known)

    def expect_refused(self, request: Request, why: str) -> None:
        """By an answer: the pipeline goes on from there."""
        if not isinstance(answer := self.ask(request), Refused):
            raise CheckFailed(f"refused, since {why}", answer)

    def expect_not_done(self, request: Request, why: str) -> None:
        """No sane program asks for this, so an error will do as well as a refusal."""
        try:
            answer = self._decided(request)
        except Poison:
            return
        if not isinstance(answer, Refused):
            raise CheckFailed(f"refused or an error, since {why}", answer)

    def expect_mix_up(self, request: Request) -> None:
        """The key was used for something else, which no answer may hide."""
        try:
            answer = self._decided(request)
        except Poison:
            return
        raise CheckFailed("an error, since the key was used for another request (409 key_reused, or Incident)", answer)

    def _decided(self, request: Request) -> Answer:
        """Raises what the adapter raises, and `CheckFailed` if it takes too long."""
        until = time.monotonic() + self.patience_s
        answer = self._heard(request, until)
        while isinstance(answer, Pending):
            self._wait(answer.after / timedelta(seconds=1), until, answer)
            answer = self.outside.inquire(request) or self._heard(request, until)
        return answer

    def _heard(self, request: Request, until: float) -> Answer:
        """Who is told to come later does so."""
        while True:
            try:
                return self.outside.call(request, inquire_first=False)
            except RateLimited as error:
                self._wait(error.retry_after_s or 1.0, until, error)

    def _wait(self, pause_s: float, until: float, came: object) -> None:
        pause_s = min(max(pause_s, SHORTEST_PAUSE_S), LONGEST_PAUSE_S)
        if time.monotonic() + pause_s > until:
            raise CheckFailed(f"a decision within {self.patience_s:g} s", came)
        self.pause(pause_s)
