"""The metrics endpoints' addresses and their behavior during failures."""

import time

import pytest
from prometheus_client import CollectorRegistry

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.settings.startup_settings import parse_metrics_address
from orderwright.application.support.diagnostics.heartbeat_probes import NullHeartbeat
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.infrastructure.monitoring.metrics_server import HeartbeatMetrics, metrics_server
from orderwright.infrastructure.monitoring.pipeline_metrics import PipelineCollector
from tests.kit.servers.ports import reserve_ports


@pytest.mark.parametrize(
    ("value", "host", "ports"),
    [(9461, "127.0.0.1", range(9461, 9462)), ("[::1]:9461-9463", "[::1]", range(9461, 9464))],
)
def test_an_address_has_an_optional_host_and_a_port_or_range(value, host, ports):
    settings, _ = load({"metrics_address": value}, environment={})
    assert parse_metrics_address(settings.metrics_address) == (host, ports)


@pytest.mark.parametrize("value", ["localhost", "9470-9461", "65536", "http://127.0.0.1:9461", True])
def test_an_invalid_address_is_rejected_with_an_example(value):
    with pytest.raises(Misconfigured, match=r"metrics_address.*such as 127"):
        load({"metrics_address": value}, environment={})


def test_a_process_without_a_free_port_is_told_to_use_a_larger_range():
    ports = reserve_ports(1)
    with metrics_server("127.0.0.1", ports), pytest.raises(Misconfigured, match="larger range"):
        metrics_server("127.0.0.1", ports).__enter__()


def test_a_process_that_cannot_reach_its_dependencies_is_not_ready():
    registry = CollectorRegistry()
    heartbeat = HeartbeatMetrics(NullHeartbeat(), "relay", registry)
    heartbeat.beat(reached=True, at=time.monotonic() - 60)
    heartbeat.beat(reached=False)
    assert registry.get_sample_value("orderwright_process_ready", {"role": "relay"}) == 0
    heartbeat.beat(reached=True)
    assert registry.get_sample_value("orderwright_process_ready", {"role": "relay"}) == 1


def test_a_database_outage_is_reported_without_other_values():
    def read():
        raise StoreUnavailable("connection refused")

    samples = [sample for metric in PipelineCollector(read).collect() for sample in metric.samples]
    assert [(sample.name, sample.value) for sample in samples] == [("orderwright_database_up", 0)]
