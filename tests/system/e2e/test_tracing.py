"""Real processes export each order's spans over OTLP, in the trace of its submitter."""

import json
from contextlib import ExitStack

import psycopg
from opentelemetry.sdk.trace import TracerProvider

from orderwright import Client, OrderProducer, outbox
from tests.kit.program import order_file, order_line
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.otlp import otlp_receiver
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

CHECKOUT = TracerProvider().get_tracer("checkout")
SPANS = {"submit order", "risk risk", "payment authorize", "step allocate", "carrier label", "step label", "step close"}


def test_traces_continue_from_every_entry_point(program, simulator, database, tmp_path, monkeypatch):
    program.call("stock", "receive", "MAIN", "TEA", "100", "--delivery", "D-1")
    simulator.behave(faults_of={"label": {"unavailable": 1.0}})
    with ExitStack() as stack:
        receiver = stack.enter_context(otlp_receiver())
        settings = {
            "DATABASE_URL": database,
            "ORDERWRIGHT_OTLP_ENDPOINT": receiver.url,
            "OTEL_BSP_SCHEDULE_DELAY": "100",
        }
        program.environment |= {
            **settings,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_OUTBOX_URL": database,
        }
        monkeypatch.chdir(tmp_path)
        for name, value in settings.items():
            monkeypatch.setenv(name, value)
        shop = stack.enter_context(psycopg.connect(database, autocommit=True))
        outbox.create_table(shop)
        processes = [stack.enter_context(program.running(role)) for role in ("intake", "relay")]
        token, port = program.call("tokens", "create", "shop", "--scope=submit").out.strip(), reserve_port()
        processes.append(stack.enter_context(program.running("web", "--serve=api", f"--port={port}")))
        processes[-1].await_output("listening")
        submitters = {
            "client": stack.enter_context(Client.connect()).submit,
            "http": stack.enter_context(Client.connect(f"http://127.0.0.1:{port}", token=token)).submit,
            "outbox": lambda order: outbox.submit(shop, order),
            "producer": stack.enter_context(OrderProducer.connect()).submit,
            "queue": stack.enter_context(OrderProducer.connect("pgmq://")).submit,
        }
        parents = {}
        for name, submit in submitters.items():
            with CHECKOUT.start_as_current_span("checkout") as checkout:
                submit(order_line(0, order_id=name))
            context = checkout.get_span_context()
            parents[name] = f"{context.trace_id:032x}", f"{context.span_id:016x}"
        program.call("submit", str(order_file(tmp_path / "orders.jsonl", 1)))
        await_that(lambda: receiver.spans("A-0"))
        parents["A-0"] = receiver.spans("A-0")[0].trace_id, ""  # the CLI has no trace, so it starts one

        with program.running("worker") as worker:
            worker.await_output("job will be retried")
            retry = next(json.loads(line) for line in worker.stop().err.splitlines() if "will be retried" in line)
        assert retry["trace_id"] == parents[retry["order_id"]][0]
        simulator.reset()
        processes.append(stack.enter_context(program.running("worker")))
        for order_id, parent in parents.items():
            check_trace(receiver, order_id, parent)
        assert not [text for text in (b"Berlin", b"Street 1", b"tok_1") if text in b"".join(receiver.bodies)]

        assert [process.stop().code for process in processes] == [0] * len(processes)
        exports = len(receiver.bodies)
        assert program.call("replay").code == 0
        assert len(receiver.bodies) == exports


def check_trace(receiver, order_id, parent):
    await_that(lambda: {span.name for span in receiver.spans(order_id)} >= SPANS, lambda: receiver.spans(order_id))
    root, *children = sorted(receiver.spans(order_id), key=lambda span: span.name != "submit order")
    assert (root.trace_id, root.parent_id) == parent, order_id
    assert root.attributes["service.name"] == "orderwright"
    assert {(span.trace_id, span.parent_id) for span in children} == {(root.trace_id, root.span_id)}
    assert [span.name for span in children].count("step allocate") == 1  # although a second worker loaded the order


def test_orders_are_processed_while_the_collector_is_down(program, simulator, tmp_path):
    program.call("stock", "receive", "MAIN", "TEA", "1", "--delivery", "D-1")
    program.environment["ORDERWRIGHT_OTLP_ENDPOINT"] = f"http://{CLOSED_ADDRESS}"
    with program.running("worker", "--gateway-url", simulator.url) as worker:
        assert program.call("submit", str(order_file(tmp_path / "orders.jsonl", 1))).code == 0
        await_that(lambda: simulator.summary()["captured"] == {"EUR": 500})
        assert worker.stop().code == 0
