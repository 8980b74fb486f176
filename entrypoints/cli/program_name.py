"""Detect the command that started the CLI, so that messages suggest commands that work in the user's shell."""

import os
import shlex
import sys
from pathlib import Path
from shutil import which


def program() -> str:
    """Return `orderwright` if PATH resolves it to this program, otherwise an explicit command."""
    name = Path(sys.argv[0])
    if name.name == "__main__.py":
        return f"{_short_path(sys.executable)} -m orderwright"
    on_path = which("orderwright")
    return "orderwright" if on_path and Path(on_path).samefile(name) else _short_path(str(name))


def _short_path(path: str) -> str:
    relative = os.path.relpath(path)
    return shlex.quote(path if relative.startswith("..") else relative)
