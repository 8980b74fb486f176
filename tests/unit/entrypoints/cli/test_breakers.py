"""`orderwright breakers` validates its arguments before connecting."""

from datetime import timedelta

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.breakers import _parse_duration
from orderwright.entrypoints.cli.exit_codes import USAGE, Usage
from orderwright.entrypoints.cli.registry import app


@pytest.mark.parametrize(
    "arguments",
    [
        ["open", "payment"],
        ["open", "payment", "--reason", " "],
        ["close", "payment", "--reason", "x", "--for", "soon"],
        ["auto", "payment"],
    ],
    ids=" ".join,
)
def test_override_requires_a_reason_and_a_valid_duration(arguments: list[str]) -> None:
    assert CliRunner().invoke(app, ["breakers", *arguments]).exit_code == USAGE


@pytest.mark.parametrize(
    ("text", "seconds"), [("90s", 90), ("10m", 600), ("1.5h", 5400), (" 1d", 86_400)], ids=["s", "m", "h", "d"]
)
def test_duration_units_are_parsed(text: str, seconds: int) -> None:
    assert _parse_duration(text) == timedelta(seconds=seconds)


@pytest.mark.parametrize("text", ["0s", "-5m", "10", "m", "400d", "99999999s", "1w"])
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(Usage, match=f"--for {text!r}"):
        _parse_duration(text)
