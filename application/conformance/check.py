"""Define and run conformance checks, which test that an external service behaves as the pipeline requires."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from orderwright.application.conformance.formatting import describe
from orderwright.application.conformance.service_assertions import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import Misconfigured, OutcomeUnknown, Transient, Unavailable
from orderwright.domain.outside import Request


@dataclass(frozen=True, slots=True)
class Check:
    """A conformance check. `run` returns on success and raises `CheckFailed` or an adapter error on failure."""

    description: str
    run: Callable[[CheckRunner], object]


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of a check. The field names are JSON output keys.

    `promise` is the check description. `came` is the actual outcome of a failed check, or the reason for a skip.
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


def _run_check(check: Check, runner: CheckRunner) -> CheckResult:
    try:
        check.run(runner)
    except CheckFailed as failure:
        return CheckResult(state="fail", promise=check.description, expected=failure.expected, came=failure.actual)
    except CheckSkipped as skipped:
        return CheckResult(state="skip", promise=check.description, came=str(skipped))
    except (Unavailable, Misconfigured):
        raise
    except Exception as error:  # noqa: BLE001 - any adapter error is a check failure
        return CheckResult(state="fail", promise=check.description, expected="a valid response", came=describe(error))
    return CheckResult(state="ok", promise=check.description)


# --- checks that all service types share ---

RequestFactory = Callable[[CheckRunner], Request]
"""Builds a request with a new idempotency key on every call."""


def idempotency_check(description: str, make_request: RequestFactory) -> Check:
    """Build a check that repeating a request returns the original response."""

    def run(runner: CheckRunner) -> None:
        request = make_request(runner)
        first = runner.send(request)
        for _ in range(2):
            runner.expect_same(request, first)

    return Check(description, run)


def status_lookup_check(make_request: RequestFactory) -> Check:
    """Build a check that a lost response can be recovered by its idempotency key."""

    def run(runner: CheckRunner) -> None:
        request = make_request(runner)
        runner.expect_unknown(request)
        runner.expect_known(request, runner.send(request))

    return Check("A status lookup returns the original response, or reports an unknown key", run)


def authentication_check(make_request: RequestFactory) -> Check:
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

    return Check("Requests with an invalid token are rejected", run)
