"""CLI output is machine-readable and safe to print on a terminal."""

import io
import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from orderwright.entrypoints.cli.command_decorator import Cli
from orderwright.entrypoints.cli.output import cell, emit_object, emit_rows, relative_time, to_json

UNSAFE_TEXT = "a\x1b[31m\x07\x9b31m\u202egpj.exe\r\n[bold]\u2066\u200fé"
ROWS = [{"id": 1, "name": UNSAFE_TEXT, "tags": ["x", "y"], "none": None}]


@pytest.mark.parametrize("character", ["\x1b", "\x07", "\x9b", "\u202e", "\u2066", "\u200f", "\r"])
@pytest.mark.parametrize("form", ["table", "json", "jsonl"])
def test_control_characters_are_escaped(form: str, character: str, capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows(ROWS, ["id", "name"], form)  # type: ignore[arg-type]
    out = capsys.readouterr().out
    assert character not in out
    assert "é" in out


def test_json_round_trips(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows(ROWS, ["id"], "json")
    assert json.loads(capsys.readouterr().out) == ROWS


def test_jsonl_has_one_line_per_row(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows(ROWS * 3, ["id"], "jsonl")
    assert [json.loads(line) for line in capsys.readouterr().out.splitlines()] == ROWS * 3


@pytest.mark.parametrize("form", ["table", "json", "jsonl"])
def test_long_list_is_streamed(form: str, monkeypatch: pytest.MonkeyPatch) -> None:
    out = io.StringIO()
    monkeypatch.setattr("sys.stdout", out)
    written = []

    def rows() -> Iterator[dict[str, int]]:
        for number in range(5_000):
            written.append(len(out.getvalue()) > 0)
            yield {"id": number}

    assert emit_rows(rows(), ["id"], form) == 5_000  # type: ignore[arg-type]
    assert written.index(True) <= 1_000
    assert len(json.loads(out.getvalue())) == 5_000 if form == "json" else len(out.getvalue().splitlines()) >= 5_000


def test_long_table_has_one_header_and_aligned_columns(
    capsys: pytest.CaptureFixture[str],
) -> None:
    emit_rows(
        ({"name": "x" * (number // 500), "n": number, "end": "!"} for number in range(2_001)),
        ["name", "n", "end"],
        "table",
    )
    heading, *lines = capsys.readouterr().out.splitlines()
    assert heading.split() == ["name", "n", "end"]
    assert len(lines) == 2_001
    assert {line.index("!") for line in lines[:1_000]} == {heading.index("end")}


def test_rich_markup_is_not_interpreted(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows([{"name": "[bold]x[/bold] :smile:"}], ["name"], "table")
    assert "[bold]x[/bold] :smile:" in capsys.readouterr().out


def test_redirected_output_is_not_truncated(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows([{"name": "x" * 500}], ["name"], "table")
    assert "x" * 500 in capsys.readouterr().out


def test_empty_table_message_goes_to_stderr(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows([], ["name"], "table", empty="no orders")
    captured = capsys.readouterr()
    assert (captured.out, captured.err) == ("", "no orders\n")


def test_no_rows_are_an_empty_list_in_json(capsys: pytest.CaptureFixture[str]) -> None:
    emit_rows([], ["name"], "json")
    assert json.loads(capsys.readouterr().out) == []


def test_object_has_one_line_per_field(capsys: pytest.CaptureFixture[str]) -> None:
    emit_object({"a": 1, "long": None}, "table")
    assert capsys.readouterr().out == "a     1\nlong  -\n"


def test_times_are_utc_in_json() -> None:
    moment = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    assert to_json({"at": moment}) == '{"at":"2026-01-02T03:04:05Z"}'


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0, "now"),
        (5, "5 s ago"),
        (-5, "in 5 s"),
        (125, "2 min ago"),
        (7_300, "2 h ago"),
        (200_000, "2 d ago"),
        (-172_797, "in 2 d"),
    ],
)
def test_relative_time_formatting(seconds: int, text: str) -> None:
    now = datetime(2026, 1, 1, tzinfo=UTC)
    assert relative_time(now - timedelta(seconds=seconds), now) == text


def test_cell_formats_lists_none_and_booleans() -> None:
    assert (cell(["A", "B"]), cell([]), cell(None), cell(True)) == ("A, B", "-", "-", "yes")


@pytest.mark.parametrize(
    ("flags", "has_result", "is_terminal", "level"),
    [
        ({}, True, True, "warning"),
        ({"log_level": "info"}, True, True, "info"),
        ({}, True, False, "info"),
        ({}, False, True, "info"),
    ],
)
def test_data_commands_default_to_warning_level_on_a_terminal(
    flags: dict[str, str], has_result: bool, is_terminal: bool, level: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    levels: list[str] = []
    monkeypatch.setattr(
        "orderwright.application.support.diagnostics.logs.configure", lambda **options: levels.append(options["level"])
    )
    monkeypatch.setattr("sys.stderr", SimpleNamespace(isatty=lambda: is_terminal))
    Cli(flags=flags, has_result=has_result).start_logging()
    assert levels == [level]
