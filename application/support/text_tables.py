"""Read CSV exports, tolerating title lines, blank rows, and comma, semicolon, tab or pipe delimiters."""

import csv
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path

from orderwright.application.support.text_files import TextLines, UnreadableTextError
from orderwright.domain.errors import CommandRefused

_HEADER_SEARCH_LINES = 20
_SEPARATORS = ",;\t|"


def read_table(
    path: Path, required: Sequence[str], optional: Sequence[str] = (), *, lines: TextLines | None = None
) -> Iterator[tuple[int, Mapping[str, str]]]:
    """Yield the line number and cells of each row that has a value in the requested columns.

    Missing cells are empty strings. Column names are normalized: `On Hand` and `ON_HAND (units)` match `on_hand`.
    Pass `lines` to check its `was_guessed` afterwards. Raises `CommandRefused` for an unreadable file or no header.
    """
    try:
        yield from _rows(path, iter(lines or TextLines(path)), required, optional)
    except (UnreadableTextError, csv.Error) as error:
        raise CommandRefused(str(error), field=str(path)) from None


def _rows(
    path: Path, lines: Iterator[str], required: Sequence[str], optional: Sequence[str]
) -> Iterator[tuple[int, Mapping[str, str]]]:
    headers = (
        (number, _parse_header(line, required)) for number, line in enumerate(islice(lines, _HEADER_SEARCH_LINES), 1)
    )
    header_line, header = next(((number, candidate) for number, candidate in headers if candidate), (0, None))
    if header is None:
        raise CommandRefused(f"no header row with the columns {', '.join(required)}", field=str(path))
    separator, names = header
    indexes = {name: names.index(name) for name in (*required, *optional) if name in names}
    rows = csv.reader(lines, delimiter=separator)
    for row in rows:
        cells = {name: row[index].strip() if index < len(row) else "" for name, index in indexes.items()}
        if any(cells.values()):
            yield header_line + rows.line_num, cells


def _parse_header(line: str, required: Sequence[str]) -> tuple[str, Sequence[str]] | None:
    """Return the delimiter and column names, or None if the line lacks a required column."""
    for separator in _SEPARATORS:
        names = [_normalize_name(cell) for cell in next(csv.reader([line], delimiter=separator), ())]
        if set(required) <= set(names):
            return separator, names
    return None


def _normalize_name(name: str) -> str:
    return re.sub(r"[\s_-]+", "_", re.sub(r"\([^()]*\)", "", name).strip().lower())
