"""Run the CLI commands of an earlier release without starting an interpreter for each.

`releases.py` runs this file as a script with the release on the import path, so it must not import from `tests`. Each
input line is a JSON array of arguments. The command writes to the files `out` and `err`, and the reply is its exit code.
"""

import gc
import json
import os
import sys
from importlib import import_module
from pkgutil import walk_packages

from typer.main import get_command

from orderwright.entrypoints.cli.registry import app

PRELOADED = ("orderwright.application", "orderwright.infrastructure.postgres", "orderwright.entrypoints.bootstrap")


def main() -> None:
    for package in PRELOADED:
        for module in walk_packages(import_module(package).__path__, f"{package}."):
            import_module(module.name)
    command = get_command(app)
    gc.freeze()  # otherwise each child collects the garbage of all these modules
    for line in sys.stdin:
        child = os.fork()
        if child == 0:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            for descriptor, name in ((1, "out"), (2, "err")):
                os.dup2(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC), descriptor)
            command(json.loads(line), prog_name="orderwright")  # exits
        _, status = os.waitpid(child, 0)
        print(os.waitstatus_to_exitcode(status), flush=True)  # noqa: T201


if __name__ == "__main__":
    main()
