"""The root Typer application of the CLI. `entrypoints.cli.registry` loads the subcommands."""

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
