"""Fixtures for the HTTP API and the client."""

from tests.kit.fixtures.api import _settings, api, client, target  # noqa: F401
