"""Fixtures for CLI commands that run in the test process."""

import pytest


@pytest.fixture(autouse=True)
def keep_logging_configuration(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop commands from directing logs to a captured stream, which is closed before later tests run."""
    monkeypatch.setattr("orderwright.application.diagnostics.logs.configure", lambda **_: None)
