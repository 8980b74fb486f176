"""Commands start quickly, because they import, build and connect to only what they use."""

import os
import re
import subprocess
import sys
from collections import Counter

import psycopg
import pytest
import typer
from psycopg.conninfo import conninfo_to_dict
from typer.testing import CliRunner

from orderwright.entrypoints.cli import COMMAND_MODULES, READ_COMMANDS
from orderwright.entrypoints.cli.app import app_for
from orderwright.entrypoints.cli.registry import app
from orderwright.infrastructure.postgres import migrate
from tests.kit.cli_command import COMMAND
from tests.kit.waiting import await_that

UNUSED = (
    "kombu",
    "pgmq",
    "pygments",
    "rich.console",
    "urllib3",
    "werkzeug",
    "orderwright.application.back_office.api.models",
    "orderwright.application.pipeline.commands",
    "orderwright.application.pipeline.submission",
    "orderwright.entrypoints.cli.order_actions",
    "orderwright.entrypoints.cli.registry",
    "orderwright.infrastructure.embedded",
    "orderwright.infrastructure.postgres.projections",
)
UNUSED_BY_WORKER = (
    "sqlalchemy",
    "werkzeug",
    "orderwright.application.pipeline.commands",
    "orderwright.application.pipeline.dead_letters",
    "orderwright.application.pipeline.intake",
    "orderwright.application.pipeline.submission.schema",
    "orderwright.entrypoints.web",
    "orderwright.workers.dead_letter_consumer",
    "orderwright.workers.projector",
    "orderwright.workers.relay",
)


def test_a_worker_imports_no_other_command_and_nothing_while_it_processes_an_order(shop, database, simulator, tmp_path):
    shop.receive()
    shop.place("A")
    log = tmp_path / "worker.log"
    environment = os.environ | {"DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    (tmp_path / "orderwright.toml").write_text('warehouses = [{id = "north"}]')
    command = [sys.executable, "-v", "-m", "orderwright", "worker", "--log-level", "info"]
    with log.open("w") as stream, subprocess.Popen(command, env=environment, cwd=tmp_path, stderr=stream) as worker:
        try:
            await_that(lambda: "LabelPurchased" in shop.event_types("A"), lambda: shop.event_types("A"), within_s=60)
        finally:
            worker.kill()

    parts = log.read_text().split('"registered"', 1)
    at_startup, later = (set(re.findall(r"import '([\w.]+)'", part)) for part in parts)
    commands = {f"orderwright.entrypoints.cli.{name}" for names in COMMAND_MODULES.values() for name in names}
    assert at_startup & commands == {"orderwright.entrypoints.cli.background_processes"}
    assert at_startup & set(UNUSED_BY_WORKER) == set()
    assert {name for name in later if name.partition(".")[0] not in sys.stdlib_module_names} == set()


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
    assert "LINES" in output
    assert set(UNUSED) & set(modules.split()) == set()


def test_other_commands_start_with_few_garbage_collections_and_keep_pydantic_plugins(shop, database):
    shop.place("A")
    code = """
import gc, os
from orderwright.entrypoints.cli import main
def collections(): return sum(generation["collections"] for generation in gc.get_stats())
before = collections()
try: main()
finally:
    print(collections() - before, "PYDANTIC_DISABLE_PLUGINS" in os.environ)
"""
    environment = os.environ | {"DATABASE_URL": database}
    environment.pop("PYDANTIC_DISABLE_PLUGINS", None)
    command = [sys.executable, "-c", code, "orders", "release", "A"]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=True)
    collections, disabled = result.stdout.splitlines()[-1].split()
    assert int(collections) < 40
    assert disabled == "False"


def defining_module(command):
    return command.callback.__module__.removeprefix("orderwright.entrypoints.cli.")


def test_each_command_lists_the_modules_that_define_it():
    defined = {
        name: set(map(defining_module, getattr(command, "commands", {name: command}).values()))
        for name, command in COMMAND.commands.items()
    }
    assert {name: set(modules) for name, modules in COMMAND_MODULES.items()} == defined


@pytest.mark.parametrize("name", READ_COMMANDS)
def test_each_read_command_is_in_the_first_module_of_its_group(name):
    words = name.split()
    command = COMMAND
    for word in words:
        command = command.commands[word]
    assert defining_module(command) == COMMAND_MODULES[words[0]][0]


@pytest.mark.parametrize(
    ("line", "expected"),
    [("parcels --help", "record-overdue"), ("orders refund", "payments refund")],
)
def test_a_new_process_finds_whole_groups_and_hints(line, expected):
    command = [sys.executable, "-m", "orderwright", *line.split()]
    environment = os.environ | {"COLUMNS": "200", "TERM": "dumb"}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert expected in result.stdout + result.stderr


@pytest.mark.parametrize("name", ["orders", "worker"])
def test_only_the_parser_of_the_named_command_is_built(name):
    assert list(typer.main.get_command(app_for([name, "--help"])).commands) == [name]


@pytest.mark.parametrize("arguments", [[], ["--help"], ["ordres"]])
def test_help_and_typos_get_all_commands(arguments):
    assert app_for(arguments) is app


@pytest.mark.parametrize(
    ("line", "connections"),
    [("orders show A", 4), ("orders list", 3), ("orders release A", 3), ("attention list", 7), ("dlq list", 6)],
)
def test_a_command_checks_the_migrations_once_and_connects_once_per_purpose(
    shop, database, monkeypatch, line, connections
):
    shop.place("A")
    checks = []
    opened = Counter()
    check = migrate.check
    connect = psycopg.Connection.connect.__func__

    def counting_check(dsn):
        checks.append(dsn)
        return check(dsn)

    def counting_connect(cls, conninfo="", **options):
        opened[conninfo_to_dict(conninfo).get("application_name")] += 1
        return connect(cls, conninfo, **options)

    with monkeypatch.context() as patch:
        patch.setattr(migrate, "check", counting_check)
        patch.setattr(psycopg.Connection, "connect", classmethod(counting_connect))
        result = CliRunner().invoke(app, line.split(), env={"DATABASE_URL": database})

    assert result.exit_code == 0, result.output
    assert len(checks) == 1
    assert set(opened.values()) == {1}, opened
    assert len(opened) == connections, opened
