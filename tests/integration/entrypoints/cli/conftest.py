"""Fixtures for CLI commands that run in the test process."""

from tests.integration.entrypoints.cli.shop_operator import operator  # noqa: F401
