"""Fixtures for connected shops."""

from tests.kit.fixtures.shops import connect, connect_in_memory, orderwright_server, orderwright_template, platform  # noqa: F401
