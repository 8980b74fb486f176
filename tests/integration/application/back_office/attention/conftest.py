"""Fixtures for the tests of the needs-attention list."""

from tests.integration.entrypoints.cli.shop_operator import operator  # noqa: F401
from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
