"""The standard OpenTelemetry variables either take effect or cause a warning."""

from contextlib import ExitStack

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap.monitoring import Monitoring
from orderwright.infrastructure.monitoring.tracing_environment import traces_url
from tests.kit.logs import capture_logs
from tests.kit.servers.otlp import otlp_receiver

SETTING, FROM_SETTING = "http://setting.example", "http://setting.example/v1/traces"
BASE = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://base.example/otlp/"}
FROM_BASE = "http://base.example/otlp/v1/traces"
TRACES = {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://traces.example/spans"}
GRPC = {"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}


@pytest.mark.parametrize(
    ("setting", "variables", "url", "unsupported"),
    [
        ("", {}, "", []),
        ("", GRPC, "", []),
        (FROM_SETTING, {"OTEL_TRACES_EXPORTER": ""}, FROM_SETTING, []),
        ("", BASE, FROM_BASE, []),
        (SETTING, BASE, FROM_SETTING, []),
        (SETTING, BASE | TRACES, "http://traces.example/spans", []),
        (SETTING, TRACES | {"OTEL_TRACES_EXPORTER": "None"}, "", []),
        (SETTING, GRPC | {"OTEL_SDK_DISABLED": "true"}, "", []),
        ("", BASE | GRPC, "", ["OTEL_EXPORTER_OTLP_PROTOCOL"]),
        (SETTING, TRACES | GRPC, FROM_SETTING, ["OTEL_EXPORTER_OTLP_PROTOCOL"]),
        ("", BASE | GRPC | {"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "http/protobuf"}, FROM_BASE, []),
        ("", BASE | {"OTEL_TRACES_EXPORTER": "console"}, "", ["OTEL_TRACES_EXPORTER"]),
        ("", BASE | {"OTEL_TRACES_EXPORTER": "console, otlp"}, FROM_BASE, ["OTEL_TRACES_EXPORTER"]),
        ("", {"OTEL_TRACES_EXPORTER": "otlp"}, "", ["OTEL_TRACES_EXPORTER"]),
        ("", {"OTEL_EXPORTER_OTLP_ENDPOINT": "base.example:4317"}, "", ["OTEL_EXPORTER_OTLP_ENDPOINT"]),
        (SETTING, {"OTEL_PROPAGATORS": "b3"}, FROM_SETTING, ["OTEL_PROPAGATORS"]),
        (SETTING, {"OTEL_PROPAGATORS": "tracecontext,baggage"}, FROM_SETTING, []),
    ],
)
def test_the_setting_and_the_variables_determine_the_url(setting, variables, url, unsupported):
    with capture_logs() as logs:
        assert traces_url(setting, variables) == url
    assert [entry["name"] for entry in logs] == unsupported


@pytest.mark.parametrize(
    ("variables", "spans"),
    [({}, 1), ({"OTEL_TRACES_EXPORTER": "none"}, 0), ({"OTEL_BSP_MAX_QUEUE_SIZE": "0"}, 0)],
)
def test_an_endpoint_variable_enables_tracing_and_an_invalid_value_stops_no_order(monkeypatch, variables, spans):
    with otlp_receiver() as receiver:
        for name, value in {"OTEL_EXPORTER_OTLP_ENDPOINT": receiver.url, **variables}.items():
            monkeypatch.setenv(name, value)
        with ExitStack() as stack:
            stack.enter_context(Monitoring(load({})[0], stack).submission_tracer()({"A": ""}))
        assert len(receiver.spans("A")) == spans
