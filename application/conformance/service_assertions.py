"""Send test requests to an external service and assert on its responses, for use in conformance checks."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Protocol, TypeVar
from uuid import uuid4

from msgspec import Struct

from orderwright.application.conformance.formatting import RESULTS, describe
from orderwright.domain.errors import Poison, RateLimited, Transient, Unavailable
from orderwright.domain.outside import Answer, Pending, Refused, Request
from orderwright.domain.personal import Person
from orderwright.domain.values import Address, Money

A = TypeVar("A", bound=Struct)

MIN_DELAY_S, MAX_DELAY_S = 0.01, 5.0
TEST_ADDRESS = Address(
    name="Ada Lovelace", street="12 St James's Square", city="London", country="GB", postal_code="SW1Y 4LB"
)


class ServiceUnderTest(Protocol):
    """The service under test, accessed through its adapter."""

    def call(self, request: Request, *, inquire_first: bool) -> Answer: ...

    def inquire(self, request: Request) -> Answer | None: ...


class CheckFailed(Exception):
    """Raised when the actual outcome differs from the expected one."""

    def __init__(self, expected: str, actual: object) -> None:
        self.expected = expected
        self.actual = describe(actual)
        super().__init__(f"expected {self.expected}, got {self.actual}")


class CheckSkipped(Exception):
    """Raised when a check does not apply to this configuration. The message gives the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckRunner:
    """Test data and assertion helpers for conformance checks.

    Attributes:
        unauthorized_service: The same service, called with an invalid bearer token.
        token: A payment token that the gateway accepts.
        declined: A payment token that the gateway declines.
        sku: A SKU that the warehouse has in stock.
        one_capture: Whether the settings allow only one capture per authorization.
        hands_over: Whether the settings make the pipeline hand parcels over to the carrier.
        warehouse: The sender of labels, and the warehouse of picks.
        buys_labels: Whether that warehouse buys its labels.
        ship_to: The address of the test customer.
        timeout_s: The maximum time to wait for a final response.
    """

    service: ServiceUnderTest
    unauthorized_service: ServiceUnderTest | None = None
    token: str = "tok_visa"  # noqa: S105 - a test card token
    declined: str = ""
    currency: str = "EUR"
    sku: str = "CHECK"
    email: str = ""
    one_capture: bool = False
    hands_over: bool = True
    warehouse: str = "MAIN"
    ship_to: Address = TEST_ADDRESS
    timeout_s: float = 30.0
    sleep: Callable[[float], object] = field(default=time.sleep)
    buys_labels: bool = False

    def new_order_id(self) -> str:
        """Return a new, unique order ID."""
        return f"check-{uuid4().hex}"

    def money(self, amount: int) -> Money:
        return Money(amount=amount, currency=self.currency)

    def person(self) -> Person:
        return Person(customer_id="check", email=self.email, ship_to=self.ship_to)

    def send(self, request: Request) -> Answer:
        """Send a request and return its final response. Raise `CheckFailed` if the service returns an error."""
        try:
            return self._await_final_response(request)
        except Unavailable:
            raise
        except (Poison, Transient) as error:
            raise CheckFailed("a valid response", error) from error

    def expect(self, request: Request, response_type: type[A]) -> A:
        """Assert that the response has the given type, and return it."""
        response = self.send(request)
        if not isinstance(response, response_type):
            raise CheckFailed(RESULTS.get(response_type) or "a response type that matches the request", response)
        return response

    def expect_same(self, request: Request, first: Answer) -> None:
        """Assert that repeating the request returns the first response."""
        if (repeated := self.send(request)) != first:
            raise CheckFailed(f"the same response again, {describe(first)}", repeated)

    def expect_known(self, request: Request, first: Answer) -> None:
        """Assert that a status lookup returns the first response."""
        if (recorded := self.service.inquire(request)) != first:
            raise CheckFailed(f"the original response, {describe(first)}", recorded)

    def expect_unknown(self, request: Request) -> None:
        """Assert that a status lookup reports the idempotency key as unknown."""
        if (recorded := self.service.inquire(request)) is not None:
            raise CheckFailed("an unknown-key response (404 unknown_key, or None)", recorded)

    def expect_refused(self, request: Request, reason: str) -> None:
        """Assert that the response is `Refused`. The pipeline can continue from that, but not from an error."""
        if not isinstance(response := self.send(request), Refused):
            raise CheckFailed(f"refused, because {reason}", response)

    def expect_failure(self, request: Request, reason: str) -> None:
        """Assert that an invalid request fails. The pipeline never sends one, so a permanent error also passes."""
        try:
            response = self._await_final_response(request)
        except Poison:
            return
        if not isinstance(response, Refused):
            raise CheckFailed(f"refused or an error, because {reason}", response)

    def expect_key_conflict(self, request: Request) -> None:
        """Assert that reusing an idempotency key for a different request raises a permanent error."""
        try:
            response = self._await_final_response(request)
        except Poison:
            return
        raise CheckFailed("an error, because the idempotency key was reused (409 key_reused, or Incident)", response)

    def _await_final_response(self, request: Request) -> Answer:
        """Poll until the response is no longer pending. Raise `CheckFailed` on timeout; adapter errors propagate."""
        deadline = time.monotonic() + self.timeout_s
        response = self._send_with_backoff(request, deadline)
        while isinstance(response, Pending):
            self._wait(response.after / timedelta(seconds=1), deadline, response)
            response = self.service.inquire(request) or self._send_with_backoff(request, deadline)
        return response

    def _send_with_backoff(self, request: Request, deadline: float) -> Answer:
        """Send the request, retrying while the service is rate limiting."""
        while True:
            try:
                return self.service.call(request, inquire_first=False)
            except RateLimited as error:
                self._wait(error.retry_after_s or 1.0, deadline, error)

    def _wait(self, delay_s: float, deadline: float, last_outcome: object) -> None:
        delay_s = min(max(delay_s, MIN_DELAY_S), MAX_DELAY_S)
        if time.monotonic() + delay_s > deadline:
            raise CheckFailed(f"a final response within {self.timeout_s:g} s", last_outcome)
        self.sleep(delay_s)
