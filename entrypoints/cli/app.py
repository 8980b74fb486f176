"""The root that commands are registered at; `entrypoints.cli.registry` brings them all in."""

from typing import Annotated

import typer

from orderwright.entrypoints.cli.aliases import canonical_name

HELP = "Takes orders from acceptance to delivery: event sourced on PostgreSQL, safe against a kill at any instruction."

app = typer.Typer(
    help=HELP,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"], "token_normalize_func": canonical_name},
)


def _say_version(wanted: bool) -> None:
    if wanted:
        from importlib.metadata import version

        typer.echo(f"orderwright {version('orderwright')}")
        raise typer.Exit


@app.callback()
def root(
    *,
    version: Annotated[
        bool, typer.Option("--version", callback=_say_version, is_eager=True, help="Say which release this is.")
    ] = False,
) -> None:
    """What stands before the first command."""


def group(name: str, about: str) -> typer.Typer:
    """A command with commands of its own."""
    made = typer.Typer(help=about, no_args_is_help=True)
    app.add_typer(made, name=name)
    return made
