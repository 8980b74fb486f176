"""Check that the manifests, the manual's capacity planning and the measured connections agree."""

import re
from collections.abc import Mapping

import pytest

from benchmarks.chart import RESULTS
from benchmarks.saved_results import load_results
from tests.kit.docs.page import Page
from tests.kit.paths import ROOT
from tests.system.deploy.manifests import base, documents

TABLES = Page("docs/operations/postgres.md").text + Page("docs/operations/database-connections.md").text
SCALING = Page("docs/operations/scaling.md")
ROWS = {"worker": "A worker", "dashboard": "The dashboard", "api": "The API"}
(AUTOSCALER,) = [document["spec"] for document in base() if document["kind"] == "ScaledObject"]


def figures(row: str) -> list[int]:
    """Return the numbers in the row of the manual's tables that starts with this text."""
    (cells,) = re.findall(rf"(?m)^\| {row}[^|]*\|(.*)", TABLES)
    return [int(number) for number in re.findall(r"\d+", cells)]


def planned_connections(processes: Mapping[str, int]) -> int:
    (reserve,) = figures("`max_connections`")
    return reserve + sum(count * figures(ROWS.get(role, "Any other process"))[0] for role, count in processes.items())


def max_connections(path: str) -> int:
    (value,) = re.findall(r'max_connections[=: "]+(\d+)', (ROOT / path).read_text(encoding="utf-8"))
    return int(value)


@pytest.mark.parametrize("database", ["deploy/cloudnative-pg.yaml", "deploy/patroni/patroni.yml"])
def test_the_cluster_database_fits_all_pods_at_the_autoscalers_maximum(database: str) -> None:
    pods = {
        document["metadata"]["name"].removeprefix("orderwright-"): document["spec"].get("replicas") or 1
        for document in base()
        if document["kind"] in {"Deployment", "StatefulSet"}
    }
    pods["worker"] = AUTOSCALER["maxReplicaCount"]
    planned = planned_connections(pods)

    assert planned <= max_connections(database)
    assert figures("Kubernetes") == [pods["worker"], planned, max_connections(database)]


def test_the_compose_database_fits_all_services_with_the_documented_workers() -> None:
    (compose,) = documents(ROOT / "docker-compose.yml")
    servers_and_setup = {"postgres", "rabbitmq", "etcd", "simulator", "secrets", "migrate", "logins", "queues"}
    services = dict.fromkeys(compose["services"].keys() - servers_and_setup, 1)
    services["worker"] = max(
        map(int, re.findall(r"--scale worker=(\d+)", Page("docs/operations/docker-compose.md").text))
    )
    planned = planned_connections(services)

    assert planned <= max_connections("docker-compose.yml")
    assert figures("Docker Compose") == [services["worker"], planned, max_connections("docker-compose.yml")]


@pytest.mark.parametrize("workers", [2, 8, 24])
def test_the_planned_connections_cover_the_measured_ones(workers: int) -> None:
    systems = load_results(RESULTS / "fleet.json").cases[f"{workers}-workers"]
    measured = max(run.get("connections", 0) for rounds in systems.values() for run in rounds)

    assert workers < measured <= planned_connections({"worker": workers, "relay": 1, "projector": 1})


def test_the_autoscalers_target_follows_the_manuals_formula() -> None:
    _, section = SCALING.text.split("### The autoscaler's target")
    examples = re.findall(r"(?m)^\| (\d+) \| (\d+) \| ([\d.]+) \| (\d+) \|", section)
    (trigger,) = AUTOSCALER["triggers"]
    supplied = trigger["metadata"]["targetQueryValue"]

    for calls, finish_s, call_s, target in examples:
        assert int(calls) * int(finish_s) / float(call_s) == int(target)
    assert supplied in [target for *_, target in examples]
    assert f"The manifests use {supplied}." in section


def test_the_autoscaler_has_no_intervals_that_only_apply_to_scaling_to_zero() -> None:
    assert AUTOSCALER["minReplicaCount"] > 0
    assert not AUTOSCALER.keys() & {"pollingInterval", "cooldownPeriod"}


def test_a_planned_restart_of_cloudnativepg_does_not_wait_long_for_pooled_connections() -> None:
    (cluster,) = documents(ROOT / "deploy/cloudnative-pg.yaml")
    assert cluster["spec"]["smartShutdownTimeout"] <= 5
