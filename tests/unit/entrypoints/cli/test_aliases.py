"""Former command and option names still work, and are hidden from help."""

import re
from unittest.mock import MagicMock

import pytest
import typer.main
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from tests.kit.paths import ROOT as REPOSITORY

ROOT = typer.main.get_command(app)


def parse(line):
    """Return the command and the parameter values that a command line resolves to, without running it."""
    command, arguments, context = ROOT, line.split(), None
    while hasattr(command, "commands"):
        context = command.make_context(command.name, list(arguments), parent=context)
        _, command, arguments = command.resolve_command(context, arguments)
    return command, command.make_context(command.name, arguments, parent=context).params


@pytest.mark.parametrize(
    ("line", "old", "new"),
    [
        ("dlq {} 1", "conclude", "resolve"),
        ("customers {} c-1", "forget", "erase"),
        ("customers {}", "seal", "encrypt"),
        ("payments {} A-1 re_1", "bounced", "refund-failed"),
        ("{} --once", "watch", "alerts"),
        ("{}", "keeper", "dlq-consumer"),
        ("{} list", "work", "jobs"),
        ("orders list {} CUP-BLUE", "--article", "--sku"),
        ("orders list {}=7", "--at-least", "--min-position"),
        ("stock show {} 7", "--at-least", "--min-position"),
        ("demo {} 9", "--patience", "--timeout"),
        ("reconcile {}=9", "--patience", "--timeout"),
        ("services check mail {} 9", "--patience", "--timeout"),
        ("dlq resolve 1 {}", "--taken", "--captured"),
    ],
)
def test_former_name_is_equivalent_and_hidden(line, old, new):
    assert parse(line.format(old)) == parse(line.format(new))
    result = CliRunner().invoke(
        app, [*line.partition("{}")[0].split(), "--help"], env={"COLUMNS": "200", "TERM": "dumb"}
    )
    assert f"│ {new} " in result.output
    assert f"│ {old} " not in result.output


def test_no_message_advises_a_former_option():
    former = re.compile(r"--(article|at-least|patience|taken)\b")
    layers = ("domain", "application", "infrastructure", "workers", "entrypoints")
    paths = [path for layer in layers for path in (REPOSITORY / layer).rglob("*.py")]
    assert [path.name for path in paths if former.search(path.read_text(encoding="utf-8"))] == []


def test_values_and_current_commands_that_match_an_alias_are_unchanged():
    assert parse("orders list --article watch")[1]["sku"] == "watch"
    assert parse("orders show work")[1]["order_id"] == "work"
    assert parse("orders hold A-1 --note --article")[1]["note"] == "--article"
    assert parse("settings watch")[0].name == "watch"


def test_serve_accepts_former_and_current_values(monkeypatch):
    build_web_process = MagicMock()
    monkeypatch.setattr("orderwright.entrypoints.web.web_process.build_web_process", build_web_process)
    monkeypatch.setattr("orderwright.entrypoints.cli.web.serve", lambda _cli, _name, make, **_: make(None, None) and 0)
    for value in ("pages,hooks", "dashboard, webhooks,pages"):
        assert CliRunner().invoke(app, ["web", "--serve", value]).exit_code == 0
    former, current = (call.args[1] for call in build_web_process.call_args_list)
    assert former == current
    assert len(current) == 2


def test_a_repeated_serve_option_serves_every_value(monkeypatch):
    build_web_process = MagicMock()
    monkeypatch.setattr("orderwright.entrypoints.web.web_process.build_web_process", build_web_process)
    monkeypatch.setattr("orderwright.entrypoints.cli.web.serve", lambda _cli, _name, make, **_: make(None, None) and 0)
    assert CliRunner().invoke(app, ["web", "--serve", "dashboard,metrics", "--serve", "webhooks"]).exit_code == 0
    assert build_web_process.call_args.args[1] == ["dashboard", "metrics", "webhooks"]
