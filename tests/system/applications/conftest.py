"""Fixtures for tests that run Orderwright inside or beside a shop's own application."""

import os
import subprocess
import sys

import pytest

from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_settings  # noqa: F401
from tests.kit.fixtures.program import program  # noqa: F401
from tests.kit.fixtures.shops import orderwright_server, orderwright_template  # noqa: F401


@pytest.fixture
def python(tmp_path):
    """Return a function that runs a new interpreter in the shop's directory, requires success and returns its output."""

    def run(*arguments, **environment):
        result = subprocess.run(
            [sys.executable, *arguments],
            cwd=tmp_path,
            env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **environment},
            capture_output=True,
            text=True,
            timeout=200,
            check=False,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    return run
