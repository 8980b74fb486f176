"""Fixtures for the tests of the embedded server."""

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest


@pytest.fixture
def public_directory() -> Iterator[Path]:
    """Provide a directory that every account can access, unlike `tmp_path`."""
    directory = Path(tempfile.mkdtemp(prefix="ow-"))
    directory.chmod(0o755)
    yield directory
    shutil.rmtree(directory)
