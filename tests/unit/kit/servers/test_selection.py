"""Tests for selecting container, local or embedded test servers."""

from pathlib import Path

import pytest

from tests.kit.servers import containers, selection
from tests.kit.servers.selection import CHOSEN, VARIABLE, choose


@pytest.fixture(autouse=True)
def _clear_selection(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in (CHOSEN, VARIABLE):
        monkeypatch.setenv(name, "")
    monkeypatch.setenv("DOCKER_HOST", "")
    monkeypatch.setattr(containers, "SOCKETS", (str(tmp_path / "no.sock"),))


@pytest.fixture
def no_local(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selection, "local_postgres", lambda: None)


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
