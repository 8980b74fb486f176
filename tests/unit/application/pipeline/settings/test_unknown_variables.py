"""An `ORDERWRIGHT_` variable that nothing reads is refused."""

import json
import re
from pathlib import Path

import pytest

from orderwright import Client
from orderwright.application.pipeline.settings.loader import load, load_only
from orderwright.domain.errors import Misconfigured
from tests.kit.program import Program

ROOT = Path(__file__).parents[5]
CONFIGURED = {
    "ORDERWRIGHT_WAREHOUSES": json.dumps([{"id": "logistics", "service": "https://logistics.example"}]),
    "ORDERWRIGHT_SHOPS": json.dumps({"main": {"platform": "woocommerce", "url": "https://shop.example"}}),
}


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("HOLD_RULES", "rename it to ORDERWRIGHT_HOLD_RULE,"),
        ("FORGOTTEN_FILE", "unset it"),
        ("BATCH_FILE", "unset it"),
        ("PROVIDER_TOY", "unset it"),
        ("SHOP_MIAN_WEBHOOK_SECRET", "rename it to ORDERWRIGHT_SHOP_MAIN_WEBHOOK_SECRET,"),
        ("WAREHOUSE_LOGISTIC_SERVICE_TOKEN", "rename it to ORDERWRIGHT_WAREHOUSE_LOGISTICS_SERVICE_TOKEN,"),
    ],
)
def test_an_unknown_variable_is_refused_without_its_value(name, advice):
    with pytest.raises(Misconfigured, match=f"ORDERWRIGHT_{name}.*{advice}") as refusal:
        load(environment={**CONFIGURED, f"ORDERWRIGHT_{name}": "hunter2"})
    assert "hunter2" not in str(refusal.value)


def test_one_refusal_names_every_unknown_variable():
    with pytest.raises(Misconfigured, match="ORDERWRIGHT_ONE.*ORDERWRIGHT_TWO"):
        load(environment={"ORDERWRIGHT_ONE": "1", "ORDERWRIGHT_TWO": ""})


@pytest.mark.parametrize("service", ["ORDERWRIGHT", "ORDERWRIGHT_API", "ORDERWRIGHT_SHOP_SYNC"])
def test_the_variables_of_a_kubernetes_service_are_ignored(service):
    names = ["SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_HTTP_METRICS", "PORT", "PORT_53_UDP"]
    names += [f"PORT_8080_TCP{suffix}" for suffix in ("", "_PROTO", "_PORT", "_ADDR")]
    assert load(environment={f"{service}_{name}": "1" for name in names}) == load(environment={})


@pytest.mark.slow
def test_every_variable_of_the_product_the_manual_and_the_deployment_files_is_known():
    files = [ROOT / name for name in ("README.md", "Dockerfile", "Makefile", "docker-compose.yml", "tests/README.md")]
    for folder in (".ci", ".github", "application", "benchmarks", "deploy", "docs", "entrypoints", "examples", "tools"):
        files += [path for path in (ROOT / folder).rglob("*") if path.is_file() and path.suffix != ".pyc"]
    # The upgrade steps name removed variables.
    texts = [path.read_text(errors="ignore") for path in files if "release" not in path.name]
    names = set(re.findall(r"\bORDERWRIGHT_\w*[A-Z0-9]\b", "\n".join(texts)))
    assert "ORDERWRIGHT_IMAGE" in names
    refusals = []
    for name in names:
        try:
            load(environment={name: "", **CONFIGURED})
        except Misconfigured as error:
            refusals.append(str(error))
    assert [refusal for refusal in refusals if "unknown variable" in refusal] == []


@pytest.mark.slow
@pytest.mark.parametrize("command", ["doctor", "worker", "migrate up", "config show"])
def test_a_command_refuses_before_it_opens_a_database(command, tmp_path):
    result = Program(tmp_path, {"ORDERWRIGHT_HOLD_RULES": "shop:hold"}).call(*command.split())
    assert result.code != 0
    assert "ORDERWRIGHT_HOLD_RULES" in result.out + result.err
    assert not list(tmp_path.rglob("PG_VERSION"))


def test_a_client_refuses(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_HOLD_RULES", "shop:hold")
    with pytest.raises(Misconfigured, match="ORDERWRIGHT_HOLD_RULES"):
        Client.connect()


def test_the_email_about_a_failed_unit_still_gets_its_settings(monkeypatch):
    monkeypatch.setenv("ORDERWRIGHT_HOLD_RULES", "shop:hold")
    monkeypatch.setenv("ORDERWRIGHT_ALERT_MAIL", "operator@shop.example")
    assert load_only({"alert_mail"}).alert_mail == "operator@shop.example"
