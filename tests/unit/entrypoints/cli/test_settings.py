"""Precedence, origins and validation of CLI settings. These tests need no database."""

import json
from pathlib import Path

import pytest

from tests.kit.program import Program

UNREACHABLE_DSN = "host=127.0.0.1 port=9 connect_timeout=2 password=hunter2"


@pytest.fixture
def program(tmp_path: Path) -> Program:
    return Program(tmp_path, {"DATABASE_URL": UNREACHABLE_DSN})


def test_config_show_reports_the_origin_of_each_value(program: Program, tmp_path: Path) -> None:
    (tmp_path / "orderwright.toml").write_text("batch = 7\nattempts = 3\n")
    arguments = ("config", "show", "--origin", "--json", "--log-level", "debug")
    settings = {row["setting"]: row for row in program.call(*arguments, ORDERWRIGHT_ATTEMPTS="4").json()}
    assert (settings["batch"]["value"], settings["batch"]["origin"]) == (7, "orderwright.toml")
    assert (settings["attempts"]["value"], settings["attempts"]["origin"]) == (4, "environment")
    assert (settings["log_level"]["value"], settings["log_level"]["origin"]) == ("debug", "flag")
    assert settings["lease_s"]["origin"] == "default"


@pytest.mark.parametrize("form", ["table", "json"])
def test_secrets_are_masked(program: Program, form: str) -> None:
    assert "hunter2" not in program.call("config", "show", "--output", form).out


def test_the_smtp_user_is_masked(program: Program, tmp_path) -> None:
    (tmp_path / "orderwright.toml").write_text('mail_service = "smtps://server-token@smtp.example:465"')
    assert '"smtps://**********@smtp.example:465"' in program.call("config", "show", "--output", "json").out


@pytest.mark.parametrize(
    ("file", "hint"),
    [
        ("btach = 7\n", "did you mean batch"),
        ("batch = 'many'\n", "batch (orderwright.toml)"),
        ("batch = 1\nbatch = 2\n", "orderwright.toml"),
        ("\0", "orderwright.toml"),
    ],
)
def test_invalid_settings_file_is_rejected_with_the_location(
    program: Program, tmp_path: Path, file: str, hint: str
) -> None:
    (tmp_path / "orderwright.toml").write_text(file)
    result = program.call("config", "show")
    assert (result.code, result.out) == (3, "")
    assert hint in result.err


def test_line_break_in_an_environment_setting_is_rejected(program: Program) -> None:
    assert program.call("config", "show", ORDERWRIGHT_DATABASE_URL="host=x\npassword=y").code == 3


@pytest.mark.parametrize(
    ("option", "place"),
    [
        (("--database-url", "postgresql://me:hunter2@127.0.0.1/x"), "DATABASE_URL_FILE"),
        (("--database-url", "postgresql://me@127.0.0.1/x?password=hunter2"), "DATABASE_URL_FILE"),
        (("--database-url", "host=127.0.0.1 password = 'hunter2'"), "passfile="),
        (("--broker-url", "amqp://me@a/;amqp://me:hunter2@127.0.0.1/"), "ORDERWRIGHT_BROKER_URL_FILE"),
    ],
)
def test_password_on_the_command_line_is_rejected_with_an_alternative(
    program: Program, option: tuple[str, str], place: str
) -> None:
    result = program.call("config", "show", *option)
    assert (result.code, result.out) == (2, "")
    assert place in result.err
    assert "hunter2" not in result.err


@pytest.mark.parametrize(
    "option",
    [
        ("--database-url", "postgresql://me@127.0.0.1:5432/password?passfile=/run/pass"),
        ("--broker-url", "amqp://127.0.0.1:5672;amqp://me@127.0.0.1:5673"),
    ],
)
def test_a_url_without_a_password_may_be_an_option(program: Program, option: tuple[str, str]) -> None:
    assert program.call("config", "show", *option).code == 0


def test_option_without_a_value_is_a_usage_error(program: Program) -> None:
    assert program.call("config", "show", "--log-level").code == 2


def test_schemas_are_written_for_the_order_and_for_every_event(program: Program, tmp_path: Path) -> None:
    from orderwright.domain.event_types import EVENT_TYPES

    assert program.call("schemas", "export", "out").code == 0
    events = {path.name.split(".")[0] for path in (tmp_path / "out" / "events").iterdir()}
    assert events == EVENT_TYPES.keys()
    for path in (tmp_path / "out").rglob("*.json"):
        assert json.loads(path.read_text())["$schema"].endswith("2020-12/schema")


def test_the_sql_of_all_migrations_is_printed(program: Program) -> None:
    assert "CREATE TABLE events" in program.call("migrate", "sql").out


def test_command_succeeds_with_closed_standard_streams(program: Program) -> None:
    import subprocess

    from tests.kit.program import COMMAND

    shell = subprocess.run(
        ["sh", "-c", 'exec "$@" >&- 2>&- 0<&-', "sh", *COMMAND, "config", "show"],
        cwd=program.folder,
        env=program.environment,
        timeout=60,
        check=False,
    )
    assert shell.returncode == 0


def test_a_narrow_terminal_without_colours_shows_help(program: Program) -> None:
    result = program.call("submit", "--help", COLUMNS="20", TERM="dumb", NO_COLOR="1")
    assert result.code == 0
    assert "\x1b" not in result.out
