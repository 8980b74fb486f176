"""Whatever is typed beside a decision keeps to the rules of an order's note, at every command that takes it."""

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

DECISIONS = [
    ("orders", "hold", "A-1", "--note"),
    ("orders", "release", "A-1", "--note"),
    ("orders", "cancel", "A-1", "--note"),
    ("breakers", "open", "carrier", "--reason"),
    ("settings", "set", "batch=100", "--reason"),
    ("settings", "restore", "--reason"),
    ("dlq", "discard", "1", "--reason"),
]


@pytest.mark.parametrize("words", DECISIONS, ids=" ".join)
@pytest.mark.parametrize(("text", "why"), [("pays with 4111 1111 1111 1111", "card data"), ("a\x1b[2J", "control")])
def test_what_no_note_may_hold_is_refused_in_one_sentence(
    database: str, words: tuple[str, ...], text: str, why: str
) -> None:
    called = CliRunner().invoke(app, [*words, text], env={"DATABASE_URL": database})
    assert called.exit_code == 3
    [sentence] = called.stderr.splitlines()
    assert sentence.startswith(f"orderwright: {words[-1]}: ")
    assert why in sentence
    assert "4111" not in sentence
