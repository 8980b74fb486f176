"""Tests for reading text files with different encodings and line endings."""

import gzip
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.support.files.text_files import (
    EXCEL_ENCODINGS,
    MAX_LINE_LENGTH,
    MemoryFile,
    TextLines,
    UnreadableTextError,
    as_utf8,
    is_text_encoding,
    read_text,
)

LINES = ["warehouse;name", "", "NORD;Kühlbox", "the last"]
MARKED = ["utf-8", "utf-16-le", "utf-16-be"]


@pytest.mark.parametrize(("mark", "encoding"), [("", "utf-8"), *(("\ufeff", name) for name in MARKED)])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_lines_are_independent_of_encoding_and_line_ending(tmp_path: Path, mark: str, encoding: str, end: str) -> None:
    file = tmp_path / "count.csv"
    file.write_bytes((mark + end.join(LINES)).encode(encoding))
    assert list(TextLines(file)) == LINES
    assert read_text(file) == "\n".join(LINES)


@pytest.mark.parametrize(
    ("encoding", "line"), [("cp1252", 3), ("cp850", 3), ("mac-roman", 3), ("utf-16-le", 1), ("utf-16-be", 1)]
)
def test_another_encoding_is_refused_until_it_is_stated(tmp_path: Path, encoding: str, line: int) -> None:
    file = tmp_path / "count.csv"
    file.write_bytes("\r\n".join(LINES).encode(encoding))
    with pytest.raises(UnreadableTextError, match=f"^line {line} .*CSV UTF-8.*--encoding"):
        list(TextLines(file))
    with pytest.raises(UnreadableTextError, match="save it as UTF-8$"):
        read_text(file)
    assert list(TextLines(file, encoding)) == LINES


@pytest.mark.parametrize("encoding", MARKED)
def test_a_byte_order_mark_takes_precedence_over_the_stated_encoding(encoding: str) -> None:
    assert list(TextLines(MemoryFile("\ufeffŁódź".encode(encoding)), "cp1252")) == ["Łódź"]


@pytest.mark.parametrize(
    ("data", "encoding", "line"),
    [
        (b"a\r\n\xc5\x81\r\n\xa3\r\nb", None, 3),
        (b"a\rb\r\xa3", None, 3),
        (b"\xef\xbb\xbfa\nb\xc5", None, 2),
        (b"a\nb\n\0\n\xa3", None, 3),
        ("a\r\n\u010a\r\n".encode("utf-16") + b"\x00\xdcb\x00", None, 3),
        ("a\nb".encode("utf-16-le"), "utf-16", 1),
        (b"a\n\x81", "cp1252", 2),
        ("a\n\u6e0b\n\u8c37".encode("cp932")[:-1], "cp932", 3),
    ],
)
def test_the_refusal_names_the_first_bad_line_for_every_chunk_size(
    data: bytes, encoding: str | None, line: int
) -> None:
    for size in range(1, len(data) + 1):
        with pytest.raises(UnreadableTextError, match=f"^line {line} "):
            list(as_utf8(split(data, size), encoding))


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0\r")), st.sampled_from(MARKED), st.integers(1, 9))
def test_transcoding_is_independent_of_chunk_size(text: str, encoding: str, size: int) -> None:
    assert b"".join(as_utf8(split(f"\ufeff{text}".encode(encoding), size))).decode() == text


def test_only_text_encodings_can_be_stated() -> None:
    assert all(map(is_text_encoding, [*EXCEL_ENCODINGS, "Windows-1250", "latin1", "utf-16-le"]))
    others = ["hex", "zlib", "rot13", "undefined", "punycode", "unicode_escape", "utf-32", "windows", "", "a\0"]
    assert not any(map(is_text_encoding, others))


def split(data: bytes, size: int) -> list[bytes]:
    return [data[start : start + size] for start in range(0, len(data), size)]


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
