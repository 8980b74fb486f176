"""The one way to read text that people saved: whatever Windows, spreadsheets and editors make of it.

A byte order mark is skipped, and UTF-16 and UTF-32 are told by it or by the places of their NULs. What is not UTF-8 either is in a legacy code
page, and no byte says in which: whoever reads words that matter takes the name of the code page (`encoding`) or refuses, whoever reads keys
and numbers may take Windows-1252 for granted (`TextLines`).
"""

import codecs
import io
import json
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path

from orderwright.domain.errors import OrderwrightError

CHUNK = 262_144
LONGEST_LINE = 1_048_576

_MARK = codecs.BOM_UTF8
_MARKS = (_MARK, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_COMPRESSED = (b"PK\x03\x04", b"\x1f\x8b")
_LEGACY = "cp1252"  # what Excel and Notepad write in Western Europe and America


class UnreadableTextError(OrderwrightError):
    """This is no text; the message says what it seems to be."""


def encoding_of(start: bytes) -> str:
    """By a mark or by the places of NULs among the first four bytes, as RFC 4627 tells it for JSON; otherwise `utf-8`."""
    says = start.startswith(_MARKS) or (len(start) >= 4 and start[:4].strip(b"\0"))
    return json.detect_encoding(start) if says else "utf-8"


def as_utf8(pieces: Iterable[bytes], encoding: str | None = None) -> Iterator[bytes]:
    """The same text in UTF-8 without a mark. Bytes that are no text in their encoding become U+FFFD; UTF-8 goes through unseen.

    Raises `UnreadableTextError` and, for an `encoding` that nobody knows, `LookupError`.
    """
    rest = iter(pieces)
    start = b""
    while len(start) < len(codecs.BOM_UTF32_LE) and (piece := next(rest, b"")):
        start += piece
    if start.startswith(_COMPRESSED):
        raise UnreadableTextError("it is compressed, or a spreadsheet of .xlsx or .ods: unpack it, or save it as text")
    found = encoding or encoding_of(start)
    if codecs.lookup(found).name in {"utf-8", "utf-8-sig"}:
        yield start.removeprefix(_MARK)
        yield from rest
        return
    decoder = codecs.getincrementaldecoder(found)(errors="replace")
    yield decoder.decode(start).encode()
    yield from (decoder.decode(piece).encode() for piece in rest)
    yield decoder.decode(b"", final=True).encode()


def read_text(path: Path) -> str:
    """A whole small file, with plain line ends. Raises `OSError` and `UnreadableTextError`."""
    return decoded(path.read_bytes())


def decoded(data: bytes) -> str:
    """The same for the content of one."""
    try:
        text = b"".join(as_utf8([data])).decode()
    except UnicodeDecodeError:
        raise UnreadableTextError("it is not UTF-8: save it as UTF-8") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


class TextLines:
    """The lines of a file, one by one and without their ends. `was_guessed`: some were no UTF-8 and were read as Windows-1252.

    Raises `OSError` and `UnreadableTextError`, also for a line without end.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self.was_guessed = False

    def __iter__(self) -> Iterator[str]:
        with self._path.open("rb", buffering=0) as file:
            utf8 = codecs.getincrementaldecoder("utf-8")(errors="surrogateescape")
            decoder = io.IncrementalNewlineDecoder(utf8, translate=True)
            number, rest = 1, ""
            for piece in chain(as_utf8(iter(lambda: file.read(CHUNK), b"")), [None]):
                *whole, rest = (rest + decoder.decode(piece or b"", final=piece is None)).split("\n")
                yield from map(self._told, whole)
                number += len(whole)
                if len(rest) > LONGEST_LINE:
                    raise UnreadableTextError(f"line {number} does not end within {LONGEST_LINE} characters")
            if rest:
                yield self._told(rest)

    def _told(self, line: str) -> str:
        """What stands for bytes that are no UTF-8 cannot be encoded."""
        if line.isascii():
            return line
        try:
            line.encode()
        except UnicodeEncodeError:
            self.was_guessed = True
            return line.encode(errors="surrogateescape").decode(_LEGACY, errors="replace")
        return line
