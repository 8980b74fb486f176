"""Test the validation of operator notes."""

import pytest

from orderwright.application.pipeline.submission import Refusal, parse_note


@pytest.mark.parametrize("text", ["", "Call +49 170 5550 1234 first", "Back on 02.01.2027", "Security code 2580"])
def test_valid_note_is_unchanged(text: str) -> None:
    assert parse_note(text) == text


def test_line_break_becomes_a_space() -> None:
    assert parse_note("Ring twice.\nThanks!") == "Ring twice. Thanks!"


@pytest.mark.parametrize(
    ("text", "reason"),
    [("pays with 5555 5555 5555 4444", "card data"), ("x" * 1_001, "at most 1000"), ("a\x1b[2J", "control")],
)
def test_invalid_note_is_rejected(text: str, reason: str) -> None:
    with pytest.raises(Refusal, match=f"^note: .*{reason}") as refusal:
        parse_note(text)
    assert "5555" not in str(refusal.value)
