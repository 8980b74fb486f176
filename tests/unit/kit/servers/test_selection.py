"""Tests for selecting container, local or embedded test servers."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from orderwright.infrastructure.embedded import binaries, conda_forge
from tests.kit.paths import ROOT
from tests.kit.servers import containers, selection
from tests.kit.servers.postgres import DATABASE_URL_ENV
from tests.kit.servers.selection import CHOSEN, VARIABLE, choose, require_postgres


@pytest.fixture(autouse=True)
def _clear_selection(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in (CHOSEN, VARIABLE):
        monkeypatch.setenv(name, "")
    monkeypatch.setenv("DOCKER_HOST", "")
    monkeypatch.setattr(containers, "SOCKETS", (str(tmp_path / "no.sock"),))


@pytest.fixture
def no_local(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selection, "local_postgres", lambda: None)


@pytest.fixture
def no_postgres(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "embedded")
    monkeypatch.delenv(DATABASE_URL_ENV, raising=False)
    monkeypatch.setattr(conda_forge, "is_available", lambda: False)
    for module in (binaries, selection):
        monkeypatch.setattr(module, "candidates", lambda _: iter(()))


def run_of(*paths: str) -> SimpleNamespace:
    return SimpleNamespace(args=paths, invocation_params=SimpleNamespace(dir=ROOT))


def test_unit_tests_run_without_postgres(no_postgres: None) -> None:
    require_postgres(run_of("tests/unit", "tests/unit/domain/test_a.py::test_b"))
    assert "no PostgreSQL" in choose().describe()


def test_other_tests_without_postgres_end_with_the_install_command(no_postgres: None) -> None:
    with pytest.raises(pytest.UsageError, match="apt install postgresql"):
        require_postgres(run_of("tests/unit", "tests/features"))


def test_an_external_server_replaces_the_embedded_one(no_postgres: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(DATABASE_URL_ENV, "postgresql://127.0.0.1/tests")
    require_postgres(run_of("tests/features"))
    assert f"PostgreSQL of {DATABASE_URL_ENV}" in choose().describe()


def test_containers_are_preferred_when_available(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(containers, "check_engine", lambda: None)
    assert choose().kind == "containers"


def test_falls_back_to_embedded_without_containers_or_local_postgres(no_local: None) -> None:
    chosen = choose()
    assert chosen.kind == "embedded"
    assert "no container engine found" in chosen.describe()


def test_unresponsive_engine_is_reported_and_skipped(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, no_local: None
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/gone.sock")
    chosen = choose()
    assert chosen.kind == "embedded"
    assert "does not respond" in chosen.describe()


def test_missing_image_is_reported_and_containers_are_skipped(monkeypatch: pytest.MonkeyPatch, no_local: None) -> None:
    def fail() -> None:
        raise containers.NoContainers("image postgres:17 could not be pulled")

    monkeypatch.setattr(containers, "check_engine", fail)
    assert "postgres:17 could not be pulled" in choose().describe()


def test_forcing_unavailable_containers_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "containers")
    with pytest.raises(pytest.UsageError, match="no container engine found"):
        choose()


def test_unknown_server_kind_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "docker")
    with pytest.raises(pytest.UsageError, match="containers, local, embedded"):
        choose()


def test_first_selection_is_reused(monkeypatch: pytest.MonkeyPatch, no_local: None) -> None:
    monkeypatch.setenv(VARIABLE, "embedded")
    assert choose().kind == "embedded"
    monkeypatch.setenv(VARIABLE, "containers")
    assert choose().kind == "embedded"
