"""Tests for the on-disk cache of live settings."""

import threading
from pathlib import Path

import pytest

from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.infrastructure.settings_cache import FileSettingsCache
from tests.kit.logs import capture_logs

VERSIONS = 40


def test_saved_settings_survive_a_restart(tmp_path: Path) -> None:
    revision = Revision(version=3, values={"paused": ["label"]})
    FileSettingsCache(tmp_path / "new" / "settings.json").save(revision)
    assert FileSettingsCache(tmp_path / "new" / "settings.json").load() == revision


def test_missing_cache_loads_as_none(tmp_path: Path) -> None:
    assert FileSettingsCache(tmp_path / "settings.json").load() is None
    assert list(tmp_path.iterdir()) == []


def test_newer_version_is_never_overwritten(tmp_path: Path) -> None:
    path = tmp_path / "settings.json"
    FileSettingsCache(path).save(Revision(version=3, values={"batch": 3}))
    FileSettingsCache(path).save(Revision(version=2, values={"batch": 2}))
    assert FileSettingsCache(path).load() == Revision(version=3, values={"batch": 3})


def test_concurrent_saves_are_atomic_and_the_newest_wins(tmp_path: Path) -> None:
    path = tmp_path / "settings.json"
    FileSettingsCache(path).save(Revision(version=1, values={"batch": 1}))
    loaded: list[Revision | None] = []
    stop = threading.Event()

    def read_repeatedly() -> None:
        while not stop.is_set():
            loaded.append(FileSettingsCache(path).load())

    reader = threading.Thread(target=read_repeatedly)
    reader.start()
    writers = [
        threading.Thread(target=FileSettingsCache(path).save, args=[Revision(version=number, values={"batch": number})])
        for number in range(2, VERSIONS)
    ]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join(10)
    stop.set()
    reader.join(10)
    versions = [entry.version for entry in loaded if entry is not None and entry.values == {"batch": entry.version}]
    assert len(versions) == len(loaded)
    assert versions == sorted(versions)
    assert FileSettingsCache(path).load() == Revision(version=VERSIONS - 1, values={"batch": VERSIONS - 1})


@pytest.mark.parametrize("text", ["", "{", "[]", '{"version": "x", "values": {}}', '{"version": 1}', "\xff"])
def test_corrupt_file_is_logged_and_ignored(tmp_path: Path, text: str) -> None:
    (tmp_path / "settings.json").write_text(text, encoding="latin-1")
    with capture_logs() as logs:
        assert FileSettingsCache(tmp_path / "settings.json").load() is None
    assert [log["log_level"] for log in logs] == ["warning"]


def test_a_damaged_file_is_replaced(tmp_path: Path) -> None:
    (tmp_path / "settings.json").write_text("{", encoding="utf-8")
    FileSettingsCache(tmp_path / "settings.json").save(Revision(version=1, values={}))
    assert FileSettingsCache(tmp_path / "settings.json").load() == Revision(version=1, values={})


def test_unwritable_directory_only_logs_a_warning(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("", encoding="utf-8")
    with capture_logs() as logs:
        FileSettingsCache(tmp_path / "file" / "settings.json").save(Revision(version=1, values={}))
    assert [log["log_level"] for log in logs] == ["warning"]
