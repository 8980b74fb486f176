"""Conformance checks detect and describe faulty services, and tolerate slow ones."""

from datetime import timedelta
from typing import Any

import msgspec
import pytest

from orderwright.application.back_office.conformance import CHECKS, CheckResult, CheckRunner, run_checks
from orderwright.domain import outside
from orderwright.domain.errors import RateLimited, Unavailable
from orderwright.domain.outside import AuthorizePayment, CapturePayment, Request
from orderwright.infrastructure.gateways.inprocess import InProcessServices, StatelessServices
from orderwright.infrastructure.simulator import Behavior
from tests.kit.faults.service_faults import unreachable


def failed_checks(name: str, service: Any, **options: Any) -> dict[str, CheckResult]:
    results = run_checks(CHECKS[name], CheckRunner(service=service, **options))
    return {result.promise: result for result in results if result.state == "fail"}


class ServiceWrapper:
    """A conforming service. Each subclass introduces one fault."""

    def __init__(self) -> None:
        self.world = InProcessServices().gateways()

    def call(self, request: Request, *, inquire_first: bool) -> Any:
        return self.world.call(request, inquire_first=inquire_first)

    def inquire(self, request: Request) -> Any:
        return self.world.inquire(request)


class CapturesTwice(ServiceWrapper):
    """Ignores idempotency keys, so every retry captures again."""

    number = 0

    def call(self, request: Request, *, inquire_first: bool) -> Any:
        if isinstance(request, CapturePayment):
            self.number += 1
            request = msgspec.structs.replace(request, key=f"{request.key}:{self.number}")
        return super().call(request, inquire_first=inquire_first)


class AuthorizesLess(ServiceWrapper):
    def call(self, request: Request, *, inquire_first: bool) -> Any:
        if isinstance(request, AuthorizePayment):
            less = msgspec.structs.replace(request.amount, amount=request.amount.amount - 1)
            request = msgspec.structs.replace(request, amount=less)
        return super().call(request, inquire_first=inquire_first)


class NoStatusLookup(ServiceWrapper):
    def inquire(self, request: Request) -> Any:
        return None


class RaisesKeyError(ServiceWrapper):
    def call(self, request: Request, *, inquire_first: bool) -> Any:
        raise KeyError("amount")


@pytest.mark.parametrize(
    ("service_type", "description", "expected", "actual"),
    [
        (CapturesTwice, "Captures are idempotent", "the same response again", "refused (code"),
        (
            AuthorizesLess,
            "An authorization covers the requested amount and expires in the future",
            "requested amount, 1234",
            "amount 1233 EUR",
        ),
        (
            NoStatusLookup,
            "Status lookups work for captures, refunds and voids",
            "captured (",
            "unknown idempotency key",
        ),
        (RaisesKeyError, "A payment can be authorized", "a valid response", "KeyError: 'amount'"),
    ],
)
def test_failure_reports_expected_and_actual_outcome(
    service_type: type[ServiceWrapper], description: str, expected: str, actual: str
) -> None:
    result = failed_checks("payment", service_type())[description]
    assert expected in result.expected
    assert actual in result.came


def test_stateless_service_fails_payment_carrier_and_warehouse_checks() -> None:
    service = StatelessServices().gateways()
    assert {name for name in CHECKS if failed_checks(name, service)} == {"payment", "carrier", "warehouse"}


@pytest.mark.parametrize("name", CHECKS)
def test_service_with_pending_responses_passes(name: str) -> None:
    world = InProcessServices(Behavior(pending_share=1.0, pending_ms=5))
    assert failed_checks(name, world.gateways()) == {}


def test_remaining_checks_are_skipped_when_the_first_fails() -> None:
    first, *others = run_checks(CHECKS["payment"], CheckRunner(service=RaisesKeyError()))
    assert first.state == "fail"
    assert {result.state for result in others} == {"skip"}


def test_pending_response_times_out() -> None:
    world = InProcessServices(Behavior(pending_share=1.0, pending_ms=3_600_000))
    results = failed_checks("carrier", world.gateways(), timeout_s=0.01)
    assert {result.expected for result in results.values()} == {"a final response within 0.01 s"}
    assert all(result.came.startswith("pending (") for result in results.values())


def test_rate_limited_request_is_retried_after_the_given_delay() -> None:
    class Busy(ServiceWrapper):
        calls = 0

        def call(self, request: Request, *, inquire_first: bool) -> Any:
            self.calls += 1
            if self.calls % 2:
                raise RateLimited("status 429", retry_after_s=3)
            return super().call(request, inquire_first=inquire_first)

    pauses: list[float] = []
    assert failed_checks("mail", Busy(), sleep=pauses.append) == {}
    assert set(pauses) == {3}


def test_unreachable_service_raises_instead_of_failing_a_check() -> None:
    world = InProcessServices()
    world.simulator.intercept = unreachable
    with pytest.raises(Unavailable):
        list(run_checks(CHECKS["payment"], CheckRunner(service=world.gateways())))


def test_single_capture_gateway_passes_only_when_configured_as_such() -> None:
    world = InProcessServices(Behavior(one_capture=True))
    assert failed_checks("payment", world.gateways(), one_capture=True) == {}
    assert "Partial captures cannot exceed the authorized amount" in failed_checks("payment", world.gateways())


@pytest.mark.parametrize(
    ("name", "request_type"),
    [
        ("payment", outside.AuthorizePayment),
        ("payment", outside.CapturePayment),
        ("payment", outside.VoidPayment),
        ("payment", outside.RefundPayment),
        ("carrier", outside.BuyLabel),
        ("carrier", outside.HandOverParcel),
        ("warehouse", outside.PickParcel),
        ("warehouse", outside.StandDownPick),
    ],
)
def test_a_lookup_that_answers_for_an_unused_key_fails(name: str, request_type: Any) -> None:
    class IgnoresKeys(ServiceWrapper):
        def inquire(self, request: Any) -> Any:
            if isinstance(request, request_type):
                request = msgspec.structs.replace(request, key=request.key[:-1] + "1")
            return super().inquire(request)

    [expected] = {result.expected for result in failed_checks(name, IgnoresKeys()).values()}
    assert f"{request_type.__name__} key that was never sent" in expected


def test_a_handover_that_waits_for_a_scan_fails_with_advice() -> None:
    class AwaitsScan(ServiceWrapper):
        def call(self, request: Request, *, inquire_first: bool) -> Any:
            if isinstance(request, outside.HandOverParcel):
                return outside.Pending(reference="", after=timedelta(hours=1))
            return super().call(request, inquire_first=inquire_first)

    failed = failed_checks("carrier", AwaitsScan(), timeout_s=1)
    assert "set warehouse_service" in failed["A parcel can be tracked after handover"].expected
