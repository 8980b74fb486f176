"""Cuts a source into its JSON documents: one a line, or written over many lines, one after another or in an array.

A line that is a whole object is taken as it is. The others are put together until their brackets are closed, so an array is never held whole, and
not even a document that is longer than the limit. One that is never closed ends where the next one surely begins: at a line that is a whole
document, or at a `{` that stands alone as far left as its own. A source whose line does not end at all (a device, a file of another kind) is given up.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from orderwright.domain.errors import OrderwrightError

GIVE_UP = 64 * 1_048_576

_BETWEEN = re.compile(rb"[\s,\[\]]*+")
_TOKEN = re.compile(rb'"[^"\\]*+(?:\\.[^"\\]*+)*+("?)|[{}\[\]]', re.DOTALL)
_BRACKET = re.compile(rb"[{}\[\]]")
_ALONE = re.compile(rb"\{\s*+\Z")
_OPENS = frozenset(b"{[")
_TEXT = b'"'


@dataclass(frozen=True, slots=True)
class NumberedLine:
    """A document and the line where it begins, from 1. `raw` None: it was too long to be kept."""

    number: int
    raw: bytes | None


class EndlessLineError(OrderwrightError):
    """The source has no line end where one must be."""

    def __init__(self, number: int) -> None:
        self.number = number
        super().__init__(f"line {number} does not end within {GIVE_UP // 1_048_576} MB: this is no file of JSON")


def read_documents(pieces: Iterable[bytes], *, limit: int, key: bytes = b'"order_id"') -> Iterator[list[NumberedLine]]:
    """The documents that each piece of the source completes. `key` is a field of every document and of nothing in it.

    Raises `EndlessLineError`.
    """
    cutter = _Cutter(limit, key)
    for piece in pieces:
        yield cutter.cut(piece)
    yield cutter.end()


class _Cutter:
    """`_rest` is the beginning of a line; `_parts` those of the document that is open, as deep as `_depth`."""

    def __init__(self, limit: int, key: bytes) -> None:
        self._key = key
        self._longest = limit + 1  # with the CR of its line
        self._found: list[NumberedLine] = []
        self._number = 1
        self._rest = b""
        self._since_end = 0
        self._in_line = False
        self._passes_line = False
        self._depth = 0
        self._begun = 1
        self._parts: list[bytes] = []
        self._size = 0
        self._margin: bytes | None = None

    def cut(self, piece: bytes) -> list[NumberedLine]:
        self._found, self._since_end = [], self._since_end + len(piece)
        *lines, rest = (self._rest + piece).split(b"\n")
        for line in lines:
            self._take(line)
        self._rest = self._read(rest, ends=False) if len(rest) > self._longest else rest
        if self._since_end > GIVE_UP:
            raise EndlessLineError(self._number)
        return self._found

    def end(self) -> list[NumberedLine]:
        self._found = []
        self._take(self._rest)
        if self._depth:
            self._close()
        return self._found

    def _take(self, line: bytes) -> None:
        """A whole line, or the last part of a long one."""
        if self._number > self._begun + 1 and self._depth and not self._in_line and not _BRACKET.search(line):
            self._keep(line + b"\n")
            self._number += 1
            self._since_end = 0
            return
        if self._depth and not self._in_line and self._begins_anew(line):
            self._close()
        if line.startswith(b"{") and line.rstrip().endswith(b"}") and not self._depth and not self._in_line:
            self._found.append(NumberedLine(self._number, line if len(line) <= self._longest else None))
        else:
            self._read(line, ends=True)
        self._in_line = self._passes_line = False
        self._number += 1
        self._since_end = 0

    def _begins_anew(self, line: bytes) -> bool:
        """The open document should have been closed before this line."""
        if self._key in line and line.lstrip(b" \t[,").startswith(b"{") and line.rstrip(b" \t\r],").endswith(b"}"):
            return True
        if self._margin is None:
            return False
        if self._number == self._begun + 1 and not line.startswith((self._margin + b" ", self._margin + b"\t")):
            self._margin = None  # nothing is indented here
            return False
        return line.rstrip() == self._margin + b"{"

    def _read(self, text: bytes, *, ends: bool) -> bytes:
        """Read on in a line. Returns what cannot be judged before more of it is there."""
        place = 0
        while not self._passes_line:
            if not self._depth:
                place = _BETWEEN.match(text, place).end()  # type: ignore[union-attr]  # it matches nothing as well
                if place == len(text):
                    break
                if text[place] != b"{"[0]:
                    is_whole = ends and not self._in_line and len(text) <= self._longest
                    self._found.append(NumberedLine(self._number, text[place:] if is_whole else None))
                    self._passes_line = True
                    break
                self._begun = self._number
                self._margin = text[:place] if _ALONE.match(text, place) and not text[:place].strip() else None
            place, is_judged = self._read_document(text, place, ends=ends)
            if not is_judged:
                return self._shortened(text[place:])
            if self._depth:
                break
        self._in_line = not ends
        return b""

    def _read_document(self, text: bytes, place: int, *, ends: bool) -> tuple[int, bool]:
        """Up to the end of the document or the text; False: there begins a string that does not end here."""
        for token in _TOKEN.finditer(text, place):
            sign = token[0][0]
            if sign == _TEXT[0]:
                if not token[1] and not ends:
                    self._keep(text[place : token.start()])
                    self._in_line = True
                    return token.start(), False
                continue
            self._depth += 1 if sign in _OPENS else -1
            if not self._depth:
                self._keep(text[place : token.end()])
                self._close()
                return token.end(), True
        self._keep(text[place:] + b"\n" if ends else text[place:])
        return len(text), True

    def _shortened(self, string: bytes) -> bytes:
        """The beginning of a string; of one that is longer than any document only that it is one."""
        if len(string) <= self._longest:
            return string
        self._keep(string)
        slashes = len(string) - len(string.rstrip(b"\\"))
        return _TEXT + b"\\" * (slashes % 2)

    def _keep(self, part: bytes) -> None:
        self._size += len(part)
        self._parts.append(part)
        if self._size > self._longest:
            self._parts.clear()

    def _close(self) -> None:
        raw = b"".join(self._parts).removesuffix(b"\n") if self._size <= self._longest else None
        self._found.append(NumberedLine(self._begun, raw))
        self._parts.clear()
        self._depth = self._size = self._since_end = 0
        self._margin = None
