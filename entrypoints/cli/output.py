"""Data on standard output: tables for people, JSON for programs.

What comes from outside (names, notes, reasons of refusals) is shown with its control and text-direction characters written out: it can
neither move the cursor nor forge a line. On a terminal, columns in which nothing stands are left out; elsewhere tables have neither
frames nor a width.

Rows are written while they come, so a long list needs no memory: a table a block at a time.
"""

import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, is_dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import Any, Literal

from msgspec import Struct, structs

Format = Literal["table", "json", "jsonl"]
Row = Mapping[str, Any]

_UNSAFE = re.compile("[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
_BLOCK = 1000


def emit_rows(rows: Iterable[Row], columns: Sequence[str], form: Format, *, empty: str = "nothing there") -> int:
    """A table of these columns, or all keys of every row as JSON; returns how many rows there were."""
    if form == "table":
        return _table(iter(rows), columns, empty)
    number = 0
    for number, row in enumerate(rows, 1):
        sys.stdout.write(to_json(row) + "\n" if form == "jsonl" else ("[" if number == 1 else ",") + to_json(row))
    if form == "json":
        _write("]" if number else "[]")
    return number


def emit_object(value: Row, form: Format) -> None:
    """One object: key and value a line, or JSON."""
    if form == "table":
        width = max((len(key) for key in value), default=0)
        for key, item in value.items():
            _write(f"{key.ljust(width)}  {cell(item)}")
    else:
        _write(to_json(value))


def to_json(value: object) -> str:
    """One line of JSON that does nothing to a terminal."""
    import orjson

    text = orjson.dumps(value, default=_plain, option=orjson.OPT_UTC_Z | orjson.OPT_NON_STR_KEYS).decode()
    return _UNSAFE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def cell(value: object) -> str:
    """One value for people."""
    from orderwright.application.support.logs import printable

    match value:
        case None:
            return "-"
        case bool():
            return "yes" if value else "no"
        case datetime():
            return ago(value)
        case list() | tuple() | set() | frozenset():
            return ", ".join(map(cell, value)) or "-"
        case Mapping():
            return printable(to_json(value))
        case _:
            return printable(str(value))


def ago(at: datetime, now: datetime | None = None) -> str:
    """`3 min ago`, `in 2 h`."""
    seconds = ((now or datetime.now(UTC)) - at).total_seconds()
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")):
        if abs(seconds) >= size:
            text = f"{int(abs(seconds) // size)} {unit}"
            return f"{text} ago" if seconds > 0 else f"in {text}"
    return "now"


def _plain(value: object) -> object:
    if is_dataclass(value) and not isinstance(value, type):
        return asdict(value)
    if isinstance(value, Struct):
        return structs.asdict(value)
    return sorted(map(str, value)) if isinstance(value, (set, frozenset)) else str(value)


def _write(line: str) -> None:
    sys.stdout.write(line + "\n")


def _table(rows: Iterator[Row], columns: Sequence[str], empty: str) -> int:
    """On a terminal each block has its headings; elsewhere only the first, and a column never gets narrower."""
    widths = {column: len(column) for column in columns}
    number = 0
    while block := list(islice(rows, _BLOCK)):
        if sys.stdout.isatty():
            _framed(block, columns)
        else:
            _plain_lines(block, widths, is_first=not number)
        number += len(block)
    if not number:
        sys.stderr.write(empty + "\n")
    return number


def _framed(rows: Sequence[Row], columns: Sequence[str]) -> None:
    from rich.box import SIMPLE_HEAD
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=SIMPLE_HEAD, show_edge=False, padding=(0, 1, 0, 0))
    shown = [column for column in columns if any(cell(row.get(column)) not in {"", "-"} for row in rows)]
    for column in shown:
        table.add_column(_title(column), justify="right" if _is_numeric(column, rows) else "left", overflow="fold")
    for row in rows:
        table.add_row(*(Text(cell(row.get(column))) for column in shown))
    Console(highlight=False, markup=False, emoji=False).print(table)


def _plain_lines(rows: Sequence[Row], widths: dict[str, int], *, is_first: bool) -> None:
    from rich.cells import cell_len

    numeric = {column for column in widths if _is_numeric(column, rows)}
    lines = [[cell(row.get(column)) for column in widths] for row in rows]
    for column, texts in zip(widths, zip(*lines, strict=True), strict=True):
        widths[column] = max(widths[column], *map(cell_len, texts))
    for line in [list(map(_title, widths)), *lines] if is_first else lines:
        padded = []
        for (column, width), text in zip(widths.items(), line, strict=True):
            blank = " " * (width - cell_len(text))
            padded.append(blank + text if column in numeric else text + blank)
        _write("  ".join(padded).rstrip())


def _is_numeric(column: str, rows: Sequence[Row]) -> bool:
    return all(isinstance(row.get(column), (int, float)) for row in rows)


def _title(column: str) -> str:
    return column.replace("_", " ")
