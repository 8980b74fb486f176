"""Fixtures for connected shops."""

from tests.kit.fixtures.shops import connect, orderwright_server, orderwright_template, platform  # noqa: F401
