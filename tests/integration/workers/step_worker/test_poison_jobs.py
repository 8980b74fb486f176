"""Tests that jobs that crash the worker are identified, isolated and eventually dead-lettered."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from orderwright.application.pipeline.engine.retry import MAX_CRASHES
from orderwright.domain import outside
from orderwright.domain.process import StepFailed
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.relay.relay import Relay
from tests.kit.contracts.store_helpers import claim_due
from tests.kit.shop.pipeline import PostgresPipeline, drive, expedite_runs, loop_until, running_workers, step_once
from tests.kit.waiting import await_that
from tests.kit.worker_fakes import FakeBreakers

NO_DELAY = timedelta(0)
MAKE_OVERDUE = "due_at = due_at - interval '1 h', wake_at = wake_at - interval '1 h'"


def crash(shop: PostgresPipeline, *orders: str, times: int = 2) -> None:
    """Simulate workers that crash while holding the runs of these orders."""
    for _ in range(times):
        holder = shop.store.register("doomed", timedelta(hours=1))
        claim_due(shop.store, len(orders), list(Step), holder) or shop.store.claim_suspect(list(Step), holder)
        shop.store.sql("DELETE FROM holders WHERE id = %s", holder.id)
        assert shop.store.requeue_orphans(thorough=True) == len(orders)
        expedite_runs(shop)


def test_suspected_job_waits_for_in_flight_jobs_to_finish(shop: PostgresPipeline) -> None:
    shop.place("good", "bad")
    shop.store.sql("UPDATE step_runs SET due_at = due_at + interval '30 min' WHERE order_id = 'bad'")
    worker = shop.worker(threads=1, sweep=NO_DELAY, steps=frozenset({Step.RISK}))
    calling, unblock = threading.Event(), threading.Event()

    def block_call() -> None:
        calling.set()
        assert unblock.wait(30)

    shop.world.after_call[outside.AssessRisk] = block_call
    shop.wake(worker, "good")
    with running_workers(worker):
        await_that(calling.is_set)
        shop.store.sql(f"UPDATE step_runs SET crashes = 2, {MAKE_OVERDUE} WHERE order_id = 'bad'")
        await_that(lambda: not worker.loop._claims.may_continue_orders(), "the worker stops claiming")
        shop.place("late")
        shop.wake(worker, "late")
        assert {key.order_id for key in worker.loop.in_flight.held} == {"good"}
        unblock.set()
        await_that(lambda: "RiskAssessed" in shop.event_types("bad"))
        await_that(lambda: "RiskAssessed" in shop.event_types("late"), "normal work resumes")


def test_suspected_jobs_execute_one_at_a_time(shop: PostgresPipeline) -> None:
    shop.place("s1", "s2", "s3", "other")
    crash(shop, "s1", "s2", "s3")
    worker = shop.worker(sweep=NO_DELAY, steps=frozenset({Step.RISK}))
    shop.wake(worker, "other")
    snapshots: list[set[str]] = []
    pending = loop_until(
        lambda: all("RiskAssessed" in shop.event_types(order_id) for order_id in ("s1", "s2", "s3", "other"))
    )
    while pending():
        step_once(worker)
        snapshots.append({key.order_id for key in worker.loop.in_flight.held})
    assert {len(held) for held in snapshots if held & {"s1", "s2", "s3"}} <= {0, 1}


def test_suspected_job_probes_breaker_when_no_other_job_waits(shop: PostgresPipeline) -> None:
    shop.place("bad")
    crash(shop, "bad")
    breakers = FakeBreakers("risk")
    worker = shop.worker(sweep=NO_DELAY, breakers=breakers)
    pending = loop_until(lambda: "RiskAssessed" in shop.event_types("bad"))
    while pending():
        breakers.grants = 1
        step_once(worker)
        assert len(worker.loop.in_flight) <= 1


def test_crash_count_resets_when_worker_survives(shop: PostgresPipeline) -> None:
    shop.place("s1")
    crash(shop, "s1")
    worker = shop.worker(sweep=NO_DELAY)
    shop.world.faults[outside.AssessRisk] = [TimeoutError("anything")]
    pending = loop_until(lambda: [row.state for row in shop.store.runs()] == ["ready"] and bool(shop.world.calls))
    while pending():
        step_once(worker)
    [row] = shop.store.runs()
    assert (row.crashes, row.attempts) == (0, 1)


def test_job_is_dead_lettered_after_too_many_crashes(shop: PostgresPipeline) -> None:
    shop.place("s1")
    crash(shop, "s1", times=MAX_CRASHES + 1)
    drive(shop, lambda: bool(shop.store.dead_letters()), shop.worker(sweep=NO_DELAY))
    assert shop.world.calls == []
    [failed] = [recorded.event for recorded in shop.store.read_orders(["s1"]) if isinstance(recorded.event, StepFailed)]
    assert "workers crashed while processing this job" in failed.reason
    assert failed.unknown


@contextmanager
def crashing_workers(shop: PostgresPipeline, mode: str) -> Iterator["subprocess.Popen[str]"]:
    """Start the crashing-worker launcher in its own process group. It forks one worker per input line."""
    command = [sys.executable, "-m", "tests.integration.workers.step_worker.crashing_workers", shop.store._dsn, mode]
    pipe, devnull = subprocess.PIPE, subprocess.DEVNULL
    with subprocess.Popen(command, stdin=pipe, stdout=devnull, text=True, start_new_session=True) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def spawn_worker(process: "subprocess.Popen[str]", count: int = 1) -> None:
    assert process.stdin is not None
    process.stdin.write("another\n" * count)
    process.stdin.flush()


def test_poison_order_does_not_affect_other_orders(shop: PostgresPipeline) -> None:
    healthy = [f"o{number}" for number in range(49)]
    shop.place("poison", *healthy)
    expedite_runs(shop)
    with crashing_workers(shop, "poison") as process:
        spawn_worker(process, MAX_CRASHES + 2)
        await_that(lambda: bool(shop.store.dead_letters()), "the poison order is dead-lettered")
        await_that(
            lambda: all("RiskAssessed" in shop.event_types(order_id) for order_id in healthy), "other orders continue"
        )
    [dead_letter] = shop.store.dead_letters()
    assert dead_letter.order_id == "poison"
    assert f"{MAX_CRASHES + 1} times" in dead_letter.reason
    assert shop.event_types("poison") == ["OrderPlaced", "StepFailed"]
    assert all(shop.event_types(order_id).count("RiskAssessed") == 1 for order_id in healthy)
    assert {(row.attempts, row.crashes) for row in shop.store.runs() if row.key.order_id != "poison"} == {(0, 0)}


def test_the_work_of_a_killed_process_is_taken_over_within_a_second(shop: PostgresPipeline) -> None:
    """Use the median of three measurements to tolerate a busy machine."""
    successor = shop.worker(sweep=timedelta(hours=1), steps=frozenset({Step.RISK}))
    step_once(successor)  # after the initial sweep, it only reacts to wake-ups
    with running_workers(successor), crashing_workers(shop, "hang") as process:
        elapsed_s = sorted(_take_over(shop, process, order_id) for order_id in ("o1", "o2", "o3"))
    assert elapsed_s[1] < 1.0


def _take_over(shop: PostgresPipeline, process: "subprocess.Popen[str]", order_id: str) -> float:
    """Return the seconds from killing the order's worker until another worker completes the run."""
    is_claimed = shop.store.faults.blocked["claim_next"] = threading.Event()  # the successor may still have a wake-up
    shop.place(order_id)
    expedite_runs(shop)
    spawn_worker(process)
    owner = "SELECT h.name FROM holders h JOIN step_runs r ON r.holder = h.id WHERE r.order_id = %s"
    await_that(lambda: bool(shop.store.sql(owner, order_id)), "a worker claims the order")
    [(name,)] = shop.store.sql(owner, order_id)
    is_claimed.set()
    relay = Relay(shop.store, shop.send_wakeups, lambda _step: None)
    relay_thread = threading.Thread(target=relay.run)
    relay_thread.start()
    os.kill(int(name.removeprefix("doomed ")), signal.SIGKILL)
    killed_at = time.monotonic()
    await_that(lambda: "RiskAssessed" in shop.event_types(order_id))
    elapsed_s = time.monotonic() - killed_at
    relay.stop()
    relay_thread.join(10)
    return elapsed_s


def test_job_that_crashes_dead_lettering_is_quarantined_without_loading(shop: PostgresPipeline) -> None:
    shop.place("bad", "good")
    shop.store.sql(f"UPDATE step_runs SET crashes = {MAX_CRASHES + 4}, {MAKE_OVERDUE} WHERE order_id = 'bad'")
    worker = shop.worker(sweep=NO_DELAY)
    shop.wake(worker, "good")
    drive(shop, lambda: [dead_letter.order_id for dead_letter in shop.store.dead_letters()] == ["bad"])
    assert "bad" not in worker.loop.batch.orders, "the order must not be loaded"
    events = [recorded.event for recorded in shop.store.read({"process-bad": 0})]
    assert [type(event) for event in events] == [StepFailed]
