"""Read user-supplied text files in the encodings that Windows, spreadsheets and editors produce.

A byte order mark (BOM) is skipped. UTF-16 and UTF-32 are detected by their BOM or by the positions of NUL bytes.

A legacy (non-Unicode) encoding cannot be identified from the file's content. The `read_text` function rejects
non-Unicode files. The `TextLines` reader decodes them as Windows-1252, unless the caller specifies an encoding. If
Windows-1252 is the wrong encoding, IDs and numbers are still read correctly, but other text may be garbled.
"""

import codecs
import io
import json
import re
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import ClassVar

from orderwright.domain.errors import OrderwrightError
from orderwright.domain.redaction import redact_repr

CHUNK = 262_144
MAX_LINE_LENGTH = 1_048_576

_BOMS = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_COMPRESSED = (b"PK\x03\x04", b"\x1f\x8b")
_FALLBACK_ENCODING = "cp1252"  # used by Excel and Notepad in Western Europe and the Americas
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

    def open(self, _mode: str, *, buffering: int = -1) -> io.BytesIO:
        return io.BytesIO(self.content)


def detect_encoding(start: bytes) -> str:
    """Detect the encoding from a BOM or the NULs in the first four bytes (RFC 4627). Defaults to `utf-8`."""
    is_detectable = start.startswith(_BOMS) or (len(start) >= 4 and start[:4].strip(b"\0"))
    return json.detect_encoding(start) if is_detectable else "utf-8"


def as_utf8(chunks: Iterable[bytes], encoding: str | None = None) -> Iterator[bytes]:
    """Transcode to UTF-8 without a BOM. Undecodable bytes become U+FFFD; UTF-8 input passes through unvalidated.

    Raises `UnreadableTextError` for compressed input and `LookupError` for an unknown `encoding`.
    """
    rest = iter(chunks)
    start = b""
    while len(start) < len(codecs.BOM_UTF32_LE) and (chunk := next(rest, b"")):
        start += chunk
    if start.startswith(_COMPRESSED):
        raise UnreadableTextError(
            "the file is compressed or is an .xlsx or .ods spreadsheet: unpack it, or save it as text"
        )
    source_encoding = encoding or detect_encoding(start)
    if codecs.lookup(source_encoding).name in {"utf-8", "utf-8-sig"}:
        yield start.removeprefix(codecs.BOM_UTF8)
        yield from rest
        return
    decoder = codecs.getincrementaldecoder(source_encoding)(errors="replace")
    yield decoder.decode(start).encode()
    yield from (decoder.decode(chunk).encode() for chunk in rest)
    yield decoder.decode(b"", final=True).encode()


def read_text(path: Path) -> str:
    """Read a small file and normalize its line endings. Raises `OSError` or `UnreadableTextError`."""
    return decode_text(path.read_bytes())


def decode_text(data: bytes) -> str:
    """Decode file content and normalize its line endings. Raises `UnreadableTextError`."""
    try:
        text = b"".join(as_utf8([data])).decode()
    except UnicodeDecodeError:
        raise UnreadableTextError("the file is not UTF-8: save it as UTF-8") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


class TextLines:
    """Iterate over the lines of a file, without line endings.

    Lines that are not valid UTF-8 are decoded as Windows-1252, which sets `was_guessed`. Iteration raises `OSError`,
    or `UnreadableTextError` for compressed input or an overlong line.
    """

    def __init__(self, path: Path | MemoryFile, encoding: str | None = None) -> None:
        self.path = path
        self._encoding = encoding
        self.was_guessed = False
        self.ends_mid_line = False
        self.notices: list[str] = []

    @property
    def code_page(self) -> str | None:
        """The legacy encoding of the lines read so far, or None for Unicode."""
        name = _FALLBACK_ENCODING if self.was_guessed else codecs.lookup(self._encoding or "utf-8").name
        return None if name.startswith("utf") else name

    def __iter__(self) -> Generator[str, None, None]:
        with self.path.open("rb", buffering=0) as file:
            utf8 = codecs.getincrementaldecoder("utf-8")(errors="surrogateescape")
            decoder = io.IncrementalNewlineDecoder(utf8, translate=True)
            number, rest = 1, ""
            for chunk in chain(as_utf8(iter(lambda: file.read(CHUNK), b""), self._encoding), [None]):
                *lines, rest = (rest + decoder.decode(chunk or b"", final=chunk is None)).split("\n")
                yield from map(self._decode_legacy, lines)
                number += len(lines)
                if len(rest) > MAX_LINE_LENGTH:
                    raise UnreadableTextError(f"line {number} does not end within {MAX_LINE_LENGTH} characters")
            if rest:
                self.ends_mid_line = True
                yield self._decode_legacy(rest)

    def _decode_legacy(self, line: str) -> str:
        """Decode the line as Windows-1252 if it contains surrogate escapes, which mark invalid UTF-8."""
        if line.isascii():
            return line
        try:
            line.encode()
        except UnicodeEncodeError:
            self.was_guessed = True
            self.notices = [f"{self.path} is not UTF-8; it was read as Windows-1252"]
            return line.encode(errors="surrogateescape").decode(_FALLBACK_ENCODING, errors="replace")
        return line


def strip_invisible(text: str) -> str:
    """Return the text without invisible formatting characters."""
    return text if text.isascii() else _INVISIBLE.sub("", text)
