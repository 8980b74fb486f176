"""Fixtures that run the CLI as a process."""

from tests.kit.fixtures.program import program, standalone  # noqa: F401
