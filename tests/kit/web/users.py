"""Create dashboard users with the CLI."""

from unittest.mock import patch

from argon2 import PasswordHasher
from typer.testing import CliRunner, Result

from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.roles import Role

PASSWORD = "four plain words here"
CHEAP_HASHER = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)


def users(database: str, *arguments: str, password: str = PASSWORD) -> Result:
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_LOG_LEVEL": "error"}
    with patch(
        "orderwright.application.support.diagnostics.logs.configure"
    ):  # or later tests would log to a closed stream
        return CliRunner().invoke(app, ["users", *arguments], input=f"{password}\n", env=environment)


def add_users(database: str, *roles: Role) -> None:
    """Add one user per role, named after the role. A hash states its own cost, so these users also sign in cheaply."""
    with patch("orderwright.entrypoints.web.dashboard.passwords._HASHER", CHEAP_HASHER):
        for role in roles:
            assert users(database, "add", role.value, "--role", role.value).exit_code == 0
