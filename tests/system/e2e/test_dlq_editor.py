"""`orderwright dlq edit` opens $EDITOR and stores the edited message."""

import os
import subprocess
from pathlib import Path

import pytest

from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.dead_letters import message
from tests.kit.postgres.stores import make_dead_letter_store
from tests.kit.program import COMMAND, TIMEOUT_S, Program, order_line


def edit(program: Program, editor: Path) -> "subprocess.CompletedProcess[bytes]":
    """Edit the first dead letter with a terminal as standard input."""
    controller, terminal = os.openpty()
    try:
        return subprocess.run(
            [*COMMAND, "dlq", "edit", "1", "--reason", "a brace was missing"],
            cwd=program.folder,
            env={**program.environment, "VISUAL": "", "EDITOR": f"{editor} --wait"},
            stdin=terminal,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        )
    finally:
        os.close(terminal)
        os.close(controller)


@pytest.mark.parametrize(
    ("script", "expected_output", "expected_count"),
    [
        ('printf "}" >> "$2"', b"letter 2 is the edited copy of dead letter 1", 2),
        ("true", b"nothing was changed", 1),
        ('echo "nonsense" > "$2"; exit 3', b"exited with an error; nothing was changed", 1),
    ],
)
def test_edit_is_saved_only_if_the_editor_changes_the_file_and_succeeds(
    program: Program, database: str, tmp_path: Path, script: str, expected_output: bytes, expected_count: int
) -> None:
    editor = tmp_path / "editor"
    editor.write_text(f'#!/bin/sh\ntest "$1" = --wait || exit 9\n{script}\n', encoding="utf-8")
    editor.chmod(0o755)
    store = PostgresStore(database)
    repository = make_dead_letter_store(store)
    repository.add(message(body=order_line(1)[:-1], origin="ow_orders"))
    result = edit(program, editor)
    records = repository.get([dead_letter.id for dead_letter in store.dead_letters()])
    store.close()
    assert expected_output in result.stderr, result.stderr
    assert len(records) == expected_count
    assert records[-1].body == (order_line(1) if expected_count == 2 else order_line(1)[:-1])
