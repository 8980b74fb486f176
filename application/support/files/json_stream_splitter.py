"""Split a byte stream into JSON documents. Accepts JSON Lines, JSON arrays and concatenated multi-line objects.

The splitter joins lines until their brackets balance. It returns array elements one at a time, which keeps memory use
bounded. If a document lacks its closing bracket, the splitter resumes where the next document clearly starts. A line
longer than 64 MB raises an error, because such input is probably not JSON (a binary file, for example).
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from orderwright.application.support.files.text_files import UnreadableTextError
from orderwright.domain.redaction import redact_repr

MAX_LINE_BYTES = 64 * 1_048_576

_SEPARATORS = re.compile(rb"[\s,\[\]]*+")
_TOKEN = re.compile(rb'"[^"\\]*+(?:\\.[^"\\]*+)*+("?)|[{}\[\]]', re.DOTALL)
_BRACKET = re.compile(rb"[{}\[\]]")
_LONE_BRACE = re.compile(rb"\{\s*+\Z")
_OPENING_BRACKETS = frozenset(b"{[")
_QUOTE = b'"'


@redact_repr("raw")
@dataclass(frozen=True, slots=True)
class NumberedLine:
    """A document and its 1-based starting line. `raw` is None if the document exceeded the size limit."""

    number: int
    raw: bytes | None


def read_documents(chunks: Iterable[bytes], *, limit: int, key: bytes = b'"order_id"') -> Iterator[list[NumberedLine]]:
    """Yield, for each input chunk, the documents that it completes.

    `key` must be a field that occurs in every top-level document and in no nested object. Raises
    `UnreadableTextError` for an overlong line, or after the last document if the input ends inside an array.
    """
    splitter = _Splitter(limit, key)
    for chunk in chunks:
        yield splitter.feed(chunk)
    yield splitter.end()
    if splitter.open_arrays > 0:
        raise UnreadableTextError(
            "the file appears to be cut off, because its JSON array has no closing bracket; export the file again"
        )


class _Splitter:
    """Incremental splitter. `_parts` buffers the current document and `_depth` counts its open brackets."""

    def __init__(self, limit: int, key: bytes) -> None:
        self.open_arrays = 0
        self._key = key
        self._max_size = limit + 1  # allow for a trailing CR
        self._documents: list[NumberedLine] = []
        self._line_number = 1
        self._partial_line = b""
        self._bytes_since_boundary = 0
        self._in_line = False
        self._skip_line = False
        self._depth = 0
        self._start_line = 1
        self._parts: list[bytes] = []
        self._size = 0
        self._indent: bytes | None = None

    def feed(self, chunk: bytes) -> list[NumberedLine]:
        self._documents, self._bytes_since_boundary = [], self._bytes_since_boundary + len(chunk)
        *lines, rest = (self._partial_line + chunk).split(b"\n")
        for line in lines:
            self._process_line(line)
        self._partial_line = self._read(rest, ends_line=False) if len(rest) > self._max_size else rest
        if self._bytes_since_boundary > MAX_LINE_BYTES:
            raise UnreadableTextError(
                f"line {self._line_number} does not end within {MAX_LINE_BYTES // 1_048_576} MB: check that the "
                "input is JSON"
            )
        return self._documents

    def end(self) -> list[NumberedLine]:
        self._documents = []
        self._process_line(self._partial_line)
        if self._depth:
            self._close()
        return self._documents

    def _process_line(self, line: bytes) -> None:
        """Process a complete line, or the final part of a long one."""
        if self._line_number > self._start_line + 1 and self._depth and not self._in_line and not _BRACKET.search(line):
            self._append(line + b"\n")
            self._line_number += 1
            self._bytes_since_boundary = 0
            return
        if self._depth and not self._in_line and self._starts_new_document(line):
            self._close()
        if line.startswith(b"{") and line.rstrip().endswith(b"}") and not self._depth and not self._in_line:
            self._documents.append(NumberedLine(self._line_number, line if len(line) <= self._max_size else None))
        else:
            self._read(line, ends_line=True)
        self._in_line = self._skip_line = False
        self._line_number += 1
        self._bytes_since_boundary = 0

    def _starts_new_document(self, line: bytes) -> bool:
        """Return whether this line starts a document although the current one is unterminated."""
        if self._key in line and line.lstrip(b" \t[,").startswith(b"{") and line.rstrip(b" \t\r],").endswith(b"}"):
            return True
        if self._indent is None:
            return False
        if self._line_number == self._start_line + 1 and not line.startswith(
            (self._indent + b" ", self._indent + b"\t")
        ):
            self._indent = None  # the input is not indented
            return False
        return line.rstrip() == self._indent + b"{"

    def _read(self, text: bytes, *, ends_line: bool) -> bytes:
        """Scan part of a line. Return the remainder that cannot be parsed without more input."""
        offset = 0
        while not self._skip_line:
            if not self._depth:
                separators = _SEPARATORS.match(text, offset)[0]  # type: ignore[index]  # always matches
                self.open_arrays = max(self.open_arrays + separators.count(b"[") - separators.count(b"]"), 0)
                offset += len(separators)
                if offset == len(text):
                    break
                if text[offset] != b"{"[0]:
                    is_whole = ends_line and not self._in_line and len(text) <= self._max_size
                    self._documents.append(NumberedLine(self._line_number, text[offset:] if is_whole else None))
                    self._skip_line, self.open_arrays = True, 0  # the skipped text may close the array
                    break
                self._start_line = self._line_number
                self._indent = text[:offset] if _LONE_BRACE.match(text, offset) and not text[:offset].strip() else None
            offset, is_consumed = self._read_document(text, offset, ends_line=ends_line)
            if not is_consumed:
                return self._truncate_string(text[offset:])
            if self._depth:
                break
        self._in_line = not ends_line
        return b""

    def _read_document(self, text: bytes, offset: int, *, ends_line: bool) -> tuple[int, bool]:
        """Scan to the end of the document or text. Return the offset, and False if it is at an unfinished string."""
        for token in _TOKEN.finditer(text, offset):
            first_byte = token[0][0]
            if first_byte == _QUOTE[0]:
                if not token[1] and not ends_line:
                    self._append(text[offset : token.start()])
                    self._in_line = True
                    return token.start(), False
                continue
            self._depth += 1 if first_byte in _OPENING_BRACKETS else -1
            if not self._depth:
                self._append(text[offset : token.end()])
                self._close()
                return token.end(), True
        self._append(text[offset:] + b"\n" if ends_line else text[offset:])
        return len(text), True

    def _truncate_string(self, string: bytes) -> bytes:
        """Reduce an unfinished string that exceeds the size limit to its opening quote and any pending escape."""
        if len(string) <= self._max_size:
            return string
        self._append(string)
        slashes = len(string) - len(string.rstrip(b"\\"))
        return _QUOTE + b"\\" * (slashes % 2)

    def _append(self, part: bytes) -> None:
        self._size += len(part)
        self._parts.append(part)
        if self._size > self._max_size:
            self._parts.clear()

    def _close(self) -> None:
        raw = b"".join(self._parts).removesuffix(b"\n") if self._size <= self._max_size else None
        self._documents.append(NumberedLine(self._start_line, raw))
        self._parts.clear()
        self._depth = self._size = self._bytes_since_boundary = 0
        self._indent = None
