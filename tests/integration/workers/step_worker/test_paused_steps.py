"""Tests of pausing and resuming steps on a running worker and relay."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

from orderwright.application.pipeline.ports.append_listener import MAX_SLEEP_S
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.relay.relay import Relay, RelaySettings
from tests.kit.shop.pipeline import PostgresPipeline, drive, expedite_runs, loop_until, step_once
from tests.kit.silent_listener import SilentAppendListener
from tests.kit.worker_fakes import rows

NO_DELAY = timedelta(0)


def test_paused_step_is_not_started_and_gets_no_wakeups(shop: PostgresPipeline) -> None:
    shop.place("o1", "o2")
    worker = shop.worker(sweep=NO_DELAY, paused=frozenset({Step.AUTHORIZE}))
    wakeups: list[tuple[str, str]] = []
    relay = Relay(shop.store, wakeups.extend, lambda _step: None, RelaySettings())
    relay.pause(frozenset({Step.AUTHORIZE}))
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
    relay.pause(frozenset())
    relay.poll()
    assert sum(step == Step.AUTHORIZE for step, _ in wakeups) == 2


def test_step_resumes_after_settings_change(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker(sweep=NO_DELAY, paused=frozenset(Step))
    expedite_runs(shop)
    shop.wake(worker, "o1")
    for _ in range(3):
        step_once(worker)
    assert rows(shop, Step.RISK) == [("ready", 0, None)]
    worker.apply_settings(replace(worker.loop.settings, paused=frozenset()))
    pending = loop_until(lambda: rows(shop, Step.RISK) == [])
    while pending():
        step_once(worker)
    expedite_runs(shop)
    drive(shop, lambda: "Authorized" in shop.event_types("o1"))


def test_the_relay_sleeps_while_only_paused_jobs_are_due(shop: PostgresPipeline) -> None:
    shop.place("o1")
    expedite_runs(shop)
    store = Mock(wraps=shop.store, seconds_until_expiry=None)
    wakeups: list[tuple[str, str]] = []
    relay = Relay(store, wakeups.extend, lambda _step: None, listener=SilentAppendListener(), clock=lambda: 0.0)
    relay.pause(frozenset({Step.RISK}))
    relay.poll()  # the first poll includes the periodic cleanup
    store.reset_mock()
    assert relay._run_once() == MAX_SLEEP_S
    assert [name for name, *_ in store.method_calls] == ["seconds_until_due"]

    relay.pause(frozenset())
    assert relay._run_once() < MAX_SLEEP_S
    assert wakeups == [(Step.RISK, "o1")]
