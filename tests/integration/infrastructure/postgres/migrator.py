"""Runs migrations in a subprocess, so that tests can start concurrent runners and kill them."""

import subprocess
import sys
from pathlib import Path

from orderwright.infrastructure.postgres import migrate
from tests.kit.paths import ROOT


def start_migrator(dsn: str, directory: Path) -> "subprocess.Popen[str]":
    command = [sys.executable, "-m", "tests.integration.infrastructure.postgres.migrator", dsn, str(directory)]
    return subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)


if __name__ == "__main__":
    print(*migrate.up(sys.argv[1], folder=Path(sys.argv[2])))  # noqa: T201 - the test reads it
