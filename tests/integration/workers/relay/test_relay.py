"""Tests that the relay process notifies workers of every due job without flooding the broker."""

import threading
from datetime import timedelta

import pytest

from orderwright.application.pipeline.engine.wakeups import best_effort
from orderwright.application.pipeline.ports.append_listener import MAX_SLEEP_S
from orderwright.domain import outside
from orderwright.domain.errors import BrokerUnavailable, StoreUnavailable, Transient
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.workers.relay import relay as module
from orderwright.workers.relay.relay import Relay, RelaySettings
from tests.kit.contracts.store_helpers import claim_due
from tests.kit.logs import capture_logs
from tests.kit.shop.pipeline import PostgresPipeline, drive, expedite_runs, loop_until
from tests.kit.silent_listener import SilentAppendListener
from tests.kit.waiting import await_that
from tests.kit.worker_fakes import WakeUpRecorder

HOUR = timedelta(hours=1)
FAST_SETTINGS = RelaySettings(interval_s=0.001, orphans_every_s=0.0, cleanup_interval_s=0.0, limit=3)


def relay(
    shop: PostgresPipeline, sent: WakeUpRecorder, backlog: int | None = None, settings: RelaySettings = FAST_SETTINGS
) -> Relay:
    return Relay(shop.store, sent, lambda _step: backlog, settings)


def fail() -> None:
    raise BrokerUnavailable("away")


def test_sends_wakeup_that_appender_failed_to_send(shop: PostgresPipeline) -> None:
    shop.place("o1")
    sent = WakeUpRecorder()
    assert not relay(shop, sent).poll()
    assert sent.pairs == [], "the appender has time to send the wake-up first"
    expedite_runs(shop)
    relay(shop, sent).poll()
    assert sent.pairs == [("risk", "o1")]


