"""Reads tables as spreadsheets and other programs save them: with titles above, blank rows, and commas, semicolons or tabs between the columns."""

import csv
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path

from orderwright.application.support.text_files import TextLines, UnreadableTextError
from orderwright.domain.errors import CommandRefused

_TITLES = 20  # lines at most before the names of the columns
_SEPARATORS = ",;\t|"


def read_table(
    path: Path, needed: Sequence[str], others: Sequence[str] = (), *, lines: TextLines | None = None
) -> Iterator[tuple[int, Mapping[str, str]]]:
    """Every row with something in these columns, and its line; a cell that is not there is empty. `lines`: those of the file, to ask them later.

    Columns are known by their names, however they are spaced: `On Hand` and `ON_HAND (units)` are `on_hand`. Raises `CommandRefused`.
    """
    try:
        yield from _rows(path, iter(lines or TextLines(path)), needed, others)
    except (UnreadableTextError, csv.Error) as error:
        raise CommandRefused(str(error), field=str(path)) from None


def _rows(
    path: Path, lines: Iterator[str], needed: Sequence[str], others: Sequence[str]
) -> Iterator[tuple[int, Mapping[str, str]]]:
    headers = ((number, _header(line, needed)) for number, line in enumerate(islice(lines, _TITLES), 1))
    above, header = next(((number, found) for number, found in headers if found), (0, None))
    if header is None:
        raise CommandRefused(f"no line names the columns {', '.join(needed)}", field=str(path))
    separator, names = header
    places = {name: names.index(name) for name in (*needed, *others) if name in names}
    rows = csv.reader(lines, delimiter=separator)
    for row in rows:
        cells = {name: row[place].strip() if place < len(row) else "" for name, place in places.items()}
        if any(cells.values()):
            yield above + rows.line_num, cells


def _header(line: str, needed: Sequence[str]) -> tuple[str, Sequence[str]] | None:
    """What separates the columns, and their names."""
    for separator in _SEPARATORS:
        names = [_plain(cell) for cell in next(csv.reader([line], delimiter=separator), ())]
        if set(needed) <= set(names):
            return separator, names
    return None


def _plain(name: str) -> str:
    return re.sub(r"[\s_-]+", "_", re.sub(r"\([^()]*\)", "", name).strip().lower())
