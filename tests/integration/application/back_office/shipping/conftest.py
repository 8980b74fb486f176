"""Fixtures for the tests of shipping labels and batches."""

from tests.kit.fixtures.cli import keep_logging_configuration  # noqa: F401
from tests.kit.fixtures.labels import labels  # noqa: F401
