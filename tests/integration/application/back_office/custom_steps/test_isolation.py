"""Custom steps in a threaded worker on PostgreSQL: isolation, limits, dead letters, breakers, metrics and traces."""

import json
import threading
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace

import pytest
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from prometheus_client import CollectorRegistry
from typer.testing import CliRunner

from orderwright import CustomStep, StepResult
from orderwright.application.back_office.orders.commands import CancelOrder
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.pipeline.engine.telemetry import Telemetry
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime, process_config, processes
from orderwright.entrypoints.bootstrap.monitoring import Monitoring
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.client.client import Client
from orderwright.infrastructure.gateways.inprocess import StatelessServices
from orderwright.infrastructure.monitoring import tracing
from orderwright.infrastructure.monitoring.worker_metrics import PrometheusWorkerMetrics
from orderwright.workers.step_worker import service_calls
from tests.kit.orders import order_document
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

SETTINGS = {"broker_url": "memory://", "sweep_s": 0.1, "backoff_s": 0.01, "backoff_cap_s": 0.01, "retry_share": 1}
SETTINGS |= {"call_deadline_s": 600, "lease_s": 600}  # on a slow machine, the worker must keep a hanging call
ORDER = order_document("o1", {"sku": "CUP", "quantity": 1, "amount": 995}, shipping=0, customer_id=None)


class Installation:
    """A worker with the steps `erp` and `approval`. An order's tags select its steps and their behavior."""

    def __init__(self, database, monkeypatch, stack):
        self.database, self.monkeypatch, self.stack = database, monkeypatch, stack
        self.calls, self.hanging, self.gate = [], [], threading.Event()
        self.is_broken = True

    def start(self, *, concurrency=None, undo=None, cooperative=False, **values):
        for name in ("erp", "approval"):
            step = CustomStep(
                name, before="allocate", run=self.run, undo=undo, when=self.when(name), concurrency=concurrency
            )
            self.monkeypatch.setitem(globals(), name, step)
        steps = [f"{__name__}:erp", f"{__name__}:approval"]
        self.monkeypatch.setenv("ORDERWRIGHT_DATABASE_URL", self.database)
        self.monkeypatch.setenv("ORDERWRIGHT_BROKER_URL", "memory://")
        self.monkeypatch.setenv("ORDERWRIGHT_CUSTOM_STEPS", ",".join(steps))
        self.runtime = self.stack.enter_context(Runtime(load(SETTINGS | values)[0]))
        self.client = Client.from_runtime(self.runtime, by="test")
        self.client.execute(ReceiveStock("MAIN", "CUP", 1000, delivery="D-1"))
        gateways = replace(StatelessServices().gateways(), cooperative_services=frozenset(["risk"] * cooperative))
        process = processes.step_worker(self.runtime, gateways=gateways)
        self.worker = process.worker
        self.thread = threading.Thread(target=process.run, daemon=True)
        self.thread.start()
        for action in (self.client.close, lambda: self.thread.join(30), process.stop, self.gate.set):
            self.stack.callback(action)

    def when(self, name):
        def applies(order):
            if "when-hangs" in order.tags:
                self.hang(order.order_id)
            if "when-fails" in order.tags:
                raise KeyError("region")
            return name in order.tags

        return applies

    def run(self, order, key):
        self.calls.append(key)
        if "hangs" in order.tags:
            self.hang(order.order_id)
        if "fails" in order.tags and self.is_broken:
            raise ValueError("unknown cost center")
        return StepResult.refused("no credit") if "refused" in order.tags else StepResult.done()

    def hang(self, order_id):
        self.hanging.append(order_id)
        self.gate.wait()

    def submit(self, prefix, *tags, count=1):
        order_ids = [f"{prefix}{number}" for number in range(count)]
        list(self.client.submit_many([ORDER | {"order_id": order_id, "tags": tags} for order_id in order_ids]))
        return order_ids

    def await_delivery(self, order_ids):
        for order_id in order_ids:
            await_that(lambda: self.client.get_order(order_id).outcome == "delivered", order_id, interval_s=0.05)  # noqa: B023

    def await_other_orders(self):
        self.await_delivery([*self.submit("plain", count=3), *self.submit("approval", "approval", count=3)])

    def await_dead_letters(self, count):
        await_that(lambda: len(self.runtime.storage.store().dead_letters()) == count, interval_s=0.05)
        return {row["order_id"]: row for row in json.loads(cli("dlq", "list", "-o", "json"))}

    def await_item(self, condition):
        """Return the only needs-attention item, from the same read in which it met the condition."""
        items = []

        def is_listed():
            items[:] = self.runtime.queries.attention.page().items
            return len(items) == 1 and condition(items[0])

        await_that(is_listed, lambda: items)
        return items[0]

    def breaker(self, name):
        return self.runtime.breakers.control().view([name])[0].state

    def waiting_jobs(self, name):
        return self.runtime.breakers.control().view([name])[0].waiting


