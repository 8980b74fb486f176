"""Define and run conformance checks, which test that an external service behaves as the pipeline requires.

A check uses a `CheckRunner` to send test requests to the service and to assert on its responses. Its result describes
those responses as text for the report of `orderwright services check`.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal, Protocol, Self, TypeVar
from uuid import uuid4

from msgspec import Struct, structs

from orderwright.domain import outside
from orderwright.domain.errors import (
    InvalidResult,
    Misconfigured,
    OutcomeUnknown,
    Poison,
    RateLimited,
    Transient,
    Unavailable,
)
from orderwright.domain.outside_text import ExplainedPending, ExplainedRefusal
from orderwright.domain.personal import Person
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Address, Money, Units

A = TypeVar("A", bound=Struct)

MIN_DELAY_S, MAX_DELAY_S = 0.01, 5.0
TEST_ADDRESS = Address(
    name="Ada Lovelace", street="12 St James's Square", city="London", country="GB", postal_code="SW1Y 4LB"
)
_RESULTS: dict[type[Struct], str] = {
    outside.RiskVerdict: "assessed",
    outside.PaymentAuthorized: "authorized",
    outside.PaymentDeclined: "declined",
    outside.PaymentCaptured: "captured",
    outside.PaymentVoided: "voided",
    outside.PaymentRefunded: "refunded",
    outside.LabelBought: "bought",
    outside.LabelRefunded: "refunded",
    outside.ParcelAccepted: "accepted",
    outside.PickAccepted: "accepted",
    outside.PickShort: "short",
    outside.PickStoodDown: "stood_down",
    outside.CustomerNotified: "sent",
    outside.Refused: "refused",
    outside.Pending: "pending",
    ExplainedRefusal: "refused",
    ExplainedPending: "pending",
}


class ServiceUnderTest(Protocol):
    """The service under test, accessed through its adapter."""

    def call(self, request: outside.Request, *, inquire_first: bool) -> outside.Answer: ...

    def inquire(self, request: outside.Request) -> outside.Answer | None: ...


class CheckFailed(Exception):
    """Raised when the actual outcome differs from the expected one."""

    def __init__(self, expected: str, actual: object) -> None:
        self.expected = expected
        self.is_pending = isinstance(actual, outside.Pending)
        self.actual = describe(actual)
        super().__init__(f"expected {self.expected}, got {self.actual}")


class CheckSkipped(Exception):
    """Raised when a check does not apply to this configuration. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Observation:
    """What a successful check has learned about the service. A check returns it for the report."""

    text: str


