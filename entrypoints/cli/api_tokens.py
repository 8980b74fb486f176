"""`orderwright tokens`: manage the bearer tokens of the HTTP API."""

import re
from typing import Annotated

import typer

from orderwright.application.back_office.api.scopes import Scope
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage

app = group("tokens", "Manage the bearer tokens of the HTTP API.")

Name = Annotated[
    str,
    typer.Argument(
        metavar="NAME",
        help="name of the API token; changes made with the token are recorded under the username api:NAME",
    ),
]
SCOPE_HELP = f"permission to give the API token (repeatable): {', '.join(Scope)}"


@command(app, "create", example="tokens create shop --scope submit --scope read")
def create(
    cli: Cli, name: Name, scopes: Annotated[list[Scope], typer.Option("--scope", metavar="SCOPE", help=SCOPE_HELP)]
) -> None:
    """Create an API token and print it. The token cannot be shown again."""
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}", name):
        raise Usage(
            "NAME must consist of 1 to 64 letters, digits, dots, underscores or hyphens, and start with a "
            "letter or digit"
        )
    with cli.runtime() as runtime:
        print(runtime.api_tokens().create(name, scopes, actor=cli.actor))
    cli.echo(f"created token {name}; store it now, because it cannot be shown again")


@command(app, "list", data=True)
def list_tokens(cli: Cli) -> None:
    """List API tokens with their scopes and last use."""
    with cli.runtime() as runtime:
        rows = [token._asdict() for token in runtime.api_tokens().all()]
    columns = ["name", "scopes", "created_at", "last_used_at", "revoked_at"]
    cli.rows(rows, columns, empty="no tokens: create one with `orderwright tokens create NAME --scope read`")


@command(app, "revoke")
def revoke(cli: Cli, name: Name) -> None:
    """Revoke an API token. The API rejects all further requests that use the token."""
    with cli.runtime() as runtime:
        runtime.api_tokens().revoke(name, actor=cli.actor)
    cli.echo(f"revoked token {name}")
