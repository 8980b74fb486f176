"""Tests of the worker with external services that are slow, rate limited or behind an open circuit breaker."""

import threading
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest

from orderwright.application.pipeline.breakers.rate_limiter import RateLimiter
from orderwright.application.pipeline.breakers.worker_interfaces import AllClosed
from orderwright.application.pipeline.engine.retry import RetryPolicy, RetryTable
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.relay.relay import Relay, RelaySettings
from orderwright.workers.step_worker.service_calls import CallDispatcher
from tests.kit.shop.pipeline import PostgresPipeline, drive, expedite_runs, loop_until, running_workers, step_once
from tests.kit.waiting import await_that
from tests.kit.worker_fakes import BlockingGateway, FakeBreakers, ResultRecorder, email, rows

NO_DELAY = timedelta(0)


def test_limited_step_is_not_started_and_gets_no_wakeups(shop: PostgresPipeline) -> None:
    shop.place("o1", "o2")
    breakers = FakeBreakers("payment")
    worker = shop.worker(sweep=NO_DELAY, breakers=breakers)
    wakeups: list[tuple[str, str]] = []
    relay = Relay(shop.store, wakeups.extend, lambda _step: None, RelaySettings(), breakers=breakers)
    shop.wake(worker, "o1", "o2")
    pending = loop_until(lambda: len(rows(shop, Step.AUTHORIZE)) == 2)
    while pending():
        step_once(worker)
    expedite_runs(shop)
    shop.wake(worker, "o1", "o2")
    for _ in range(3):
        step_once(worker)
        relay.poll()
    assert rows(shop, Step.AUTHORIZE) == [("ready", 0, None)] * 2
    assert not any(step == Step.AUTHORIZE for step, _ in wakeups)
    breakers.now_limited.clear()
    expedite_runs(shop)
    drive(shop, lambda: all("Authorized" in shop.event_types(order_id) for order_id in ("o1", "o2")))


class LimitedAfterRefresh(FakeBreakers):
    """Fake breakers that report the risk service as limited only after a refresh."""

    def refresh(self) -> None:
        self.now_limited.add("risk")


