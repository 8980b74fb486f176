"""Tests for reading text files with different encodings and line endings."""

import gzip
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.files.text_files import (
    MAX_LINE_LENGTH,
    TextLines,
    UnreadableTextError,
    as_utf8,
    read_text,
)

LINES = ["warehouse;name", "", "NORD;Kühlbox", "the last"]
ENCODINGS = ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]


@pytest.mark.parametrize("encoding", [*ENCODINGS, "cp1252"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_lines_are_independent_of_encoding_and_line_ending(tmp_path: Path, encoding: str, end: str) -> None:
    file = tmp_path / "count.csv"
    file.write_bytes(end.join(LINES).encode(encoding))
    lines = TextLines(file)
    assert list(lines) == LINES
    assert lines.was_guessed == (encoding == "cp1252")
    if encoding != "cp1252":
        assert read_text(file) == "\n".join(LINES)


def test_read_text_rejects_legacy_encodings(tmp_path: Path) -> None:
    (tmp_path / "o.toml").write_bytes("# für später".encode("cp1252"))
    with pytest.raises(UnreadableTextError, match="save it as UTF-8"):
        read_text(tmp_path / "o.toml")


@given(st.text(), st.sampled_from(ENCODINGS), st.integers(1, 9))
def test_transcoding_is_independent_of_chunk_size(text: str, encoding: str, size: int) -> None:
    data = f"id{text}".encode(encoding)
    chunks = (data[start : start + size] for start in range(0, len(data), size))
    assert b"".join(as_utf8(chunks)).decode() == f"id{text}"


@given(st.binary(max_size=50))
def test_arbitrary_bytes_yield_lines_or_an_unreadable_text_error(
    tmp_path_factory: pytest.TempPathFactory, data: bytes
) -> None:
    file = tmp_path_factory.getbasetemp() / "any"
    file.write_bytes(data)
    with suppress(UnreadableTextError):
        assert all("\n" not in line for line in TextLines(file))


def test_compressed_file_and_overlong_line_are_rejected(tmp_path: Path) -> None:
    file = tmp_path / "count.xlsx"
    file.write_bytes(gzip.compress(b"x"))
    with pytest.raises(UnreadableTextError, match="compressed"):
        list(TextLines(file))
    file.write_bytes(b"a\n" + b"x" * (MAX_LINE_LENGTH + 1))
    with pytest.raises(UnreadableTextError, match="line 2 does not end"):
        list(TextLines(file))