@pytest.fixture
def site(database, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    with ExitStack() as stack:
        # By default, the worker would log to standard output, from which `cli` reads a command's result.
        yield Installation(database, monkeypatch, stack)


def cli(*arguments):
    result = CliRunner().invoke(app, list(map(str, arguments)), catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout if "json" in arguments else result.output


def test_a_hanging_call_delays_only_its_own_order(site):
    site.start()
    stuck = site.submit("stuck", "erp", "hangs")
    await_that(lambda: site.hanging)
    site.await_delivery(site.submit("erp", "erp", count=3))
    assert site.client.get_order(stuck[0]).steps[0].status == "running"
    site.gate.set()
    site.await_delivery(stuck)


def test_a_hanging_service_is_limited_to_its_concurrency_and_delays_no_other_order(site):
    site.start(concurrency=2, in_flight=12, batch=4)
    stuck = site.submit("stuck", "erp", "hangs", count=20)  # more than the worker can hold
    await_that(lambda: len(site.hanging) >= 2)
    site.await_other_orders()
    assert len(site.hanging) == 2
    site.gate.set()
    site.await_delivery(stuck)


def test_a_failing_service_opens_only_its_own_breaker(site):
    site.start(breaker_minimum_calls=4, breaker_open_s=600)
    stuck = site.submit("stuck", "erp", "fails", count=6)
    await_that(lambda: site.breaker("step:erp") == "open")
    site.await_other_orders()
    await_that(lambda: site.waiting_jobs("step:erp") == len(stuck))
    rows = json.loads(cli("breakers", "list", "-o", "json"))
    assert [row["dependency"] for row in rows if row["state"] != "closed"] == ["step:erp"]
    assert "the circuit breaker for the custom step erp is open" in cli("orders", "show", stuck[0])
    assert "calls failed" in cli("breakers", "history", "step:erp")

    site.is_broken = False
    cli("breakers", "close", "step:erp", "--reason", "repaired")
    site.await_delivery(stuck)


def test_the_item_of_an_open_breaker_leads_to_the_error_of_a_bug(site):
    site.start(breaker_minimum_calls=4, breaker_open_s=0.6)
    stuck = site.submit("stuck", "erp", "fails", count=6)
    item = site.await_item(lambda item: len(item.actions) == 2)
    assert item.actions[1].order_id in stuck
    assert "unknown cost center" in cli(*item.actions[1].command.split()[1:])


def test_an_operator_can_open_the_breaker_of_a_step_that_was_never_called(site):
    site.start()
    cli("breakers", "open", "step:erp", "--reason", "maintenance")
    await_that(lambda: "step:erp" in site.worker.calls._breakers.limited())
    stuck = site.submit("stuck", "erp")
    site.await_other_orders()
    assert not [key for key in site.calls if ":erp:" in key]
    cli("breakers", "auto", "step:erp", "--reason", "finished")
    site.await_delivery(stuck)


def test_a_skipped_undo_does_not_wait_for_the_steps_open_breaker(site):
    site.start(undo=site.run)
    [order_id] = site.submit("refused", "erp", "refused")
    await_that(lambda: [step.status for step in site.client.get_order(order_id).steps] == ["refused"])
    cli("breakers", "open", "step:erp", "--reason", "maintenance")
    await_that(lambda: "step:erp" in site.worker.calls._breakers.limited())
    cli("steps", "retry", order_id, "erp")
    site.client.execute(CancelOrder(order_id))
    cli("steps", "skip", order_id, "erp", "--reason", "undone by hand")
    await_that(lambda: site.client.get_order(order_id).outcome == "cancelled")
    assert site.calls == [f"{order_id}:step:erp:1"]


def test_a_person_hears_of_an_open_breaker_although_it_delays_the_steps_timeout(site):
    site.start()
    cli("breakers", "open", "step:erp", "--reason", "maintenance")
    await_that(lambda: "step:erp" in site.worker.calls._breakers.limited())
    site.submit("stuck", "erp", count=2)
    site.await_other_orders()
    await_that(lambda: site.waiting_jobs("step:erp") == 2)
    [item] = json.loads(cli("attention", "list", "-o", "json"))
    assert item["problem"].startswith("The step:erp breaker is forced open")
    assert item["problem"].endswith("2 jobs waiting")


def test_an_order_that_always_fails_gets_a_dead_letter_that_names_the_step_and_the_error(site):
    site.start(retries={"step": {"attempts": 2}})
    site.submit("bad", "erp", "fails", count=2)
    letters = site.await_dead_letters(2)
    site.await_delivery(site.submit("erp", "erp", count=3))
    assert Counter(site.calls)["bad0:step:erp:1"] == 2
    first, second = letters["bad0"], letters["bad1"]
    assert first["reason"].startswith("Transient: `run` of the step erp raised ValueError at test_isolation.py:")
    assert first["reason"].endswith(": [encrypted note]")
    shown = cli("dlq", "show", first["id"])
    assert "unknown cost center" in shown
    assert all(
        text in shown for text in ("would run the step erp", "failed to run the step erp", "steps skip bad0 erp")
    )

    assert "orderwright steps skip bad1 erp" in cli("dlq", "discard", second["id"], "--reason", "hopeless")
    cli("steps", "skip", "bad1", "erp", "--reason", "entered by hand")
    site.is_broken = False
    assert "run the step erp" in cli("dlq", "retry", first["id"], "--reason", "cost center added")
    site.await_delivery(["bad0", "bad1"])
    assert Counter(site.calls)["bad0:step:erp:1"] == 3


def test_late_calls_do_not_end_the_worker_if_they_return(site, monkeypatch):
    monkeypatch.setattr(process_config, "CALL_GRACE_S", 0.5)
    monkeypatch.setattr(service_calls, "MAX_HUNG_PER_SLOT", 2)
    site.start(call_deadline_s=0.1, call_threads=1, retries={"step": {"attempts": 1}})
    for count in (1, 2):
        [order_id] = site.submit(f"late{count}-", "erp", "hangs")
        await_that(lambda: sum(thread.name == "step:erp" for thread in threading.enumerate()) == 2)
        site.gate.set()
        site.await_delivery([order_id])
        await_that(lambda: sum(thread.name == "step:erp" for thread in threading.enumerate()) == 1)
        site.gate.clear()
    site.await_delivery(site.submit("erp", "erp"))


def test_slow_calls_that_succeed_do_not_open_the_breaker(site):
    site.start(breaker_minimum_calls=2, breaker_slow_call_s=0.5, breaker_open_s=600)
    slow = site.submit("slow", "erp", "hangs", count=3)
    await_that(lambda: len(site.hanging) == 3)
    began = time.monotonic()
    await_that(lambda: time.monotonic() - began > 0.5)
    site.gate.set()
    site.await_delivery(slow)
    assert site.breaker("step:erp") == "closed"


@pytest.mark.parametrize("cooperative", [False, True], ids=["threads", "greenlets"])
def test_a_hanging_condition_delays_only_its_own_order(site, cooperative):
    site.start(cooperative=cooperative)
    stuck = site.submit("stuck", "when-hangs")
    await_that(lambda: site.hanging)
    site.await_other_orders()
    assert site.client.get_order(stuck[0]).status == "placed"
    site.gate.set()
    site.await_delivery(stuck)


def test_a_failing_condition_does_not_open_the_breaker_of_the_fraud_check(site):
    site.start(breaker_minimum_calls=2, breaker_open_s=600)
    site.submit("bad", "when-fails", count=3)
    assert "`when` of the step erp raised KeyError" in site.await_dead_letters(3)["bad0"]["reason"]
    assert site.breaker("risk") == "closed"
    site.await_other_orders()


def test_metrics_and_spans_carry_the_name_of_the_step(site, monkeypatch):
    registry, exporter = CollectorRegistry(), InMemorySpanExporter()
    monkeypatch.setattr(tracing, "OTLPSpanExporter", lambda _: exporter)
    tracer = tracing.OtlpTracer("")
    telemetry = Telemetry(metrics=PrometheusWorkerMetrics(registry), tracer=tracer)
    monkeypatch.setattr(Monitoring, "worker_telemetry", lambda _: telemetry)
    monkeypatch.setattr(Monitoring, "submission_tracer", lambda _: tracer.trace_submissions)
    site.start(concurrency=3)
    site.submit("refused", "erp", "refused")
    site.await_delivery(site.submit("erp", "erp"))

    labels = {"service": "step:erp", "step": "custom"}
    for outcome in ("ok", "declined"):
        await_that(lambda: registry.get_sample_value("orderwright_calls_total", labels | {"outcome": outcome}) == 1)  # noqa: B023
    assert registry.get_sample_value("orderwright_call_duration_seconds_count", labels) == 2
    assert registry.get_sample_value("orderwright_concurrency_limit", {"service": "step:erp"}) == 3
    tracer.close()
    spans = [span for span in exporter.get_finished_spans() if span.name == "step:erp custom"]
    assert [span.attributes["peer.service"] for span in spans] == ["step:erp"] * 2
