"""Tests for loading and rotating file-backed secrets."""

import os
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.files.secret_files import FileText, reload_secret
from orderwright.domain.errors import Misconfigured


@pytest.fixture
def secret(tmp_path: Path) -> Path:
    path = tmp_path / "database"
    path.write_text("postgresql://u:hunter2@h/d\n")
    return path


def test_secret_file_can_be_set_in_the_environment(secret: Path) -> None:
    settings, origins = load(environment={"ORDERWRIGHT_DATABASE_URL_FILE": str(secret)})
    assert settings.database_url is not None
    assert settings.database_url.get_secret_value() == "postgresql://u:hunter2@h/d"
    assert origins["database_url"] == str(secret)


def test_secret_file_can_be_set_in_the_settings_file(secret: Path, tmp_path: Path) -> None:
    file = tmp_path / "orderwright.toml"
    file.write_text(f'broker_url_file = "{secret}"\n')
    settings, _ = load(environment={}, file=file)
    assert settings.broker_url.get_secret_value() == "postgresql://u:hunter2@h/d"


def test_only_secrets_can_be_loaded_from_files(secret: Path, tmp_path: Path) -> None:
    file = tmp_path / "orderwright.toml"
    file.write_text(f'batch_file = "{secret}"\n')
    with pytest.raises(Misconfigured, match="unknown setting 'batch_file'"):
        load(environment={}, file=file)


def test_setting_both_a_secret_and_its_file_is_rejected(secret: Path) -> None:
    both = {"ORDERWRIGHT_BROKER_URL": "pgmq://", "ORDERWRIGHT_BROKER_URL_FILE": str(secret)}
    with pytest.raises(Misconfigured, match="both set; remove one"):
        load(environment=both)


def test_a_secret_from_a_file_is_not_shown(secret: Path) -> None:
    settings, origins = load(environment={"ORDERWRIGHT_DATABASE_URL_FILE": str(secret)})
    assert "hunter2" not in f"{settings!r} {settings.model_dump_json()} {origins}"


def test_rotated_secret_is_reloaded(secret: Path) -> None:
    settings, _ = load(environment={"ORDERWRIGHT_DATABASE_URL_FILE": str(secret)})
    assert settings.database_url is not None
    dsn = settings.database_url.get_secret_value()
    secret.write_text("postgresql://u:fresh@h/d")
    assert reload_secret(dsn) == "postgresql://u:fresh@h/d"


def test_invalid_or_missing_file_keeps_the_original_secret(secret: Path) -> None:
    dsn = FileText.read(secret)
    for invalid in ("", "two\nlines"):
        secret.write_text(invalid)
        assert reload_secret(dsn) == "postgresql://u:hunter2@h/d"
    secret.unlink()
    assert reload_secret(dsn) == "postgresql://u:hunter2@h/d"


def test_a_named_pipe_is_not_read_again(secret: Path) -> None:
    dsn = FileText.read(secret)
    secret.unlink()
    os.mkfifo(secret)
    assert reload_secret(dsn) == dsn


def test_deleted_file_keeps_the_last_rotated_secret(secret: Path) -> None:
    dsn = FileText.read(secret)
    secret.write_text("postgresql://u:fresh@h/d")
    assert reload_secret(dsn) == "postgresql://u:fresh@h/d"
    secret.unlink()
    assert reload_secret(dsn) == "postgresql://u:fresh@h/d"


@pytest.mark.parametrize("content", [b"", b"a\nb", b"\x00x", b"\xff\xfe", b"x" * 70_000])
def test_invalid_file_is_rejected_with_its_path(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "odd"
    path.write_bytes(content)
    with pytest.raises(Misconfigured) as caught:
        FileText.read(path)
    assert str(path) in str(caught.value)


def test_missing_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(Misconfigured, match="No such file"):
        load(environment={"DATABASE_URL_FILE": str(tmp_path / "none")})
