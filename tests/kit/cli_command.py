"""The command tree of the CLI."""

import typer.main

from orderwright.entrypoints.cli.registry import app

COMMAND = typer.main.get_command(app)
