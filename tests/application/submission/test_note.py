"""Notes that people write beside a decision."""

import pytest

from orderwright.application.submission import Refusal, parse_note


@pytest.mark.parametrize("text", ["", "Call +49 170 5550 1234 first", "Back on 02.01.2027", "Security code 2580"])
def test_a_note_is_kept_as_it_was_written(text: str) -> None:
    assert parse_note(text) == text


def test_a_line_break_becomes_a_blank_as_in_an_order() -> None:
    assert parse_note("Ring twice.\nThanks!") == "Ring twice. Thanks!"


@pytest.mark.parametrize(
    ("text", "why"),
    [("pays with 5555 5555 5555 4444", "card data"), ("x" * 1_001, "at most 1000"), ("a\x1b[2J", "control")],
)
def test_a_note_keeps_to_the_rules_of_an_order(text: str, why: str) -> None:
    with pytest.raises(Refusal, match=f"^note: .*{why}") as refusal:
        parse_note(text)
    assert "5555" not in str(refusal.value)
