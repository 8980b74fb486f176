"""The root Typer application of the CLI. `entrypoints.cli.registry` loads the subcommands."""

from collections.abc import Sequence
from copy import copy
from typing import Annotated

import typer

from orderwright.entrypoints.cli.help_classes import Group
from orderwright.entrypoints.cli.legacy_aliases import canonical_name

HELP = "Crash-safe order fulfillment from acceptance to delivery, event-sourced on PostgreSQL."

app = typer.Typer(
    help=HELP,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"], "token_normalize_func": canonical_name},
)


def _print_version(requested: bool) -> None:
    if requested:
        from importlib.metadata import version

        typer.echo(f"orderwright {version('orderwright')}")
        raise typer.Exit


@app.callback()
def root(
    *,
    version: Annotated[
        bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    """Declare the options that precede the command name."""


def group(name: str, description: str) -> typer.Typer:
    """Register and return a command group."""
    subcommands = typer.Typer(cls=Group, help=description, no_args_is_help=True)
    app.add_typer(subcommands, name=name)
    return subcommands


def app_for(arguments: Sequence[str]) -> typer.Typer:
    """Return the application with only the command or group that the first argument names.

    Typer builds the parser of every command before it runs one, which takes about 100 ms. Without a known name, return
    the whole application, for help, completion and suggestions.
    """
    if not arguments:
        return app
    narrowed = copy(app)
    narrowed.registered_commands = [entry for entry in app.registered_commands if entry.name == arguments[0]]
    narrowed.registered_groups = [entry for entry in app.registered_groups if entry.name == arguments[0]]
    return narrowed if narrowed.registered_commands or narrowed.registered_groups else app