@redact_repr("token", "email")
@dataclass(frozen=True, slots=True, kw_only=True)
class CheckRunner:
    """Test data and assertion helpers for conformance checks.

    Attributes:
        unauthorized_service: The same service, called with an invalid bearer token.
        token: A payment token that the gateway accepts.
        test_payment: Replaces `token`. Given an amount and whether to capture it, it pays at a test checkout and
            returns the token, or None if the provider has no such payments.
        reads_checkouts: Whether the provider declares checkout tokens.
        declined: A payment token that the gateway declines.
        sku: A SKU that the warehouse has in stock.
        one_capture: Whether the settings allow only one capture per authorization.
        hands_over: Whether the pipeline hands parcels over to the carrier.
        looks_up_keys: Whether recovery relies on the status lookup, because the adapter has no history of calls.
        warehouse: The sender of labels, and the warehouse of picks.
        buys_labels: Whether that warehouse buys its labels.
        ship_unit: Given a pick's reference and a SKU, makes the sandbox ship one unit in a box of its own.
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
    test_payment: Callable[[Money, bool], str | None] | None = None
    reads_checkouts: bool = False
    looks_up_keys: bool = True
    ship_unit: Callable[[str, str], object] | None = None

    def new_order_id(self) -> str:
        """Return a new, unique order ID."""
        return f"check-{uuid4().hex}"

    def money(self, amount: int) -> Money:
        return Money(amount=amount, currency=self.currency)

    def person(self) -> Person:
        return Person(customer_id="check", email=self.email, ship_to=self.ship_to)

    def send(self, request: outside.Request) -> outside.Answer:
        """Send a request and return its final response. Raise `CheckFailed` if the service returns an error."""
        try:
            return self._await_final_response(request)
        except Unavailable:
            raise
        except (Poison, Transient) as error:
            raise CheckFailed("a valid response", error) from error

    def expect(self, request: outside.Request, response_type: type[A]) -> A:
        """Assert that the response has the given type, and return it."""
        response = self.send(request)
        if not isinstance(response, response_type):
            raise CheckFailed(_RESULTS.get(response_type) or "a response type that matches the request", response)
        return response

    def expect_same(self, request: outside.Request, first: outside.Answer) -> None:
        """Assert that repeating the request returns the first response."""
        if (repeated := self.send(request)) != first:
            raise CheckFailed(f"the same response again, {describe(first)}", repeated)

    def expect_known(self, request: outside.Request, first: outside.Answer) -> None:
        """Assert that a status lookup returns the first response, and only for the request's own key."""
        if (recorded := self.service.inquire(request)) != first:
            raise CheckFailed(f"the original response, {describe(first)}", recorded)
        self.expect_next_key_unknown(request)

    def expect_next_key_unknown(self, sent: outside.Request) -> None:
        """Assert that a lookup does not answer from the state of the payment or parcel. Recovery tries the next keys."""
        if self.looks_up_keys and isinstance(
            sent, outside.PaymentRequest | outside.ParcelRequest | outside.PickRequest
        ):
            series, _, ordinal = sent.key.rpartition(":")
            self.expect_unknown(structs.replace(sent, key=f"{series}:{int(ordinal) + 1}"))

    def expect_unknown(self, request: outside.Request) -> None:
        """Assert that a status lookup reports the idempotency key as unknown."""
        if (recorded := self.service.inquire(request)) is not None:
            key = f"the {type(request).__name__} key that was never sent"
            raise CheckFailed(f"an unknown-key response (404 unknown_key, or None) for {key}", recorded)

    def expect_refused(self, request: outside.Request, reason: str) -> None:
        """Assert that the response is `Refused`. The pipeline can continue from that, but not from an error."""
        if not isinstance(response := self.send(request), outside.Refused):
            raise CheckFailed(f"refused, because {reason}", response)

    def expect_failure(self, request: outside.Request, reason: str) -> None:
        """Assert that an invalid request fails. The pipeline never sends one, so a permanent error also passes."""
        try:
            response = self._await_final_response(request)
        except InvalidResult:
            raise
        except Poison:
            return
        if not isinstance(response, outside.Refused):
            raise CheckFailed(f"refused or an error, because {reason}", response)

    def expect_key_conflict(self, request: outside.Request) -> None:
        """Assert that reusing an idempotency key for a different request raises a permanent error."""
        try:
            response = self._await_final_response(request)
        except InvalidResult:
            raise
        except Poison:
            return
        raise CheckFailed("an error, because the idempotency key was reused (409 key_reused, or Incident)", response)

    def _await_final_response(self, request: outside.Request) -> outside.Answer:
        """Poll until the response is no longer pending. Raise `CheckFailed` on timeout; adapter errors propagate."""
        deadline = time.monotonic() + self.timeout_s
        response = self._send_with_backoff(request, deadline)
        while isinstance(response, outside.Pending):
            self._wait(response.after / timedelta(seconds=1), deadline, response)
            response = self.service.inquire(request) or self._send_with_backoff(request, deadline)
        return response

    def _send_with_backoff(self, request: outside.Request, deadline: float) -> outside.Answer:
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


RequestFactory = Callable[[CheckRunner], outside.Request]
"""Builds a request with a new idempotency key on every call."""


