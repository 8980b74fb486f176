"""The fixtures for features that need PostgreSQL: the public test pipeline, and the CLI on its database."""

import shlex

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.testing.fixtures import orderwright_pipeline, orderwright_settings  # noqa: F401
from tests.kit.fixtures.shops import orderwright_server, orderwright_template  # noqa: F401


@pytest.fixture
def pipeline(orderwright_pipeline):  # noqa: F811
    """A pipeline with stock for three default orders. Override `orderwright_settings` to configure it."""
    orderwright_pipeline.receive_stock("cup", 9)
    orderwright_pipeline.receive_stock("pot", 3)
    return orderwright_pipeline


@pytest.fixture
def run_command(pipeline, monkeypatch, tmp_path):
    """Return a function that runs a command on the pipeline's database, checks its exit code and returns its output."""
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    monkeypatch.chdir(tmp_path)

    def run(line, code=0):
        result = CliRunner().invoke(app, shlex.split(line), catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result.stdout

    return run
