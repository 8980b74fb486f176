"""Test that `orderwright doctor` reports the correct cause of a job backlog."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from orderwright.application.back_office.doctor.pipeline_overview import find_bottleneck
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.ports.health_queries import SaturatedService
from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.runtime_settings import effective
from orderwright.domain.process.core.jobs import Step, StepQueueStats
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.step_worker.worker import INTERVAL_S, SaturationReporter

CARRIER = SaturatedService("carrier", 16, 8.0, "setting")


def find(*, waited_s=30, running=5, saturated=(), state=State.CLOSED, held_until=None, **live):
    steps = [StepQueueStats(Step.CAPTURE, 100, running, 0, 0, waited_s)]
    settings = effective(load(environment={})[0], Revision(values=live))
    breaker = SimpleNamespace(dependency="payment", state=state, held_until=held_until)
    return find_bottleneck(steps, saturated, [breaker], settings)


@pytest.mark.parametrize(
    ("situation", "expected"),
    [
        ({}, "no external service is at its concurrency limit"),
        ({"running": 0}, "no job is running"),
        ({"paused": ["capture"]}, "the capture step is paused"),
        ({"rates": {"payment": 20}}, "rates.payment allows 20 jobs"),
        ({"rates": {"mail": 20}}, "the workers"),
        ({"state": State.OPEN}, "circuit breaker"),
        ({"state": State.RECOVERING}, "recovering"),
        ({"state": State.RECOVERING, "held_until": datetime(2030, 1, 2, tzinfo=UTC)}, "pause until 2030-01-02 00:00"),
        ({"saturated": [SaturatedService("risk", 5, 1.0, "latency"), CARRIER, CARRIER]}, "32, and the call_threads"),
        ({"saturated": [CARRIER._replace(cause="worker")]}, "the workers"),
        ({"saturated": [CARRIER, SaturatedService("payment", 16, 0.0, "ceiling")]}, "the payment service"),
        ({"saturated": [SaturatedService("risk", 16, 0.1, "growing")]}, "the workers"),
    ],
)
def test_a_backlog_is_attributed_to_its_cause(situation, expected):
    assert expected in find(**situation).why


def test_there_is_no_bottleneck_while_jobs_start_promptly():
    assert find(waited_s=1, rates={"payment": 20}) is None


def test_doctor_shows_what_a_worker_currently_reports(database):
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        store = runtime.storage.store()
        owner = store.register("worker", timedelta(minutes=5))
        reporter = SaturationReporter([[], [CARRIER]].pop, store.save_saturation)
        reporter.poll(owner, 0)
        [finding] = health_checks(runtime).data["bottleneck"]()
        assert finding.why.startswith("the carrier service")
        reporter.poll(owner, 10)
        assert runtime.storage.diagnosis().saturated_services() == []


def test_the_dashboard_shows_a_new_bottleneck_after_one_report_interval(database, monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    monkeypatch.setattr("orderwright.application.support.concurrency.ttl_cache.time", clock)
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        store, pipeline = runtime.storage.store(), runtime.queries.pipeline
        assert pipeline.bottleneck() is None
        store.save_saturation(store.register("worker", timedelta(minutes=5)), [CARRIER])
        clock.monotonic = lambda: INTERVAL_S
        assert pipeline.bottleneck().why.startswith("the carrier service")
