"""Calls of custom steps that outlast their time limit, their worker's lease or its shutdown, on PostgreSQL."""

import asyncio
import threading
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta

import psycopg
import pytest

from orderwright import CustomStep, StepResult
from orderwright.application.back_office.attention.health_findings import run_checks
from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap import Runtime, process_config, processes
from orderwright.entrypoints.client.client import Client
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from tests.kit.orders import order_document
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

SETTINGS = {"broker_url": "memory://", "sweep_s": 0.1, "backoff_s": 0.01, "backoff_cap_s": 0.01, "call_threads": 2}
ORDER = order_document("slow", {"sku": "CUP", "quantity": 1, "amount": 995}, shipping=0, customer_id=None)
SHORT = timedelta(milliseconds=100)
LONG = timedelta(minutes=10)


class Erp:
    """Several forms of a call that lasts until `gate` opens."""

    def __init__(self):
        self.history = []
        self.gate = threading.Event()

    def blocks(self, order, key):
        self.history.append("started")
        self.gate.wait(60)
        self.history.append("booked")
        return StepResult.done()

    async def uses_a_thread(self, order, key):
        return await asyncio.to_thread(self.blocks, order, key)

    async def leaves_a_thread(self, order, key):
        return await asyncio.wait_for(asyncio.to_thread(self.blocks, order, key), 0.2)

    async def delays_its_cancellation(self, order, key):
        booking = asyncio.create_task(self.awaits(order, key))
        try:
            return await asyncio.shield(booking)
        finally:
            await booking

    async def awaits(self, order, key):
        self.history.append("started")
        try:
            while not self.gate.is_set():  # noqa: ASYNC110 - another thread opens the gate
                await asyncio.sleep(0.01)
        except asyncio.CancelledError:
            self.history.append("cancelled")
            raise
        self.history.append("booked")
        return StepResult.done()

    def undo(self, order, key):
        self.history.append("undone")


class Installation:
    """Workers with the step `erp`, which only the order `slow` needs."""

    def __init__(self, database, monkeypatch, stack):
        self.database = database
        self.monkeypatch = monkeypatch
        self.stack = stack
        self.erp = Erp()
        self.threads = []

    def start(self, run, limit, *, undo=None, **settings):
        step = CustomStep(
            "erp",
            before="allocate",
            run=run,
            undo=undo or self.erp.undo,
            when=lambda order: order.order_id == "slow",
            call_timeout=limit,
        )
        self.monkeypatch.setitem(globals(), "erp", step)
        self.monkeypatch.setenv("ORDERWRIGHT_DATABASE_URL", self.database)
        self.monkeypatch.setenv("ORDERWRIGHT_CUSTOM_STEPS", f"{__name__}:erp")
        self.runtime = self.stack.enter_context(Runtime(load(SETTINGS | settings)[0]))
        self.store = self.runtime.storage.store()
        self.client = Client.from_runtime(self.runtime, by="test")
        self.client.execute(ReceiveStock("MAIN", "CUP", 1000, delivery="D-1"))
        self.client.submit(ORDER)
        worker = self.add_worker("first")
        await_that(lambda: self.erp.history)
        return worker

    def add_worker(self, name):
        process = processes.step_worker(self.runtime, name=name, gateways=StatelessServices().gateways())
        thread = threading.Thread(target=process.run, daemon=True)
        thread.start()
        self.threads.append(thread)
        for action in (lambda: thread.join(30), process.stop, self.erp.gate.set):
            self.stack.callback(action)
        return process.worker

    def cancel(self):
        """Wait until a worker has cancelled the units. Until then, an interrupted run is repeated."""
        self.client.execute(CancelOrder("slow"))
        await_that(lambda: all(job.key.step is not Step.CANCEL for job in self.store.runs("slow")), interval_s=0.05)

    def await_outcome(self, outcome, order_id="slow"):
        await_that(lambda: self.client.get_order(order_id).outcome == outcome, interval_s=0.05)

    def deliver_another_order(self):
        """Show that the workers have had time for every job that was due."""
        self.client.submit(ORDER | {"order_id": "other"})
        self.await_outcome("delivered", "other")

    def items(self):
        return self.runtime.queries.attention.page().items

    def sql(self, statement):
        with psycopg.connect(self.database) as connection:
            connection.execute(statement)

    def job(self):
        [job] = [job for job in self.store.runs("slow") if job.key.step is Step.CUSTOM]
        return job


@pytest.fixture
def site(database, monkeypatch):
    with ExitStack() as stack:
        yield Installation(database, monkeypatch, stack)


def await_abandonment(worker):
    await_that(lambda: worker.calls._pools["step:erp"].lost)


def test_a_coroutine_is_cancelled_at_its_limit_before_the_next_attempt(site):
    site.start(site.erp.awaits, SHORT, attempts=2)
    await_that(site.store.dead_letters, interval_s=0.05)
    assert site.erp.history == ["started", "cancelled"] * 2
    assert "no response from step:erp within" in site.store.dead_letters()[0].reason


