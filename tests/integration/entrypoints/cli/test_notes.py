"""Every `--note` and `--reason` option is validated like an order note."""

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app

COMMANDS = [
    ("orders", "hold", "A-1", "--note"),
    ("orders", "release", "A-1", "--note"),
    ("orders", "cancel", "A-1", "--note"),
    ("breakers", "open", "carrier", "--reason"),
    ("settings", "set", "batch=100", "--reason"),
    ("settings", "restore", "--reason"),
    ("dlq", "discard", "1", "--reason"),
]


@pytest.mark.parametrize("arguments", COMMANDS, ids=" ".join)
@pytest.mark.parametrize(("text", "reason"), [("pays with 4111 1111 1111 1111", "card data"), ("a\x1b[2J", "control")])
def test_card_numbers_and_control_characters_are_rejected(
    database: str, arguments: tuple[str, ...], text: str, reason: str
) -> None:
    result = CliRunner().invoke(app, [*arguments, text], env={"DATABASE_URL": database})
    assert result.exit_code == 3
    [message] = result.stderr.splitlines()
    assert message.startswith(f"orderwright: {arguments[-1]}: ")
    assert reason in message
    assert "4111" not in message
