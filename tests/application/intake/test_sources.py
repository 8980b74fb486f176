"""Whatever orders may be read from is opened, or named with what is wrong."""

from pathlib import Path

import pytest

from orderwright.application.intake.sources import UnreadableSourceError, number_lines, open_source
from orderwright.application.support.json_documents import NumberedLine


def test_lines_at_hand_come_in_handfuls() -> None:
    handfuls = list(number_lines([b"a", b"b", b"x" * 50], limit=10, at_once=2))
    assert handfuls == [[NumberedLine(1, b"a"), NumberedLine(2, b"b")], [NumberedLine(3, None)]]


@pytest.mark.parametrize(("name", "why"), [("none.jsonl", "No such file"), ("", "directory"), ("a\0b", "no name")])
def test_a_source_that_cannot_be_read_is_named(tmp_path: Path, name: str, why: str) -> None:
    with pytest.raises(UnreadableSourceError, match=why):
        open_source(f"{tmp_path}/{name}")
