"""`orderwright users`: manage dashboard users and their roles."""

import re
import sys
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.web.dashboard.roles import Role

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime

app = group("users", "Manage dashboard users and their roles.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="the user's sign-in name")]
ROLE_HELP = (
    "dashboard role: `look` can view everything except personal data; `warehouse` can also pack, print and ship "
    "parcels, receive returns, and count, receive and transfer stock; "
    "`operate` can also view personal data and change orders; "
    "`administer` can also run bulk actions, change settings and view the audit log"
)
RoleOption = Annotated[Role, typer.Option("--role", help=ROLE_HELP)]
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.@-]{0,63}")


@command(app, "add", example="users add ada --role administer")
def add(
    cli: Cli,
    name: Name,
    role: RoleOption = Role.LOOK,
    *,
    no_password: Annotated[
        bool,
        typer.Option(
            "--no-password",
            help="create the user without a password; use this option if a reverse proxy handles sign-in",
        ),
    ] = False,
) -> None:
    """Add a dashboard user. Prompts for the password, or reads it from standard input."""
    if not _NAME.fullmatch(name):
        raise Usage(
            "NAME must consist of 1 to 64 letters, digits, dots, underscores, hyphens or @ signs, and start "
            "with a letter or digit"
        )
    password = None if no_password else _read_password_hash(name)
    with cli.runtime() as runtime:
        if not runtime.web_users().add(name, role.value, password):
            raise CommandRefused(f"user {name} already exists")
        _audit(cli, runtime, name, f"may {role.value}")
    cli.echo(f"added user {name} with role {role.value}")


@command(app, "list", data=True)
def list_users(cli: Cli) -> None:
    """List users and their roles."""
    with cli.runtime() as runtime:
        rows = [user._asdict() for user in runtime.web_users().all()]
    cli.rows(
        rows,
        ["name", "role", "has_password", "made_at"],
        empty="no users: the dashboard is accessible only through the link that orderwright web prints",
    )


@command(app, "remove")
def remove(cli: Cli, name: Name) -> None:
    """Remove a user and end their sessions immediately."""
    with cli.runtime() as runtime:
        users = runtime.web_users()
        _require_user(name, found=users.remove(name))
        _audit(cli, runtime, name, "removed")
        if users.is_empty():
            cli.echo(
                "no users remain; to access the dashboard, restart `orderwright web` and open the admin link "
                "that it prints"
            )
    cli.echo(f"removed user {name}")


@command(app, "password")
def password(cli: Cli, name: Name) -> None:
    """Change a user's password and end all their sessions."""
    password_hash = _read_password_hash(name)
    with cli.runtime() as runtime:
        _require_user(name, found=runtime.web_users().set_password(name, password_hash))
        _audit(cli, runtime, name, "another password")
    cli.echo(f"{name} has a new password")


@command(app, "role")
def set_role(cli: Cli, name: Name, role: Annotated[Role, typer.Argument(help=ROLE_HELP)]) -> None:
    """Change a user's role."""
    with cli.runtime() as runtime:
        _require_user(name, found=runtime.web_users().set_role(name, role.value))
        _audit(cli, runtime, name, f"may {role.value}")
    cli.echo(f"user {name} now has role {role.value}")


def _audit(cli: Cli, runtime: "Runtime", name: str, change: str) -> None:
    """Record an account change in the data access log, because it affects who can read personal data."""
    runtime.web_users().log_data_access(cli.actor, [f"user {name}: {change}"])


def _require_user(name: str, *, found: bool) -> None:
    if not found:
        raise CommandRefused(f"user {name} does not exist; see `orderwright users list`")


def _read_password_hash(name: str) -> str:
    """Read a password from the terminal or standard input, and return its hash."""
    try:
        from orderwright.entrypoints.web.dashboard.passwords import hash_password
    except ModuleNotFoundError as missing:
        raise Usage(f"password hashing requires the package {missing.name}: pip install 'orderwright[web]'") from None
    if sys.stdin.isatty():
        plaintext = typer.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
    else:
        plaintext = sys.stdin.readline().rstrip("\r\n")
    return hash_password(plaintext, name)
