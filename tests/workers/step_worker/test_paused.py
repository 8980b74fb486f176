"""Tests of pausing and resuming steps on a running worker and relay."""

from dataclasses import replace
from datetime import timedelta

from orderwright.domain.process.runs import Step
from orderwright.workers.relay.relay import Relay, RelaySettings
from tests.support.shop import PostgresShop, drive, hasten, round_of, rounds_until
from tests.workers.step_worker.test_limited import rows

NO_DELAY = timedelta(0)


def test_paused_step_is_not_started_and_gets_no_wakeups(shop: PostgresShop) -> None:
    shop.place("o1", "o2")
    worker = shop.worker(sweep=NO_DELAY, paused=frozenset({Step.AUTHORIZE}))
    wakeups: list[tuple[str, str]] = []
    relay = Relay(shop.store, wakeups.extend, lambda _step: None, RelaySettings())
    relay.pause(frozenset({Step.AUTHORIZE}))
    shop.wake(worker, "o1", "o2")
    pending = rounds_until(lambda: len(rows(shop, Step.AUTHORIZE)) == 2)
    while pending():
        round_of(worker)
    hasten(shop)
    shop.wake(worker, "o1", "o2")
    for _ in range(3):
        round_of(worker)
        relay.look()
    assert rows(shop, Step.AUTHORIZE) == [("ready", 0, None)] * 2
    assert not any(step == Step.AUTHORIZE for step, _ in wakeups)
    relay.pause(frozenset())
    relay.look()
    assert sum(step == Step.AUTHORIZE for step, _ in wakeups) == 2


def test_step_resumes_after_settings_change(shop: PostgresShop) -> None:
    shop.place("o1")
    worker = shop.worker(sweep=NO_DELAY, paused=frozenset(Step))
    hasten(shop)
    shop.wake(worker, "o1")
    for _ in range(3):
        round_of(worker)
    assert rows(shop, Step.RISK) == [("ready", 0, None)]
    worker.adopt(replace(worker.conductor.settings, paused=frozenset()))
    pending = rounds_until(lambda: rows(shop, Step.RISK) == [])
    while pending():
        round_of(worker)
    hasten(shop)
    drive(shop, lambda: "Authorized" in shop.names("o1"))
