"""Tests that CLI commands and the projector use etcd when `coordination_url` is set."""

import json
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from pydantic import SecretStr
from typer.testing import CliRunner

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.cli.registry import app
from tests.kit.servers.etcd import EtcdCluster
from tests.kit.waiting import await_that

Run = Callable[..., Any]


@pytest.fixture
def settings(etcd: EtcdCluster, database: str, tmp_path: Path) -> Settings:
    return Settings.model_validate(
        {
            "database_url": SecretStr(database),
            "coordination_url": etcd.url,
            "etcd_prefix": uuid4().hex,
            "data_dir": tmp_path,
        }
    )


@pytest.fixture
def run(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Iterator[Run]:
    """Provide a CLI runner that returns parsed JSON, or the output on failure. Logs are kept out of the result."""
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    assert settings.database_url is not None
    monkeypatch.setenv("DATABASE_URL", settings.database_url.get_secret_value())
    for name in ("coordination_url", "etcd_prefix", "data_dir"):
        monkeypatch.setenv(f"ORDERWRIGHT_{name.upper()}", str(getattr(settings, name)))

    def run(*arguments: str) -> Any:
        result = CliRunner().invoke(app, [*arguments, "--json"])
        return json.loads(result.stdout) if result.exit_code == 0 else result.output

    return run


def test_projector_uses_etcd_leases_and_the_cli_lists_them(settings: Settings, run: Run) -> None:
    with Runtime(settings) as runtime:
        projector = processes.projector(runtime)
        thread = threading.Thread(target=projector.run)
        thread.start()
        try:
            assert CliRunner().invoke(app, ["stock", "receive", "MAIN", "COAT", "7", "--delivery", "d1"]).exit_code == 0
            await_that(lambda: bool(run("stock", "show")), within_s=30.0)
            rows = run("leases", "list")
        finally:
            projector.stop()
            thread.join(30)
    assert {(row["state"], row["beacon"]) for row in rows if row["name"].startswith("projector:")} == {("held", None)}
    assert run("leases", "list") == []


def test_settings_are_stored_in_etcd_and_restored_from_the_local_cache(
    etcd: EtcdCluster, settings: Settings, run: Run
) -> None:
    assert run("settings", "set", "batch=17", "--reason", "a test")["version"] == 1
    with Runtime(settings) as runtime:
        assert runtime.live_settings.watcher().current().version == 1
    assert "nothing to restore" in run("settings", "restore", "--reason", "by mistake")
    etcd.wipe()
    assert run("settings", "get", "batch")["version"] is None

    def doctor() -> dict[str, Any]:
        return {
            finding["check"]: finding for finding in json.loads(CliRunner().invoke(app, ["doctor", "--json"]).stdout)
        }

    await_that(lambda: doctor()["etcd"]["why"].startswith("3 of 3 members reachable"), within_s=60.0)
    findings = doctor()
    assert (findings["etcd fencing tokens"]["state"], findings["lost settings"]["state"]) == ("ok", "fail")
    assert findings["lost settings"]["fix"] == "restore the settings with `orderwright settings restore --reason ...`"
    restored = run("settings", "restore", "--reason", "wiped")
    assert restored["values"] == {"batch": 17}
    with Runtime(settings) as runtime:
        assert runtime.live_settings.watcher().current().version == restored["version"] > 1
    assert run("settings", "get", "batch")["value"] == 17
