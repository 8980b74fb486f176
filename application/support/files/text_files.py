"""Read the text files that users supply.

A file is UTF-8, or UTF-16 with a byte order mark, unless the user states its encoding. Other bytes do not show their
encoding: 0xA3 is a pound sign in Western Europe and a letter in Poland. A guess would change names and SKUs, so the
readers refuse such a file.
"""

import codecs
import io
import re
from collections import deque
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import IO, ClassVar

from orderwright.domain.errors import OrderwrightError
from orderwright.domain.redaction import redact_repr

CHUNK = 262_144
MAX_LINE_LENGTH = 1_048_576

EXCEL_ENCODINGS = {
    "cp1252": "Western European (Windows-1252)",
    "cp1250": "Central European (Windows-1250)",
    "cp1257": "Baltic (Windows-1257)",
    "cp1251": "Cyrillic (Windows-1251)",
    "cp1253": "Greek (Windows-1253)",
    "cp1254": "Turkish (Windows-1254)",
    "cp1255": "Hebrew (Windows-1255)",
    "cp1256": "Arabic (Windows-1256)",
    "cp1258": "Vietnamese (Windows-1258)",
    "cp874": "Thai (Windows-874)",
    "cp932": "Japanese (Shift JIS)",
    "cp949": "Korean (Windows-949)",
    "cp936": "Simplified Chinese (GBK)",
    "cp950": "Traditional Chinese (Big5)",
    "mac-roman": "Western European (Macintosh)",
    "cp850": "Western European (MS-DOS 850)",
    "cp437": "United States (MS-DOS 437)",
}
"""The encodings in which Excel saves CSV files, with their labels in upload forms."""

_SAVE_AS_UTF8 = 'save the file as UTF-8 ("CSV UTF-8" in Excel)'
_UPLOAD_REMEDY = f'{_SAVE_AS_UTF8}, or choose its encoding under "File encoding"'
_COMMAND_REMEDY = (
    f"{_SAVE_AS_UTF8}, or state its encoding with --encoding, such as cp1252 (Western European), cp1250 (Central "
    "European) or cp1251 (Cyrillic)"
)
_COMPRESSED = (b"PK\x03\x04", b"\x1f\x8b")
# Python counts escape notations as text encodings. The byte order mark of UTF-32 starts with that of UTF-16.
_UNSUPPORTED = ("idna", "punycode", "raw-unicode-escape", "unicode-escape", "utf-7", "utf-32")
# Soft hyphens, zero-width spaces and direction marks. Joiners (U+200C, U+200D) stay: Persian and emoji need them.
# The right-to-left override (U+202E) stays, so that validation rejects it: removing it would reverse the visible text.
_INVISIBLE = re.compile(r"[\u00ad\u061c\u200b\u200e\u200f\u202a-\u202d\u2060\u2066-\u2069\ufeff]")


class UnreadableTextError(OrderwrightError):
    """The input cannot be read as text. The message gives the likely cause."""


@redact_repr("content")
@dataclass(frozen=True, slots=True)
class MemoryFile:
    """Pasted or uploaded content, which the readers accept in place of a path."""

    NAME: ClassVar[str] = "the file"

    content: bytes
    added_lines: int = 0  # lines at the start that the user did not write, and that line numbers leave out

    def __str__(self) -> str:
        return self.NAME

    def is_file(self) -> bool:
        return True

    def open(self, _mode: str) -> io.BytesIO:
        return io.BytesIO(self.content)


def is_text_encoding(name: str) -> bool:
    """Return whether the readers accept `name` as an encoding."""
    try:
        "".encode(name)  # unlike `codecs.lookup`, this refuses codecs such as `hex`
    except (LookupError, ValueError):
        return False
    return not codecs.lookup(name).name.startswith(_UNSUPPORTED)


def decode_chunks(
    chunks: Iterable[bytes], encoding: str | None = None, *, remedy: str = _COMMAND_REMEDY
) -> Iterator[str]:
    """Decode a file and normalize its line endings. A byte order mark takes precedence over `encoding`.

    Raises `UnreadableTextError` with the first line that is not text, followed by `remedy`.
    """
    import webencodings  # the Python client starts without it

    codec = codecs.lookup(encoding or "utf-8")  # webencodings lacks names such as cp932 and cp850
    decoder = webencodings.IncrementalDecoder(webencodings.Encoding(codec.name, codec), errors="strict")
    newlines = io.IncrementalNewlineDecoder(None, translate=True)
    line = 1
    for index, chunk in enumerate(chain(filter(None, chunks), [b""])):
        if index == 0 and chunk.startswith(_COMPRESSED):
            raise UnreadableTextError(
                "the file is compressed or is an .xlsx or .ods spreadsheet: unpack it, or save it as text"
            )
        is_valid = True
        try:
            text = decoder.decode(chunk, final=not chunk)
        except UnicodeError as error:
            is_valid = False
            valid_bytes = error.object[: error.start] if isinstance(error, UnicodeDecodeError) else b""
            text = valid_bytes.decode(decoder.encoding.name, "replace")
        # UTF-16 without a byte order mark and binary data can be valid UTF-8, but they contain NUL.
        text, nul, _ = newlines.decode(text, final=not (chunk and is_valid)).partition("\0")
        line += text.count("\n")
        if nul or not is_valid:
            problem = "has a NUL character, so it is not" if nul else "is not"
            raise UnreadableTextError(f"line {line} {problem} {decoder.encoding.name.upper()} text; {remedy}")
        if text:
            yield text


def as_utf8(chunks: Iterable[bytes], encoding: str | None = None) -> Iterator[bytes]:
    """Convert a file to UTF-8 without a byte order mark, for a JSON parser. Raises `UnreadableTextError`."""
    return map(str.encode, decode_chunks(chunks, encoding))


def check_text(file: IO[bytes], encoding: str | None) -> None:
    """Read the rest of the file in constant memory. Raises `UnreadableTextError`."""
    deque(decode_chunks(iter(lambda: file.read(CHUNK), b""), encoding), maxlen=0)


def read_text(path: Path) -> str:
    """Read a small file and normalize its line endings. Raises `OSError` or `UnreadableTextError`."""
    return decode_text(path.read_bytes())


def decode_text(data: bytes) -> str:
    """Decode file content and normalize its line endings. Raises `UnreadableTextError`."""
    return "".join(decode_chunks([data], remedy="save it as UTF-8"))


class TextLines:
    """Iterate over the lines of a file, without line endings. Iteration raises `OSError` or `UnreadableTextError`."""

    def __init__(self, path: Path | MemoryFile, encoding: str | None = None) -> None:
        self.path = path
        self._encoding = encoding
        self.ends_mid_line = False
        self.notices: list[str] = []

    def __iter__(self) -> Generator[str, None, None]:
        remedy = _UPLOAD_REMEDY if isinstance(self.path, MemoryFile) else _COMMAND_REMEDY
        with self.path.open("rb") as file:
            number, rest = 1, ""
            for text in decode_chunks(iter(lambda: file.read(CHUNK), b""), self._encoding, remedy=remedy):
                *lines, rest = (rest + text).split("\n")
                yield from lines
                number += len(lines)
                if len(rest) > MAX_LINE_LENGTH:
                    raise UnreadableTextError(f"line {number} does not end within {MAX_LINE_LENGTH} characters")
            if rest:
                self.ends_mid_line = True
                yield rest


def strip_invisible(text: str) -> str:
    """Return the text without invisible formatting characters."""
    return text if text.isascii() else _INVISIBLE.sub("", text)
