"""The fixture that runs the CLI as a process."""

from tests.kit.fixtures.program import program  # noqa: F401
