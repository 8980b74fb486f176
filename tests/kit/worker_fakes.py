"""Fakes of the ports that the workers use, and example calls."""

import threading
from collections.abc import Callable, Iterable
from typing import Any

from orderwright.application.pipeline.breakers.model import Breaker, State
from orderwright.application.pipeline.breakers.worker_interfaces import AllClosed
from orderwright.application.pipeline.engine.order_runner import Call
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain import outside
from orderwright.domain.errors import (
    BreakerOpen,
)
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.orders import ADA
from tests.kit.shop.pipeline import PostgresPipeline


class WakeUpRecorder:
    """Record sent wake-ups. Replace `fail` to inject an error."""

    def __init__(self) -> None:
        self.pairs: list[tuple[str, str]] = []
        self.fail: Callable[[], None] = lambda: None

    def __call__(self, pairs: Iterable[tuple[str, str]]) -> None:
        self.fail()
        self.pairs += pairs


class BlockingGateway:
    """Fake gateway whose calls block until the test sets the event for their service."""

    def __init__(self) -> None:
        self.mail_gate, self.other_gate = threading.Event(), threading.Event()
        self.started: list[str] = []
        self.inquired: list[bool] = []
        self.error: Exception | None = None

    def call(self, request: Request, *, inquire_first: bool, act: bool = True, **kwargs: Any) -> Answer:
        self.started.append(type(request).__name__)
        self.inquired.append(inquire_first)
        gate = self.mail_gate if isinstance(request, outside.NotifyCustomer) else self.other_gate
        assert run_blocking(lambda: gate.wait(30))
        if self.error:
            raise self.error
        return outside.Refused(code=type(request).__name__)


class ResultRecorder:
    def __init__(self) -> None:
        self.results: list[tuple[Job, Answer | Exception]] = []

    def __call__(self, run: Job, response: Answer | Exception) -> None:
        self.results.append((run, response))


def email(number: int) -> Call:
    request = outside.NotifyCustomer(key=f"n{number}", order_id="o", person=ADA, template="t")
    return Call(Job(JobKey("o", Step.NOTIFY, 0, number), 1, 1), request, inquire=False)


def void(number: int, *, inquire: bool = False) -> Call:
    request = outside.VoidPayment(key=f"v{number}", authorization="a")
    return Call(Job(JobKey("o", Step.VOID, 0, number), 1, 1), request, inquire)


class FakeBreakers(AllClosed):
    """Fake breakers that are configured by the test and record reported calls."""

    def __init__(self, *limited: str, grants: int = 0) -> None:
        self.now_limited = set(limited)
        self.rejecting: set[str] = set()
        self.grants = grants
        self.returned = 0
        self.reports: list[tuple[str, str, Exception | None]] = []

    def limited(self) -> frozenset[str]:
        return frozenset(self.now_limited)

    def cached(self, dependency: str, /) -> Breaker:
        return Breaker(
            dependency=dependency, state=State.RECOVERING if dependency in self.now_limited else State.CLOSED
        )

    def is_failing(self, dependency: str, /) -> bool:
        return False

    def suspects_outage(self, dependency: str, job: Job, /) -> bool:
        return dependency in self.now_limited

    def grant(self, dependency: str, wanted: int, /) -> int:
        granted, self.grants = min(self.grants, wanted), 0
        return granted

    def return_unused(self, dependency: str, count: int, /) -> None:
        self.returned += count

    def admit(self, dependency: str, run: Job, requests: int = 1, /) -> None:
        if dependency in self.rejecting:
            raise BreakerOpen(dependency)

    def report(self, dependency: str, run: Job, error: Exception | None, elapsed_s: float, /) -> None:
        assert elapsed_s >= 0
        self.reports.append((dependency, run.key.order_id, error))


def rows(shop: PostgresPipeline, step: Step) -> list[tuple[str, int, str | None]]:
    found = [row for row in shop.store.runs() if row.key.step == step]
    return [(row.state, row.attempts, row.parked_on) for row in found]


class FakeTokenBucket:
    """Token bucket that never refills."""

    def __init__(self, tokens: int) -> None:
        self.tokens = tokens

    def take(self, dependency: str, wanted: int, rate: float) -> int:
        taken = min(wanted, self.tokens)
        self.tokens -= taken
        return taken

    def return_unused(self, dependency: str, count: int, rate: float) -> None:
        self.tokens += count
