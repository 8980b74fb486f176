"""Write command output as tables, JSON or JSON Lines, and show the progress of a long command.

Control characters and Unicode text direction characters are escaped, so that untrusted text cannot manipulate the
terminal. Rows are streamed to limit memory use.
"""

import re
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import Decimal
from itertools import islice
from typing import Any, Literal

from msgspec import Struct, structs

from orderwright.application.support.diagnostics.log_streams import log_above_progress_bar

Format = Literal["table", "json", "jsonl"]
Row = Mapping[str, Any]
ProgressCallback = Callable[[int, int], None]

REPORT_INTERVAL_S = 5.0
_UNSAFE = re.compile("[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
_COLUMN_TITLES = {"why": "reason", "promise": "guarantee", "here": "recorded", "there": "compared with"}
_BLOCK_ROWS = 1000


def emit_rows(rows: Iterable[Row], columns: Sequence[str], output_format: Format, *, empty: str = "no results") -> int:
    """Write `columns` as a table, or complete rows as JSON. Return the row count."""
    if output_format == "table":
        return _write_table(iter(rows), columns, empty)
    count = 0
    for count, row in enumerate(rows, 1):
        sys.stdout.write(
            to_json(row) + "\n" if output_format == "jsonl" else ("[" if count == 1 else ",") + to_json(row)
        )
    if output_format == "json":
        print("]" if count else "[]")
    return count


def emit_object(value: Row, output_format: Format) -> None:
    """Write an object as one key and value per line, or as JSON."""
    if output_format == "table":
        width = max((len(key) for key in value), default=0)
        for key, item in value.items():
            print(f"{key.ljust(width)}  {cell(item)}")
    else:
        print(to_json(value))


def to_json(value: object) -> str:
    """Serialize a value as one line of JSON, with terminal control characters escaped."""
    import orjson

    text = orjson.dumps(value, default=_json_default, option=orjson.OPT_UTC_Z | orjson.OPT_NON_STR_KEYS).decode()
    return _UNSAFE.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def cell(value: object) -> str:
    """Format a value for a table cell or a line of output, with control characters escaped."""
    from orderwright.application.support.diagnostics.log_fields import printable

    match value:
        case None:
            return "-"
        case bool():
            return "yes" if value else "no"
        case datetime():
            return relative_time(value)
        case list() | tuple() | set() | frozenset():
            return ", ".join(map(cell, value)) or "-"
        case Mapping():
            return printable(to_json(value))
        case _:
            return printable(str(value))


def in_time_zone(zone: tzinfo, text: str) -> str:
    """Return a `Text` with its times in the shop's time zone."""
    from orderwright.domain.text import TextValue, Wording, render

    def spell(value: TextValue | Wording) -> str:
        if isinstance(value, TextValue) and value.time:
            with suppress(OverflowError):  # the end of the year 9999
                return f"{value.time.astimezone(zone):%Y-%m-%d %H:%M %Z}"
        return value.text

    return render(text, spell)


def relative_time(at: datetime, now: datetime | None = None) -> str:
    """Format a relative time, such as `3 min ago` or `in 2 h`."""
    seconds = ((now or datetime.now(UTC)) - at).total_seconds()
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")):
        if abs(seconds) >= size:
            text = f"{round(abs(seconds) / size)} {unit}"
            return f"{text} ago" if seconds > 0 else f"in {text}"
    return "now"


def can_draw_bar() -> bool:
    """Return whether standard error is a terminal that can redraw a line."""
    if not sys.stderr.isatty():
        return False
    from rich.console import Console

    return Console(stderr=True).is_interactive


@contextmanager
def progress(label: str) -> Iterator[ProgressCallback]:
    """Show a progress bar, and yield a callback that takes the completed and total counts.

    If the output is not a terminal, print a progress line every few seconds instead.
    """
    if not sys.stderr.isatty():
        yield _line_reporter(label)
        return
    from rich.console import Console
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

    columns = (TextColumn(label), BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    with (
        log_above_progress_bar(is_drawn=can_draw_bar()),
        Progress(*columns, console=Console(stderr=True), transient=True) as bar,
    ):
        task = bar.add_task(label, total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total)


def _json_default(value: object) -> object:
    import orjson

    from orderwright.application.pipeline.projections.query_interface import ExactNumber

    if isinstance(value, ExactNumber):
        return orjson.Fragment(str(value))
    if isinstance(value, Struct):
        return structs.asdict(value)
    return sorted(map(str, value)) if isinstance(value, (set, frozenset)) else str(value)


def _write_table(rows: Iterator[Row], columns: Sequence[str], empty: str) -> int:
    """Write the rows in blocks of `_BLOCK_ROWS`.

    On a terminal, each block has a header and omits its empty columns. Redirected output has one header and no borders
    or width limit, and a later block can only widen the columns.
    """
    widths = {column: len(_title(column)) for column in columns}
    count = 0
    while block := list(islice(rows, _BLOCK_ROWS)):
        if sys.stdout.isatty():
            _write_rich_table(block, columns)
        else:
            _write_plain_table(block, widths, is_first=not count)
        count += len(block)
    if not count:
        sys.stderr.write(empty + "\n")
    return count


def _write_rich_table(rows: Sequence[Row], columns: Sequence[str]) -> None:
    from rich.box import SIMPLE_HEAD
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=SIMPLE_HEAD, show_edge=False, padding=(0, 1, 0, 0))
    visible = [column for column in columns if any(cell(row.get(column)) not in {"", "-"} for row in rows)]
    for column in visible:
        table.add_column(_title(column), justify="right" if _is_numeric(column, rows) else "left", overflow="fold")
    for row in rows:
        table.add_row(*(Text(cell(row.get(column))) for column in visible))
    Console(highlight=False, markup=False, emoji=False).print(table)


def _write_plain_table(rows: Sequence[Row], widths: dict[str, int], *, is_first: bool) -> None:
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
        print("  ".join(padded).rstrip())


def _is_numeric(column: str, rows: Sequence[Row]) -> bool:
    return all(isinstance(row.get(column), (int, float, Decimal)) for row in rows)


def _title(column: str) -> str:
    return _COLUMN_TITLES.get(column, column.replace("_", " "))


def _line_reporter(label: str) -> ProgressCallback:
    next_at = time.monotonic() + REPORT_INTERVAL_S
    first: tuple[float, int] | None = None  # resumed work does not start at zero

    def show(done: int, total: int) -> None:
        nonlocal next_at, first
        now = time.monotonic()
        started_at, started_from = first = first or (now, done)
        if now >= next_at:
            next_at, eta = now + REPORT_INTERVAL_S, ""
            if started_from < done < total:
                eta = f", ETA {timedelta(seconds=round((total - done) * (now - started_at) / (done - started_from)))}"
            sys.stderr.write(f"{label}: {done} of {total}{eta}\n")

    return show