@dataclass(frozen=True, slots=True)
class Check:
    """A conformance check. `run` returns on success and raises `CheckFailed` or an adapter error on failure."""

    description: str
    run: Callable[[CheckRunner], object]

    @classmethod
    def idempotency(cls, description: str, make_request: RequestFactory) -> Self:
        """Build a check that repeating a request returns the original response."""

        def run(runner: CheckRunner) -> None:
            request = make_request(runner)
            first = runner.send(request)
            for _ in range(2):
                runner.expect_same(request, first)

        return cls(description, run)

    @classmethod
    def status_lookup(cls, make_request: RequestFactory) -> Self:
        """Build a check that a lost response can be recovered by its idempotency key."""

        def run(runner: CheckRunner) -> None:
            request = make_request(runner)
            runner.expect_unknown(request)
            runner.expect_known(request, runner.send(request))

        return cls("A status lookup returns the original response, or reports an unknown key", run)

    @classmethod
    def authentication(cls, make_request: RequestFactory) -> Self:
        """Build a check that the service verifies the bearer token."""

        def run(runner: CheckRunner) -> None:
            if runner.unauthorized_service is None:
                raise CheckSkipped("applies only to HTTP services, and only if service_token is set")
            try:
                response = runner.unauthorized_service.call(make_request(runner), inquire_first=False)
            except (Unavailable, OutcomeUnknown):
                raise
            except Transient:
                return
            raise CheckFailed("an error (401), because the token was invalid", response)

        return cls("Requests with an invalid token are rejected", run)


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of a check. The field names are JSON output keys.

    `promise` is the check description. `came` is the actual outcome of a failed check, the reason for a skip, or
    the observation of a successful check.
    """

    state: Literal["ok", "fail", "skip"]
    promise: str
    expected: str = ""
    came: str = ""


def run_checks(checks: Sequence[Check], runner: CheckRunner) -> Iterator[CheckResult]:
    """Run the checks in order. If the first fails, skip the rest, because they depend on it.

    `Unavailable` and `Misconfigured` propagate: an unreachable service has not failed a check.
    """
    first, *others = checks
    first_result = _run_check(first, runner)
    yield first_result
    for check in others:
        if first_result.state == "fail":
            yield CheckResult(state="skip", promise=check.description, came="the first check failed")
        else:
            yield _run_check(check, runner)


def describe(outcome: object) -> str:
    """Describe a response, an exception or any other value in one line."""
    if outcome is None:
        return "unknown idempotency key"
    if isinstance(outcome, BaseException):
        return f"{type(outcome).__name__}: {outcome}"
    if isinstance(outcome, str) or not isinstance(outcome, Struct):
        return str(outcome)
    fields = {name: value for name, value in structs.asdict(outcome).items() if value not in ("", (), False, None)}
    result = _RESULTS.get(type(outcome)) or fields.pop("status", type(outcome).__name__)
    return f"{result} ({', '.join(f'{name} {_format_value(value)}' for name, value in fields.items())})"


def _run_check(check: Check, runner: CheckRunner) -> CheckResult:
    try:
        outcome = check.run(runner)
    except CheckFailed as failure:
        return CheckResult(state="fail", promise=check.description, expected=failure.expected, came=failure.actual)
    except CheckSkipped as skipped:
        return CheckResult(state="skip", promise=check.description, came=str(skipped))
    except (Unavailable, Misconfigured):
        raise
    except Exception as error:  # noqa: BLE001 - any adapter error is a check failure
        return CheckResult(state="fail", promise=check.description, expected="a valid response", came=describe(error))
    return CheckResult(
        state="ok", promise=check.description, came=outcome.text if isinstance(outcome, Observation) else ""
    )


def _format_value(value: object) -> str:  # noqa: PLR0911 - one per type
    match value:
        case Money():
            return f"{value.amount} {value.currency}"
        case datetime():
            return value.isoformat(timespec="seconds")
        case timedelta():
            return f"{value.total_seconds():g} s"
        case tuple() | list():
            return " and ".join(map(_format_value, value))
        case Units():
            return f"{value.quantity} x {value.sku}"
        case outside.ShippedBox():
            return f"[{value.id}: {_format_value(value.units)}]"
        case _:
            return str(value)
