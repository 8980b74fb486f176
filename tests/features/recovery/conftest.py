"""Fixtures for the restore tests."""

from tests.kit.fixtures.recovery import open_shop, restore  # noqa: F401