def test_worker_refreshes_breakers_before_claiming(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker(breakers=LimitedAfterRefresh())
    shop.wake(worker, "o1")
    step_once(worker)
    assert rows(shop, Step.RISK) == [("ready", 0, None)]


def test_grants_go_to_the_oldest_jobs_and_surplus_is_returned(
    shop: PostgresPipeline,
) -> None:
    breakers = FakeBreakers("risk", grants=2)
    for order_id in ("o1", "o2", "o3"):
        shop.place(order_id)
        expedite_runs(shop)
    worker = shop.worker(breakers=breakers, steps=frozenset({Step.RISK}))
    pending = loop_until(lambda: len(shop.world.calls) == 2)
    while pending():
        step_once(worker)
    assert {request.order_id for request, _ in shop.world.requests(outside.AssessRisk)} == {"o1", "o2"}  # type: ignore[union-attr]
    breakers.grants = 5
    pending = loop_until(lambda: breakers.returned > 0)
    while pending():
        step_once(worker)
    assert (len(shop.world.calls), breakers.returned) == (3, 4)


def test_job_rejected_by_breaker_is_parked_without_using_an_attempt(shop: PostgresPipeline) -> None:
    shop.place("o1")
    breakers = FakeBreakers()
    breakers.rejecting = {"risk"}
    worker = shop.worker(breakers=breakers)
    shop.wake(worker, "o1")
    drive(shop, lambda: rows(shop, Step.RISK) == [("ready", 0, "risk")])
    assert (shop.world.calls, breakers.reports) == ([], [])
    breakers.rejecting = set()
    drive(shop, lambda: "RiskAssessed" in shop.event_types("o1"))
    assert breakers.reports[0] == ("risk", "o1", None)


def test_only_the_first_failure_uses_an_attempt_while_the_breaker_is_not_closed(shop: PostgresPipeline) -> None:
    shop.place("o1")
    breakers = FakeBreakers("risk", grants=1)
    worker = shop.worker(sweep=NO_DELAY, breakers=breakers)
    error = OutcomeUnknown("gone")
    shop.world.faults[outside.AssessRisk] = [error] * 9
    pending = loop_until(lambda: len(shop.world.calls) == 5)
    while pending():
        breakers.grants = 1
        step_once(worker)
    pending = loop_until(lambda: rows(shop, Step.RISK) == [("ready", 1, None)])
    while pending():
        step_once(worker)
    assert breakers.reports[0] == ("risk", "o1", error)
    assert shop.store.dead_letters() == []


class UnlimitedTokens:
    """Token bucket that is never empty."""

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        return wanted

    def return_unused(self, dependency: str, count: int, rate: float) -> None: ...


def test_failure_under_configured_rate_limit_uses_an_attempt(shop: PostgresPipeline) -> None:
    shop.place("o1")
    limiter = RateLimiter(AllClosed(), UnlimitedTokens())
    limiter.set_rates({"risk": 5.0})
    worker = shop.worker(grants=limiter)
    shop.world.faults[outside.AssessRisk] = [Transient("later")]
    pending = loop_until(lambda: bool(shop.world.calls) and not len(worker.loop.in_flight))
    while pending():
        step_once(worker)
    assert rows(shop, Step.RISK) == [("ready", 1, None)]


def test_retry_after_delays_job_without_using_an_attempt(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker()
    shop.world.faults[outside.AssessRisk] = [RateLimited("429", retry_after_s=86_400.0)]
    shop.wake(worker, "o1")
    drive(shop, lambda: rows(shop, Step.RISK) == [("ready", 0, None)] and bool(shop.world.calls))
    [row] = shop.store.runs()
    assert timedelta(seconds=200) < row.due_at - shop.store.now() <= timedelta(minutes=5)


def test_retries_over_budget_use_no_attempts(shop: PostgresPipeline) -> None:
    orders = [f"o{number}" for number in range(6)]
    shop.place(*orders)
    shop.store.sql("UPDATE step_runs SET attempts = 1, failed_at = ARRAY[now()]")
    worker = shop.worker(retry_floor=2, retry_share=0.0, steps=frozenset({Step.RISK}))
    shop.world.faults[outside.AssessRisk] = [Transient("later")] * 6
    shop.wake(worker, *orders)
    pending = loop_until(lambda: len(shop.world.calls) >= 6 and not len(worker.loop.in_flight))
    while pending():
        step_once(worker)
    attempts = sorted(row.attempts for row in shop.store.runs() if row.last_error)
    assert attempts == [1, 1, 1, 1, 2, 2]


@pytest.fixture
def gate() -> Iterator[threading.Event]:
    gate = threading.Event()
    yield gate
    gate.set()


def test_hung_service_does_not_starve_other_services(shop: PostgresPipeline, gate: threading.Event) -> None:
    shop.receive("cup", 10_000)
    shop.receive("pot", 10_000)
    orders = [f"o{number}" for number in range(40)]
    shop.place(*orders)
    real = shop.world.call

    def call(request: outside.Request, *, inquire_first: bool, act: bool = True, **kwargs: Any) -> outside.Answer:
        if isinstance(request, outside.BuyLabel):
            assert gate.wait(60)
        return real(request, inquire_first=inquire_first, act=act, **kwargs)

    shop.world.call = call  # type: ignore[method-assign]
    worker = shop.worker(threads=2, in_flight=12, batch=5, sweep=timedelta(milliseconds=10))
    with running_workers(worker):
        for order_id in orders:
            shop.wake(worker, order_id)
        await_that(lambda: all("Authorized" in shop.event_types(order_id) for order_id in orders), "payments continue")
        labels = [key for key in list(worker.loop.in_flight.held) if key.step == Step.LABEL]
        assert 0 < len(labels) < 12
        gate.set()
        await_that(lambda: shop.closed(*orders), "all orders are closed")
    assert shop.world.captures() == {f"{order_id}+1": 1 for order_id in orders}


def test_hung_call_has_unknown_outcome_and_thread_is_replaced(shop: PostgresPipeline, gate: threading.Event) -> None:
    shop.place("o1", "o2")
    shop.world.after_call[outside.AssessRisk] = lambda: gate.wait(60)
    retry = RetryTable(default=RetryPolicy(base_s=1e6, cap_s=1e6))  # an early retry would remove the failed job
    worker = shop.worker(threads=1, call_limit=timedelta(milliseconds=300), steps=frozenset({Step.RISK}), retry=retry)
    with running_workers(worker):
        shop.wake(worker, "o1", "o2")
        await_that(lambda: "RiskAssessed" in shop.event_types("o2"), "another thread makes the next call")
        await_that(lambda: any("OutcomeUnknown" in (row.last_error or "") for row in shop.store.runs("o1")))
        gate.set()
    assert shop.event_types("o1").count("RiskAssessed") <= 1


def test_late_response_of_abandoned_call_is_discarded(gate: threading.Event) -> None:
    gateway, recorder, now = BlockingGateway(), ResultRecorder(), [0.0]
    calls = CallDispatcher(gateway, recorder, threads=1, timeout_s=5.0, clock=lambda: now[0])
    calls.submit(email(1))
    await_that(lambda: gateway.started == ["NotifyCustomer"])
    now[0] = 6.0
    calls.poll()
    [(run, response)] = recorder.results
    assert (run.key.ordinal, isinstance(response, OutcomeUnknown)) == (1, True)
    gateway.mail_gate.set()
    calls.submit(email(2))
    await_that(lambda: len(recorder.results) == 2)
    assert [run.key.ordinal for run, _ in recorder.results] == [1, 2]
    calls.close()
