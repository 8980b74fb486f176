"""Only one `dev` or `demo` can use a data directory at a time."""

import fcntl
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.startup_settings import DEMO_LOCK_FILE
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.demo.data_directory import lock_dev_directory


def test_second_dev_in_the_same_directory_is_rejected(tmp_path: Path) -> None:
    with (
        lock_dev_directory(tmp_path),
        pytest.raises(Misconfigured, match="dev is already running in"),
        lock_dev_directory(tmp_path),
    ):
        pass


def test_lock_is_released_on_exit(tmp_path: Path) -> None:
    with lock_dev_directory(tmp_path):
        pass
    with lock_dev_directory(tmp_path):
        assert (tmp_path / "dev.lock").exists()


def test_dev_is_rejected_while_a_demo_is_running(tmp_path: Path) -> None:
    with (tmp_path / DEMO_LOCK_FILE).open("ab") as mark:
        fcntl.flock(mark, fcntl.LOCK_EX)
        with pytest.raises(Misconfigured, match="a demo is running in"), lock_dev_directory(tmp_path):
            pass