def test_sends_wakeup_for_due_retry(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker()
    shop.world.faults[outside.AssessRisk] = [Transient("later", retry_after_s=60.0)]
    shop.wake(worker, "o1")
    drive(shop, lambda: bool(shop.world.calls) and [row.state for row in shop.store.runs()] == ["ready"])
    sent = WakeUpRecorder()
    relay(shop, sent).poll()
    assert sent.pairs == []
    expedite_runs(shop)
    relay(shop, sent).poll()
    assert sent.pairs == [("risk", "o1")]


def test_sends_wakeup_for_due_timer(shop: PostgresPipeline) -> None:
    sent = WakeUpRecorder()
    shop.store.enqueue_missing([DesiredJob(JobKey("o1", Step.EXPIRE), shop.store.now() + HOUR)])
    relay(shop, sent).poll()
    assert sent.pairs == []
    expedite_runs(shop)
    relay(shop, sent).poll()
    assert sent.pairs == [("expire", "o1")]


@pytest.mark.parametrize("how", ["owner row deleted", "lease expired", "liveness lock lost"])
def test_sends_wakeups_for_jobs_of_dead_worker(shop: PostgresPipeline, how: str) -> None:
    shop.place("o1")
    holder = shop.store.register("doomed", HOUR)
    claim_due(shop.store, 100, list(Step), holder)
    sent = WakeUpRecorder()
    relay(shop, sent).poll()
    assert sent.pairs == []
    match how:
        case "owner row deleted":
            shop.store.sql("DELETE FROM holders")
        case "lease expired":
            shop.store.sql("UPDATE holders SET expires_at = clock_timestamp()")
        case _:
            shop.store.abandon(holder)
            count_liveness_locks = (
                "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND classid = 7302 AND granted"
            )
            await_that(lambda: shop.store.sql(count_liveness_locks) == [(0,)], "the server noticed")
    pending = loop_until(lambda: bool(sent.pairs))
    with capture_logs() as logs:
        while pending():
            relay(shop, sent).poll()
    assert sent.pairs == [("risk", "o1")]
    assert [(entry["log_level"], entry["runs"]) for entry in logs] == [("warning", 1)]


def test_polls_again_immediately_after_full_batch(shop: PostgresPipeline) -> None:
    shop.place(*[f"o{number}" for number in range(7)])
    expedite_runs(shop)
    sent = WakeUpRecorder()
    instance = relay(shop, sent)
    assert [instance.poll(), instance.poll(), instance.poll()] == [True, True, False]
    assert len(set(sent.pairs)) == 7
    assert instance.wakeups_sent == 7


def test_sends_nothing_to_backlogged_queue(shop: PostgresPipeline) -> None:
    shop.place("o1")
    expedite_runs(shop)
    sent = WakeUpRecorder()
    assert not relay(shop, sent, backlog=50).poll()
    assert sent.pairs == []
    relay(shop, sent, backlog=49).poll()
    assert sent.pairs == [("risk", "o1")]


def test_backlog_of_one_step_does_not_delay_others(shop: PostgresPipeline) -> None:
    shop.place("o1")
    shop.place("o2")
    shop.store.sql("UPDATE step_runs SET step = 'label', part = 1 WHERE order_id = 'o2'")
    expedite_runs(shop)
    sent = WakeUpRecorder()
    Relay(shop.store, sent, lambda step: 1_000 if step == "risk" else 0, FAST_SETTINGS).poll()
    assert sent.pairs == [("label", "o2")]


def test_requeues_orphans_despite_backlog(shop: PostgresPipeline) -> None:
    shop.place("o1")
    claim_due(shop.store, 100, list(Step), shop.store.register("doomed", HOUR))
    shop.store.sql("DELETE FROM holders")
    relay(shop, WakeUpRecorder(), backlog=1_000).poll()
    assert [row.state for row in shop.store.runs()] == ["ready"]


def test_backs_off_during_broker_or_store_outage(shop: PostgresPipeline) -> None:
    shop.place("o1")
    expedite_runs(shop)
    sent = WakeUpRecorder()
    errors: list[Exception] = [BrokerUnavailable("away"), StoreUnavailable("away"), BrokerUnavailable("away")]
    depth_checks: list[int] = []

    def backlog(step: str) -> None:
        depth_checks.append(1)
        if errors:
            raise errors.pop(0)

    instance = Relay(shop.store, sent, backlog, FAST_SETTINGS)
    thread = threading.Thread(target=instance.run)
    with capture_logs() as logs:
        thread.start()
        await_that(lambda: bool(sent.pairs))
        instance.stop()
        thread.join(10)
    assert not thread.is_alive()
    assert [entry["failures"] for entry in logs if entry["event"] == "relay poll failed; will retry"] == [1, 2, 3]
    assert sent.pairs == [("risk", "o1")]


def test_resends_wakeups_after_publish_failure(shop: PostgresPipeline) -> None:
    shop.place("o1")
    expedite_runs(shop)
    sent = WakeUpRecorder()
    sent.fail = fail
    with pytest.raises(BrokerUnavailable):
        relay(shop, sent).poll()
    sent.fail = lambda: None
    expedite_runs(shop)
    relay(shop, sent).poll()
    assert sent.pairs == [("risk", "o1")]


def test_deletes_long_expired_lease_owners(shop: PostgresPipeline) -> None:
    shop.store.register("old", HOUR)
    shop.store.sql("UPDATE holders SET expires_at = clock_timestamp() - interval '2 h'")
    relay(shop, WakeUpRecorder()).poll()
    assert shop.store.sql("SELECT count(*) FROM holders") == [(0,)]


def test_publish_failure_after_commit_is_only_logged() -> None:
    sent = WakeUpRecorder()
    sent.fail = fail
    with capture_logs() as logs:
        best_effort(sent)([("risk", "o1")])
    assert [(entry["log_level"], entry["wake_ups"]) for entry in logs] == [("warning", 1)]


def test_empty_batch_does_not_contact_broker() -> None:
    sent = WakeUpRecorder()
    sent.fail = fail
    with capture_logs() as logs:
        best_effort(sent)([])
    assert logs == []


def test_sleeps_until_next_job_is_due(shop: PostgresPipeline) -> None:
    instance = Relay(shop.store, WakeUpRecorder(), lambda _step: None, FAST_SETTINGS, listener=SilentAppendListener())
    assert instance._poll_unless_idle() == MAX_SLEEP_S, "there is nothing to do"
    shop.store.enqueue_missing([DesiredJob(JobKey("o1", Step.EXPIRE), shop.store.now() + HOUR)])
    assert instance._poll_unless_idle() == MAX_SLEEP_S
    shop.store.sql("UPDATE step_runs SET wake_at = clock_timestamp() + interval '3 s'")
    assert instance._poll_unless_idle() <= 3.0
    expedite_runs(shop)
    assert instance._poll_unless_idle() < 0.01, "something is due"
    instance.pause(frozenset({Step.EXPIRE}))
    assert instance._poll_unless_idle() == MAX_SLEEP_S, "no worker can claim the job"


def test_keeps_polling_while_a_job_is_claimed(shop: PostgresPipeline) -> None:
    shop.place("o1")
    claim_due(shop.store, 100, list(Step), shop.store.register("doomed", HOUR))
    assert (
        Relay(
            shop.store, WakeUpRecorder(), lambda _step: None, FAST_SETTINGS, listener=SilentAppendListener()
        )._poll_unless_idle()
        < 0.01
    )


def test_sends_wakeups_without_append_notifications(shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_SLEEP_S", 0.01)
    sent = WakeUpRecorder()
    instance = Relay(
        shop.store, sent, lambda _step: None, RelaySettings(interval_s=0.001), listener=SilentAppendListener()
    )
    thread = threading.Thread(target=instance.run)
    thread.start()
    shop.place("o1")
    expedite_runs(shop)
    await_that(lambda: sent.pairs == [("risk", "o1")])
    instance.stop()
    thread.join(10)
    assert not thread.is_alive()
