"""CLI fixtures for the end-to-end tests."""

from pathlib import Path

import pytest

from tests.e2e.program import Program


@pytest.fixture
def program(tmp_path: Path, database: str) -> Program:
    """A CLI with a fresh, migrated database that also holds the queues."""
    return Program(tmp_path, {"DATABASE_URL": database})


@pytest.fixture
def standalone(tmp_path: Path) -> Program:
    """A CLI with only a working directory and no settings."""
    return Program(tmp_path, {})
