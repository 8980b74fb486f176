"""Conformance checks shared by all service types: idempotency, status lookup and authentication."""

from collections.abc import Callable

from orderwright.application.conformance.check import Check
from orderwright.application.conformance.service_assertions import CheckFailed, CheckRunner, CheckSkipped
from orderwright.domain.errors import OutcomeUnknown, Transient, Unavailable
from orderwright.domain.outside import Request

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
