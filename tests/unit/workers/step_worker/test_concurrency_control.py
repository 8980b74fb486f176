"""Test that adaptive concurrency limits resize a worker's call pools, as configured by settings and adapters."""

from contextlib import ExitStack
from queue import SimpleQueue
from threading import Event
from types import SimpleNamespace

import pytest

from orderwright.application.pipeline.breakers.worker_interfaces import AllClosed
from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.runtime_settings import effective
from orderwright.application.support.concurrency.greenlets import run_blocking
from orderwright.domain.errors import RateLimited
from orderwright.domain.outside import Refused
from orderwright.entrypoints import process_tuning
from orderwright.entrypoints.bootstrap.process_config import worker_settings
from orderwright.entrypoints.process_tuning import fit_to_open_file_limit
from orderwright.infrastructure.gateways.adapter_selection import build_router
from orderwright.workers.step_worker.service_calls import CallDispatcher
from tests.kit.waiting import await_that
from tests.kit.worker_fakes import email, void


class Harness(AllClosed):
    """A dispatcher with its gateway, circuit breakers and clock."""

    def __init__(self, cooperative):
        self.now, self.error, self.tripped, self.reported, self.started = 0.0, None, frozenset(), [], []
        self._gate, self._results = Event(), SimpleQueue()
        self.calls = CallDispatcher(
            self,
            lambda _run, response: self._results.put(response),
            threads=16,
            adaptive=True,
            ceilings={"payment": 20},
            breakers=self,
            clock=lambda: self.now,
            cooperative_services=cooperative,
        )

    def call(self, request, **_):
        self.started.append(request)
        assert run_blocking(lambda: self._gate.wait(30))
        self.now += 1e-6
        if self.error:
            raise self.error
        return Refused(code="test")

    def report(self, _dependency, _run, error, _elapsed_s):
        self.reported.append(error)

    def limited(self):
        return self.tripped

    def run(self, count, make_call=void):
        """Make these calls, of which the first 16 take one second."""
        self._gate.clear()
        self.started.clear()
        for number in range(count):
            self.calls.submit(make_call(number))
        await_that(lambda: len(self.started) >= min(count, 16))
        self.now += 1
        self._gate.set()
        for _ in range(count):
            self._results.get(timeout=30)


@pytest.fixture(params=[frozenset(), frozenset({"payment"})], ids=["threads", "greenlets"])
def harness(request):
    harness = Harness(request.param)
    yield harness
    harness.calls.close()


def test_only_a_service_with_a_ceiling_gets_a_larger_pool(harness):
    harness.run(60)
    harness.run(60, email)
    assert (harness.calls.limits()["payment"], harness.calls.limits()["mail"]) == (20, 16)


def test_a_tripped_breaker_resets_the_limit(harness):
    harness.run(60)
    harness.tripped = frozenset({"payment"})
    harness.calls.poll()
    assert harness.calls.limits()["payment"] == 16


def test_a_settings_change_keeps_the_limit_unless_it_sets_one(harness):
    harness.run(60)
    harness.calls.resize(16, adaptive=True)
    assert harness.calls.limits()["payment"] == 20
    harness.calls.resize(16)
    harness.run(60)
    assert harness.calls.limits()["payment"] == 16


@pytest.mark.parametrize(("retry_after_s", "pauses_all"), [(None, False), (1, False), (2, True)])
def test_a_rejection_lowers_the_limit_and_a_long_retry_after_pauses_all_workers(harness, retry_after_s, pauses_all):
    harness.error = RateLimited("status 429", retry_after_s=retry_after_s)
    harness.run(1)
    assert harness.calls.limits()["payment"] < 16
    assert harness.calls.concurrency("payment") < 16
    assert bool(harness.reported) == pauses_all


@pytest.mark.parametrize("change", [{"now": 70.0}, {"tripped": frozenset({"payment"})}])
def test_the_breaker_receives_persistent_rejections_and_those_of_its_probes(harness, change):
    harness.error = RateLimited("status 429")
    harness.run(1)
    vars(harness).update(change)
    harness.run(1)
    assert harness.reported == [harness.error]


@pytest.mark.parametrize(
    ("startup", "live", "adaptive"),
    [({}, {"batch": 5}, True), ({"call_threads": 16}, {}, False), ({}, {"call_threads": 16}, False)],
)
def test_concurrency_adapts_unless_call_threads_is_set(startup, live, adaptive):
    settings = effective(load(startup, environment={})[0], Revision(values=live))
    assert worker_settings(settings, "worker").adaptive == adaptive


def adaptive_adapter():
    return SimpleNamespace(adaptive_concurrency=50)


def test_adapters_determine_the_ceilings():
    flags = {
        "payment_service": "stripe",
        "stripe_secret_key": "sk_test_1",
        "stripe_url": "http://127.0.0.1:1",
        "carrier_service": "http://127.0.0.1:1",
        "risk_service": f"{__name__}:adaptive_adapter",
        "mail_service": "types:SimpleNamespace",
    }
    with ExitStack() as stack:
        router = build_router(load(flags, environment={})[0], stack)
    assert router.max_concurrency == {"payment": 16, "carrier": 256, "risk": 50}


@pytest.mark.parametrize(("hard", "soft", "ceiling"), [(4096, 768, 256), (512, 512, 128), (256, 256, 16)])
def test_ceilings_fit_the_open_file_limit(monkeypatch, hard, soft, ceiling):
    limits = [(256, hard)]
    monkeypatch.setattr(process_tuning.resource, "getrlimit", lambda _: limits[-1])
    monkeypatch.setattr(process_tuning.resource, "setrlimit", lambda _, new: limits.append(new))
    assert fit_to_open_file_limit({"risk": 256, "mail": 256}) == {"risk": ceiling, "mail": ceiling}
    assert limits[-1] == (soft, hard)
