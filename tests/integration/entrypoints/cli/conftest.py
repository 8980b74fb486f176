"""Fixtures for CLI commands that run in the test process."""

from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
