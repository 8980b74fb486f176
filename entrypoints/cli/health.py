"""`orderwright health`: liveness and readiness probes for containers.

This module provides the help text and a fallback implementation. Probes must start quickly, so the CLI's entry point
normally runs them without importing this module.
"""

from pathlib import Path
from typing import Annotated

import typer

from orderwright.application.support.diagnostics import heartbeat_probes
from orderwright.entrypoints.cli.app import Command
from orderwright.entrypoints.cli.command_decorator import group

app = group("health", "Liveness and readiness probes. They read a heartbeat file and open no connections.")

RuntimeDir = Annotated[
    Path | None,
    typer.Option(
        "--runtime-dir",
        help="directory that contains the heartbeat file of the process to check (environment variable: "
        f"{heartbeat_probes.RUNTIME_DIR_VARIABLE})",
    ),
]


@app.command("live", cls=Command)
def live(runtime_dir: RuntimeDir = None) -> None:
    """Exit with code 0 if the process's main loop is running, otherwise 1."""
    _run_probe("live", runtime_dir)


@app.command("ready", cls=Command)
def ready(runtime_dir: RuntimeDir = None) -> None:
    """Exit with code 0 if the process recently reached its dependencies, such as the database, otherwise 1."""
    _run_probe("ready", runtime_dir)


def _run_probe(probe: str, directory: Path | None) -> None:
    raise typer.Exit(heartbeat_probes.main([probe, *(["--runtime-dir", str(directory)] if directory else [])]))
