"""Fixtures for the tests of shipping labels."""

from tests.kit.fixtures.labels import labels  # noqa: F401
