"""Fixtures for all integration tests, many of which run CLI commands in the test process."""

from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
