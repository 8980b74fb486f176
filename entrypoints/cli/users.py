"""`orderwright users`: who may open the pages, and what they may do there."""

import re
import sys
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.cli.actor import person
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.web.dashboard.roles import Role

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.bootstrap.web_users import WebUsers

app = group("users", "Who may open the pages, and what they may do there.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="as events will call him")]
May = Annotated[Role, typer.Option("--role", help="what he may do")]
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.@-]{0,63}")


@command(app, "add")
def add(
    cli: Cli,
    name: Name,
    role: May = Role.LOOK,
    *,
    no_password: Annotated[bool, typer.Option("--no-password", help="a proxy signs him in")] = False,
) -> None:
    """Let somebody in. The password is asked for, or read from standard input."""
    if not _NAME.fullmatch(name):
        raise Usage("NAME: 1 to 64 letters, digits, and . _ @ -")
    password = None if no_password else _password(name)
    with cli.runtime() as runtime:
        if not _users(runtime).add(name, role.value, password):
            raise CommandRefused(f"there is a user {name} already")
        _record(runtime, name, f"may {role.value}")
    cli.say(f"{name} may {role.value}")


@command(app, "list", data=True)
def list_users(cli: Cli) -> None:
    """List everybody, and what they may do."""
    with cli.runtime() as runtime:
        rows = [user._asdict() for user in _users(runtime).all()]
    cli.rows(
        rows,
        ["name", "role", "has_password", "made_at"],
        empty="no users: the pages open only at the address that orderwright web prints",
    )


@command(app, "remove")
def remove(cli: Cli, name: Name) -> None:
    """Let somebody in no more; he is signed out at once."""
    with cli.runtime() as runtime:
        users = _users(runtime)
        _known(name, found=users.remove(name))
        _record(runtime, name, "removed")
        if users.is_empty():
            cli.say(
                "that was the last one: from its next start, orderwright web prints an address at which everything may be done"
            )
    cli.say(f"{name} is removed")


@command(app, "password")
def password(cli: Cli, name: Name) -> None:
    """Give somebody another password; he is signed out everywhere."""
    stored = _password(name)
    with cli.runtime() as runtime:
        _known(name, found=_users(runtime).set_password(name, stored))
        _record(runtime, name, "another password")
    cli.say(f"{name} has a new password")


@command(app, "role")
def role_of(cli: Cli, name: Name, role: Annotated[Role, typer.Argument(help="what he may do from now on")]) -> None:
    """Say what somebody may do."""
    with cli.runtime() as runtime:
        _known(name, found=_users(runtime).set_role(name, role.value))
        _record(runtime, name, f"may {role.value}")
    cli.say(f"{name} may {role.value}")


def _users(runtime: "Runtime") -> "WebUsers":
    from orderwright.entrypoints.bootstrap.web_users import web_users

    return web_users(runtime)


def _record(runtime: "Runtime", name: str, what: str) -> None:
    """With the openings of personal data, which depend on it."""
    _users(runtime).note_openings(person(), [f"user {name}: {what}"])


def _known(name: str, *, found: bool) -> None:
    if not found:
        raise CommandRefused(f"there is no user {name}")


def _password(name: str) -> str:
    """As it is stored."""
    try:
        from orderwright.entrypoints.web.dashboard.passwords import hashed
    except ModuleNotFoundError as missing:
        raise Usage(f"passwords need {missing.name}: pip install 'orderwright[web]'") from None
    if sys.stdin.isatty():
        typed = typer.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
    else:
        typed = sys.stdin.readline().rstrip("\r\n")
    return hashed(typed, name)
