"""The read commands start quickly, because they import only what they use."""

import os
import subprocess
import sys

import pytest

from orderwright.entrypoints.cli import READ_COMMANDS
from tests.entrypoints.cli.test_help import COMMAND

UNUSED = (
    "kombu",
    "pgmq",
    "pygments",
    "rich.console",
    "urllib3",
    "werkzeug",
    "orderwright.application.commands",
    "orderwright.application.submission",
    "orderwright.entrypoints.cli.registry",
    "orderwright.infrastructure.embedded",
    "orderwright.infrastructure.postgres.projections",
)


def test_orders_show_imports_nothing_that_only_other_commands_need(shop, database):
    shop.place("A")
    code = "import sys\nfrom orderwright.entrypoints.cli import main\ntry: main()\nfinally: print(*sys.modules)"
    result = subprocess.run(
        [sys.executable, "-c", code, "orders", "show", "A"],
        env=os.environ | {"DATABASE_URL": database},
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    *output, modules = result.stdout.splitlines()
    assert "EVENTS" in output
    assert set(UNUSED) & set(modules.split()) == set()


@pytest.mark.parametrize(("name", "module"), READ_COMMANDS.items())
def test_each_read_command_names_the_module_that_defines_it(name, module):
    command = COMMAND
    for word in name.split():
        command = command.commands[word]
    assert command.callback.__module__ == f"orderwright.entrypoints.cli.{module}"
