"""Concurrent external calls each send their own order's `traceparent`, in greenlets and in threads."""

import re
import threading
from contextlib import closing

import pytest

from orderwright.application.pipeline.engine.order_runner import Call
from orderwright.application.pipeline.engine.telemetry import Telemetry
from orderwright.domain.errors import Unavailable
from orderwright.domain.outside import VoidPayment
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.infrastructure.gateways.connection_pool import ConnectionPool
from orderwright.infrastructure.monitoring.tracing import OtlpTracer
from orderwright.workers.step_worker.service_calls import CallDispatcher
from tests.kit.servers.otlp import otlp_receiver
from tests.kit.servers.scripted_server import http_response, scripted_server
from tests.kit.waiting import await_that

TRACEPARENTS = {
    "first": f"00-{'1' * 32}-{'a' * 16}-01",
    "second": f"00-{'2' * 32}-{'b' * 16}-01",
    "unsampled": f"00-{'3' * 32}-{'c' * 16}-00",
    "untraced": "",
}
in_greenlets_and_threads = pytest.mark.parametrize("cooperative", [frozenset({"payment"}), frozenset()])


def sent_headers(telemetry, cooperative):
    """Make two requests per order. Return the header of the second, which is sent after all calls have started."""
    all_started, headers, responses = threading.Barrier(len(TRACEPARENTS), timeout=30), {}, []

    def serve(peer):
        while head := peer.read_request().decode():
            headers[head.split()[1][1:]] = "".join(re.findall(r"traceparent: (\S+)", head))
            all_started.wait()
            peer.send(http_response())

    class Gateway:
        def call(self, request, **_):
            pool.get(f"/{request.key}")
            pool.get(f"/{request.key}")
            raise Unavailable("no account for customer@example.com")

    with scripted_server(serve) as server, closing(ConnectionPool(server.url, threads=4, deadline_s=30)) as pool:
        dispatcher = CallDispatcher(
            Gateway(),
            lambda *result: responses.append(result),
            threads=4,
            telemetry=telemetry,
            cooperative_services=cooperative,
        )
        for order_id, traceparent in TRACEPARENTS.items():
            job, request = Job(JobKey(order_id, Step.VOID), 1, 1), VoidPayment(key=order_id, authorization="a")
            dispatcher.submit(Call(job, request, inquire=False, traceparent=traceparent))
        await_that(lambda: len(responses) == len(TRACEPARENTS))
        dispatcher.close()
    return headers


@in_greenlets_and_threads
def test_without_a_tracer_the_submitters_header_is_forwarded(cooperative):
    assert sent_headers(Telemetry(), cooperative) == TRACEPARENTS


@in_greenlets_and_threads
def test_each_request_names_its_own_exported_span(cooperative):
    with otlp_receiver() as receiver:
        with closing(OtlpTracer(f"{receiver.url}/v1/traces")) as tracer:
            headers = sent_headers(Telemetry(tracer=tracer), cooperative)
        await_that(lambda: receiver.spans("first") and receiver.spans("second"))
    for order_id in ("first", "second"):
        [span] = receiver.spans(order_id)
        assert TRACEPARENTS[order_id] == f"00-{span.trace_id}-{span.parent_id}-01"
        assert headers[order_id] == f"00-{span.trace_id}-{span.span_id}-01"
        assert (span.name, span.attributes["error.type"]) == ("payment void", "Unavailable")
    assert re.fullmatch(r"00-3{32}-\w{16}-00", headers["unsampled"])
    assert (headers["untraced"], receiver.spans("untraced"), receiver.spans("unsampled")) == ("", [], [])
    assert b"customer@" not in b"".join(receiver.bodies)