@pytest.mark.parametrize("form", ["blocks", "uses_a_thread", "leaves_a_thread", "delays_its_cancellation"])
def test_no_worker_repeats_or_undoes_a_run_that_is_still_going(site, form):
    await_abandonment(site.start(getattr(site.erp, form), SHORT))
    site.add_worker("second")
    site.cancel()
    site.deliver_another_order()
    assert site.erp.history == ["started"]
    site.erp.gate.set()
    site.await_outcome("cancelled")
    assert site.erp.history == ["started", "booked", "undone"]


def test_a_late_result_counts(site):
    await_abandonment(site.start(site.erp.blocks, SHORT, attempts=1))
    site.erp.gate.set()
    site.await_outcome("delivered")
    assert site.erp.history == ["started", "booked"]


def test_a_steps_own_limit_replaces_the_general_one_also_for_probes(site):
    worker = site.start(site.erp.blocks, LONG)
    settings = worker.loop.settings
    assert settings.service_limits["step:erp"].timeout_s == 600
    assert process_config.worker_breaker_limits(site.runtime.settings).slow_services["step:erp"] > 600


def test_a_person_hears_of_a_run_until_it_ends(site):
    site.start(site.erp.blocks, SHORT)
    site.cancel()
    await_that(site.items, interval_s=0.05)
    [item] = site.items()
    assert (item.kind, item.order_id) == ("custom_step", "slow")
    assert item.problem == "The call to run the step erp has exceeded its time limit and is still running"
    assert "restart the process first" in item.action
    assert "refused or late steps" in [finding.check for finding in run_checks(site.runtime.queries.attention)]
    site.erp.gate.set()
    site.await_outcome("cancelled")
    assert not site.items()


def test_a_person_hears_of_an_undo_that_does_not_end(site):
    def waits(order, key):
        site.erp.history.append("pending")
        return StepResult.pending()

    site.start(waits, SHORT, undo=site.erp.blocks)
    site.cancel()
    await_that(site.items, interval_s=0.05)
    assert "undo the step erp" in site.items()[0].problem
    assert site.erp.history == ["pending", "started"]


def test_a_run_that_never_ends_does_not_block_a_job_that_must_run_alone(site):
    worker = site.start(site.erp.blocks, SHORT)
    await_that(site.items, interval_s=0.05)
    settings = worker.loop.settings
    worker.apply_settings(replace(settings, paused=frozenset({Step.RISK})))
    await_that(lambda: worker.loop.settings.paused)
    site.client.submit(ORDER | {"order_id": "suspect"})
    site.sql("UPDATE step_runs SET crashes = 2 WHERE order_id = 'suspect'")
    worker.apply_settings(settings)
    site.await_outcome("delivered", "suspect")


@pytest.mark.parametrize("limit", [SHORT, LONG], ids=["overdue", "in time"])
def test_a_worker_that_lost_its_lease_keeps_the_job_of_a_running_call(site, limit):
    worker = site.start(site.erp.blocks, limit)
    site.cancel()
    site.sql("UPDATE holders SET expires_at = clock_timestamp()")
    former = worker.lease.current.epoch
    worker.lease.renew()
    await_that(lambda: worker.lease.current_epoch() not in {None, former})
    site.add_worker("second")
    site.deliver_another_order()
    assert site.erp.history == ["started"]
    assert (site.job().holder, site.job().attempts, site.job().crashes) == (worker.lease.current.id, 1, 0)
    await_that(lambda: len(site.items()) == (limit == SHORT), interval_s=0.05)
    site.erp.gate.set()
    site.await_outcome("cancelled")
    assert site.erp.history == ["started", "booked", "undone"]


def test_a_worker_that_lost_its_lease_cancels_its_coroutines(site):
    worker = site.start(site.erp.awaits, LONG)
    site.cancel()
    site.sql("UPDATE holders SET expires_at = clock_timestamp()")
    worker.lease.renew()
    site.await_outcome("cancelled")
    assert site.erp.history == ["started", "cancelled", "undone"]


def test_a_shutdown_cancels_a_coroutine_and_returns_its_attempt(site):
    site.start(site.erp.awaits, LONG, grace_s=2).stop()
    site.threads[0].join(30)
    assert site.erp.history == ["started", "cancelled"]
    assert (site.job().state, site.job().attempts) == ("ready", 0)


def test_a_shutdown_does_not_release_the_job_of_a_running_call(site):
    site.start(site.erp.blocks, LONG, grace_s=1, lease_s=60).stop()
    site.threads[0].join(30)
    site.client.execute(CancelOrder("slow"))
    site.add_worker("second")
    site.deliver_another_order()
    assert site.erp.history == ["started"]


def test_other_workers_leave_a_disconnected_worker_time_to_reclaim_a_running_call(site):
    worker = site.start(site.erp.blocks, LONG, lease_s=600)
    site.add_worker("second")
    site.cancel()
    site.sql("UPDATE holders SET expires_at = clock_timestamp() WHERE name = 'first'")
    await_that(lambda: site.job().state == "ready")
    assert site.job().due_at > site.store.now() + timedelta(seconds=1)
    worker.lease.renew()
    await_that(lambda: site.job().state == "running")
    assert (site.job().attempts, site.job().crashes) == (1, 0)
    site.erp.gate.set()
    site.await_outcome("cancelled")
    assert site.erp.history == ["started", "booked", "undone"]
