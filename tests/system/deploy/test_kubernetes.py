"""Static checks of the Kubernetes manifests: schemas, references, commands and settings. No cluster is required."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from orderwright.application.pipeline.settings.startup_settings import Settings
from tests.system.deploy.manifests import (
    BASE,
    EXAMPLE,
    PODS,
    base,
    containers,
    documents,
    is_command,
    is_setting,
    kustomization,
    schema_of_keda,
)

DOCUMENTS = base()
WITH_PODS = [document for document in DOCUMENTS if document["kind"] in PODS]
PORTS = {"api": 8081, "dashboard": 8080, "webhooks": 8082, "customer": 8083}
ROLES = {"worker", "relay", "projector", "intake", "keeper", "webhook-sender", "shop-sync", "metrics", "alerts", *PORTS}


def name_of(document: dict[str, Any]) -> str:
    return f"{document['kind']}-{document['metadata']['name']}"


def of_kind(kind: str) -> list[dict[str, Any]]:
    return [document for document in DOCUMENTS if document["kind"] == kind]


def labels_of(document: dict[str, Any]) -> dict[str, str]:
    labels: dict[str, str] = document["spec"]["template"]["metadata"]["labels"]
    return labels


def test_every_file_is_part_of_its_kustomization() -> None:
    for directory in (BASE, EXAMPLE):
        named = {
            *kustomization(directory)["resources"],
            *(patch["path"] for patch in kustomization(directory)["patches"]),
        }
        assert {path.name for path in directory.glob("*.yaml")} - {"kustomization.yaml"} == named - {"../../base"}
    assert (EXAMPLE / "../../base").resolve() == BASE


@pytest.mark.parametrize("document", [d for d in DOCUMENTS if "keda" not in d["apiVersion"]], ids=name_of)
def test_every_document_follows_the_schema_of_kubernetes(document: dict[str, Any]) -> None:
    validator = pytest.importorskip("kubernetes_validate")
    validator.validate(document, "1.31", strict=True)


@pytest.mark.parametrize("document", [d for d in DOCUMENTS if "keda" in d["apiVersion"]], ids=name_of)
def test_keda_documents_match_their_schemas(document: dict[str, Any]) -> None:
    jsonschema = pytest.importorskip("jsonschema")
    jsonschema.validate(document, schema_of_keda(document["kind"]))
    with pytest.raises(jsonschema.ValidationError, match="replicaz"):
        jsonschema.validate({**document, "spec": {**document["spec"], "replicaz": 2}}, schema_of_keda(document["kind"]))


def test_resource_names_are_unique() -> None:
    names = [name_of(document) for document in DOCUMENTS]
    assert len(names) == len(set(names))


def test_every_role_has_a_deployment_and_a_disruption_budget() -> None:
    assert {labels_of(document)["app.kubernetes.io/component"] for document in of_kind("Deployment")} == ROLES
    protected = [budget["spec"]["selector"]["matchLabels"] for budget in of_kind("PodDisruptionBudget")]
    for document in of_kind("Deployment"):
        assert sum(selector.items() <= labels_of(document).items() for selector in protected) == 1


@pytest.mark.parametrize("document", of_kind("Deployment"), ids=name_of)
def test_a_deployment_selects_its_own_pods_and_no_others(document: dict[str, Any]) -> None:
    selector = document["spec"]["selector"]["matchLabels"].items()
    assert [other for other in WITH_PODS if selector <= labels_of(other).items()] == [document]


@pytest.mark.parametrize("document", WITH_PODS, ids=name_of)
def test_pods_run_commands_that_exist_with_settings_that_exist(document: dict[str, Any]) -> None:
    maps = {item["metadata"]["name"]: item["data"] for item in of_kind("ConfigMap")}
    for container in containers(document):
        assert container.get("command") == ["sleep", "infinity"] or is_command(container["args"]), container["args"]
        assert all(is_setting(variable["name"]) for variable in container.get("env", []))
        for source in container["envFrom"]:
            assert all(is_setting(name) for name in maps[source["configMapRef"]["name"]])


@pytest.mark.parametrize("document", WITH_PODS, ids=name_of)
def test_pods_are_unprivileged_and_mount_declared_volumes(document: dict[str, Any]) -> None:
    pod = document["spec"]["template"]["spec"]
    assert pod["securityContext"]["runAsNonRoot"]
    assert not pod["automountServiceAccountToken"]
    assert pod["serviceAccountName"] in {account["metadata"]["name"] for account in of_kind("ServiceAccount")}
    claims = [claim["metadata"] for claim in document["spec"].get("volumeClaimTemplates", [])]
    volumes = {volume["name"] for volume in [*pod["volumes"], *claims]}
    for container in containers(document):
        assert container["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        assert {mount["name"] for mount in container["volumeMounts"]} <= volumes
        assert container["resources"]["limits"]["memory"]


@pytest.mark.parametrize("document", of_kind("Deployment"), ids=name_of)
def test_roles_have_probes_and_time_to_drain(document: dict[str, Any]) -> None:
    pod = document["spec"]["template"]["spec"]
    (role,) = pod["containers"]
    assert role["livenessProbe"]["exec"]["command"] == ["orderwright", "health", "live"]
    assert role["readinessProbe"]["exec"]["command"] == ["orderwright", "health", "ready"]
    (settings,) = of_kind("ConfigMap")
    assert pod["terminationGracePeriodSeconds"] > float(settings["data"]["ORDERWRIGHT_GRACE_S"]) + 10
    assert any(mount["mountPath"] == "/run/orderwright" for mount in role["volumeMounts"])


def test_secrets_are_files_and_never_in_the_manifests() -> None:
    assert not of_kind("Secret")
    (settings,) = of_kind("ConfigMap")
    secret = {name for name, field in Settings.model_fields.items() if "SecretStr" in str(field.annotation)}
    configured = {name.removeprefix("ORDERWRIGHT_").lower(): value for name, value in settings["data"].items()}
    assert not secret & configured.keys()
    mounted = {path for name, path in configured.items() if name.endswith("_file") and name != "erasure_log_file"}
    assert all(path.startswith("/run/secrets/orderwright/") for path in mounted)


def test_the_erasure_log_is_on_a_persistent_volume_or_cannot_be_written() -> None:
    (settings,) = of_kind("ConfigMap")
    log = Path(settings["data"]["ORDERWRIGHT_ERASURE_LOG_FILE"])
    mounts = [
        (name_of(document), mount["name"])
        for document in WITH_PODS
        for container in containers(document)
        for mount in container["volumeMounts"]
        if log.is_relative_to(mount["mountPath"])
    ]
    (cli,) = of_kind("StatefulSet")
    assert mounts == [(name_of(cli), claim["metadata"]["name"]) for claim in cli["spec"]["volumeClaimTemplates"]] != []


@pytest.mark.parametrize(("role", "port"), PORTS.items())
def test_a_web_server_has_a_service_and_a_network_policy_for_its_port(role: str, port: int) -> None:
    named = {item["kind"]: item for item in DOCUMENTS if item["metadata"]["name"] == f"orderwright-{role}"}
    *_, container = containers(named["Deployment"])
    service, policy = named["Service"]["spec"], named["NetworkPolicy"]["spec"]
    assert container["args"] == ["web", "--serve", role, "--host", "0.0.0.0", "--port", str(port)]
    assert container["ports"] == [{"name": service["ports"][0]["targetPort"], "containerPort": port}]
    assert service["selector"] == policy["podSelector"]["matchLabels"] == {"app.kubernetes.io/component": role}
    assert [rule["ports"] for rule in policy["ingress"]] == [[{"protocol": "TCP", "port": port}]]


def test_each_role_and_the_setup_jobs_use_separate_secrets() -> None:
    found = {name_of(document): secret_of(document) for document in WITH_PODS}
    roles = {f"Deployment-orderwright-{role}": f"orderwright-{role}" for role in ROLES}
    roles["Deployment-orderwright-webhook-sender"] = "orderwright-keeper"  # an upgrade needs no new secret
    roles["StatefulSet-orderwright-cli"] = roles["Deployment-orderwright-shop-sync"] = "orderwright-worker"
    assert found == roles | dict.fromkeys(("Job-orderwright-migrate", "Job-orderwright-broker"), "orderwright-setup")


def secret_of(document: dict[str, Any]) -> str:
    (found,) = [volume["secret"] for volume in document["spec"]["template"]["spec"]["volumes"] if "secret" in volume]
    return str(found["secretName"])


def test_autoscaler_query_and_target_exist(empty_database: str) -> None:
    from orderwright.infrastructure.postgres import migrate

    (scaled,) = of_kind("ScaledObject")
    assert scaled["spec"]["scaleTargetRef"]["name"] in {item["metadata"]["name"] for item in of_kind("Deployment")}
    (trigger,) = scaled["spec"]["triggers"]
    (authentication,) = of_kind("TriggerAuthentication")
    assert trigger["authenticationRef"]["name"] == authentication["metadata"]["name"]
    import psycopg

    migrate.up(empty_database)
    with psycopg.connect(empty_database) as connection:
        assert connection.execute(trigger["metadata"]["query"]).fetchone() == (0,)


def test_autoscaled_deployment_has_no_fixed_replica_count() -> None:
    (worker,) = [item for item in of_kind("Deployment") if item["metadata"]["name"] == "orderwright-worker"]
    assert "replicas" not in worker["spec"]


def test_the_overlay_names_settings_that_exist() -> None:
    (changed,) = documents(EXAMPLE / "config.yaml")
    assert all(is_setting(name) for name in changed["data"])


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
def test_kustomize_emulation_matches_kubectl() -> None:
    result = subprocess.run(["kubectl", "kustomize", str(BASE)], capture_output=True, text=True, check=True, timeout=60)
    rendered = {name_of(document): document for document in yaml.safe_load_all(result.stdout)}
    assert rendered.keys() == {name_of(document) for document in DOCUMENTS}
    for document in of_kind("Deployment"):
        real, emulated = (item["spec"]["template"]["spec"] for item in (rendered[name_of(document)], document))
        assert real["containers"] == emulated["containers"]
        assert real["initContainers"] == emulated["initContainers"]
        assert {item["name"]: item for item in real["volumes"]} == {item["name"]: item for item in emulated["volumes"]}
        assert real["terminationGracePeriodSeconds"] == emulated["terminationGracePeriodSeconds"]


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
def test_the_monitoring_component_exposes_every_role(tmp_path: Path) -> None:
    root = os.path.relpath(BASE.parent, tmp_path)
    overlay = {"resources": [f"{root}/base"], "components": [f"{root}/components/monitoring"]}
    (tmp_path / "kustomization.yaml").write_text(yaml.safe_dump(overlay))
    output = subprocess.check_output(["kubectl", "kustomize", tmp_path], timeout=60)
    rendered = {name_of(document): document for document in yaml.safe_load_all(output)}
    assert rendered["ConfigMap-orderwright"]["data"]["ORDERWRIGHT_METRICS_ADDRESS"] == "0.0.0.0:9461"
    assert rendered["Deployment-orderwright-metrics"]["spec"]["replicas"] == 1
    for role in ROLES:
        *_, container = containers(rendered[f"Deployment-orderwright-{role}"])
        own_ports = [port for name, port in {"metrics": 9460, **PORTS}.items() if name == role]
        assert [port["containerPort"] for port in container["ports"]] == [9461, *own_ports]
    pytest.importorskip("kubernetes_validate").validate(
        rendered["NetworkPolicy-orderwright-monitoring"], "1.31", strict=True
    )
