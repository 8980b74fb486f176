"""Test opening order sources and numbering their lines."""

from pathlib import Path

import pytest

from orderwright.application.pipeline.intake.submit_file import UnreadableSourceError, number_lines, open_source
from orderwright.application.support.files.json_stream_splitter import NumberedLine


def test_lines_are_numbered_and_batched() -> None:
    batches = list(number_lines([b"a", b"b", b"x" * 50], limit=10, batch_size=2))
    assert batches == [[NumberedLine(1, b"a"), NumberedLine(2, b"b")], [NumberedLine(3, None)]]


@pytest.mark.parametrize(
    ("name", "reason"), [("none.jsonl", "No such file"), ("", "directory"), ("a\0b", "invalid file name")]
)
def test_unreadable_source_reports_the_reason(tmp_path: Path, name: str, reason: str) -> None:
    with pytest.raises(UnreadableSourceError, match=reason):
        open_source(f"{tmp_path}/{name}")
