"""Read a table from a CSV or XLSX file. Ambiguous input raises an error with the line number and the cause.

Stock, count, tracking and cancellation files differ only in their columns and in what a row means. `Table` does the
rest for all of them: the format, the headers that a user names, the size limit and the list of skipped rows.
"""

import csv
import re
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import NamedTuple, TypeVar

from orderwright.application.support.files.csv_cells import clean_cell, is_total_label
from orderwright.application.support.files.text_files import MemoryFile, TextLines, UnreadableTextError, strip_invisible
from orderwright.application.support.files.xlsx_reader import FORMATTED, UNCALCULATED, table_lines
from orderwright.domain.errors import CommandRefused
from orderwright.domain.redaction import redact_repr

T = TypeVar("T")

_HEADER_SEARCH_LINES = 20
_MAX_WARNINGS = 10
_MAX_OMITTED_CELLS = 10  # a line that lacks more cells than this is part of a row
_DELIMITERS = ",;\t|"
_NUMBER = re.compile(rf"[+-]?[0-9][0-9.,]*({re.escape(FORMATTED)}|{re.escape(UNCALCULATED)})?")
_SPLIT_NUMBER = re.compile(r"[+-]?[1-9][0-9]{0,2},[0-9]{3}(\.[0-9]+)?")
_THREE_ZEROS = re.compile(r"[+\u2212-]?([0-9]+)([.,])000")
_UNCLOSED_QUOTE = 'a quote (") is not closed at the end of its cell; close it, or write "" for a literal quote'
_CUT_OFF = "the file appears to be cut off inside this row"


@dataclass(frozen=True, slots=True)
class Column:
    """A column to read. Headers match regardless of case, spacing, punctuation and a unit in brackets.

    For text, a header with the column's own name takes precedence over synonyms. Two matches for a `numeric` column
    are always an error. An `exact` column also compares the text in brackets, as in `City (Shipping)`. If no other
    header matches, the first of the `fallbacks` that the file has is used. With `takes_first`, several matches are no
    error. `header` is the header that the user has named with the CLI's `option`, and replaces all others. With
    `is_sku`, a workbook must display each cell as its value. With `is_free_text`, any cell may be empty.
    """

    name: str
    synonyms: Sequence[str] = ()
    required: bool = True
    numeric: bool = False
    exact: bool = False
    fallbacks: Sequence[str] = ()
    takes_first: bool = False
    option: str = ""
    header: str = ""
    is_sku: bool = False
    is_free_text: bool = False

    def named(self, header: str, *, option: str) -> "Column":
        """Return the column as one that the user can name. An empty `header` leaves the usual ones."""
        return replace(self, header=header.strip(), option=option)

    def is_among(self, normalized_headers: Container[str]) -> bool:
        return any(normalize_header(name) in normalized_headers for name in (self.name, *self.synonyms))

    def positions(self, names: Sequence[str], normalized: Sequence[str]) -> list[int]:
        """Return the positions of the headers that match."""
        accepted = {normalize_header(self.header or self.name)}
        if not self.header and (self.numeric or accepted.isdisjoint(normalized)):
            accepted.update(map(normalize_header, self.synonyms))
        if not self.header and accepted.isdisjoint(normalized):
            present = [name for name in map(normalize_header, self.fallbacks) if name in normalized]
            accepted = set(present[:1])
        indexes = [index for index, name in enumerate(normalized) if name in accepted]
        if self.exact or self.header:
            indexes = _exact_matches(self.header or self.name, names, indexes)
        return indexes[:1] if self.takes_first else indexes


@redact_repr("cells", "raw")
class Row(NamedTuple):
    """A data row. `cells` has every requested column; `unrecognized` names the other columns that hold a value.

    `raw` has the cells before `clean_cell`. Checks for damage use it, because a spreadsheet leaves marked text intact.
    """

    location: str
    cells: Mapping[str, str]
    unrecognized: Sequence[str]
    raw: Mapping[str, str]
    starts_with_total: bool = False  # its first cell is a word such as "Total"


class Table:
    """A CSV or XLSX file with a header row. The format is detected; titles and blank rows are skipped."""

    def __init__(
        self,
        path: Path | MemoryFile,
        columns: Sequence[Column],
        *,
        encoding: str | None = None,
        max_rows: int | None = None,
    ) -> None:
        self._encoding = encoding
        self._max_rows = max_rows
        self._skipped: list[str] = []
        self._path = path
        self._columns = columns
        self._warnings: list[str] = []
        self._warning_count = 0
        self.header = Header(0, "", [], {}, ())  # that of the last read

    def read(self, parse: Callable[[Iterator[Row]], Iterable[T]]) -> Iterator[T]:
        """Yield the results of `parse`, but only after the whole file has been parsed without an error.

        A file is read twice, in constant memory, so `parse` must have no side effects except `warn` and `skip`. A
        pipe is buffered instead. Raises `CommandRefused`.
        """
        if self._path.is_file():
            deque(parse(self._rows()), maxlen=0)
            yield from parse(self._rows())
        else:
            yield from list(parse(self._rows()))

    def warn(self, message: str) -> None:
        """Add a warning. Only the first few are kept."""
        self._warning_count += 1
        if self._warning_count <= _MAX_WARNINGS:
            self._warnings.append(message)

    def skip(self, location: str, reason: str) -> None:
        """List a row that is not about the shop's goods or orders. Unlike warnings, all of these are kept."""
        self._skipped.append(f"{location}: skipped, because {reason}")

    @property
    def warnings(self) -> list[str]:
        """What the last read skipped or assumed."""
        omitted = self._warning_count - len(self._warnings)
        return self._warnings + ([f"... and {omitted} more warnings"] if omitted else []) + self._skipped

    @contextmanager
    def open(
        self, text: TextLines, *, literal_quotes: bool = False, allow_footnote: bool = False
    ) -> "Iterator[tuple[Header, Iterator[tuple[int, list[str]]]]]":
        """Give the header, and all cells of each row with its line number, in one pass. Raises `CommandRefused`.

        With `literal_quotes`, a tab-separated file may have unescaped quotes. With `allow_footnote`, a last line
        that is a single cell of several words is not a sign that the file was cut off.
        """
        self._warnings = []
        self._warning_count = 0
        self._skipped = []
        source = iter(text)
        lines: Iterator[str] = map(strip_invisible, source)
        try:
            header = self._find_header(lines, text)
            if literal_quotes and header.delimiter == "\t":
                lines = (_escape_quotes(line, len(header.names)) for line in lines)
            records = self._complete(header, self._records(header, lines), text, allow_footnote=allow_footnote)
            filled = [column for column in self._columns if column.required and not column.is_free_text]
            required = {header.indexes[column.name] for column in filled}
            yield header, self._without_suffixes(header, _aligned(header, records, required, self._at))
        except (UnreadableTextError, csv.Error) as error:
            raise CommandRefused(str(error), field=str(self._path)) from None
        finally:
            source.close()
        for notice in text.notices:
            self.warn(notice)

    def _rows(self) -> Iterator[Row]:
        needs_several_cells = sum(column.required for column in self._columns) > 1
        with self.open(table_lines(self._path, self._encoding), allow_footnote=needs_several_cells) as (header, rows):
            known = header.indexes.values()
            others = [(i, name or f"column {i + 1}") for i, name in enumerate(header.names) if i not in known]
            self.header = header
            absent = {column.name: "" for column in self._columns}
            has_decimals: dict[int, bool] = {}
            for count, (line, cells) in enumerate(rows, 1):
                if self._max_rows is not None and count > self._max_rows:
                    problem = f"a file is limited to {self._max_rows:,} rows; split the file"
                    raise CommandRefused(problem, field=self._at(line))
                for index in header.numeric:
                    if _THREE_ZEROS.fullmatch(cells[index]):
                        if index not in has_decimals:
                            has_decimals[index] = self._has_three_decimals(index)
                        cells[index] = cells[index][:-4] if has_decimals[index] else cells[index]
                raw = absent | {name: cells[index] for name, index in header.indexes.items()}
                values = {name: clean_cell(cell) for name, cell in raw.items()}
                unrecognized = [name for index, name in others if cells[index]]
                yield Row(self._at(line), values, unrecognized, raw, is_total_label(cells[0]))

    def _without_suffixes(
        self, header: "Header", rows: Iterator[tuple[int, list[str]]]
    ) -> Iterator[tuple[int, list[str]]]:
        """Remove the suffixes that `XlsxLines` has added to numbers. Refuse a doubtful number in a column that is read."""
        columns = [(header.indexes[column.name], column) for column in self._columns if column.name in header.indexes]
        for line, cells in rows:
            if "]" in "".join(cells):
                for index, column in columns:
                    _check_workbook_value(column, cells[index], cells, self._at(line))
                cells[:] = ["" if cell.endswith(UNCALCULATED) else cell.removesuffix(FORMATTED) for cell in cells]
            yield line, cells

    def _has_three_decimals(self, index: int) -> bool:
        """Return whether all numbers in a column end in `.000` or `,000`, and these are known to be decimals.

        `12.000` alone could be twelve thousand. A value such as `0.000` or `1250.000` decides it.
        """
        if not self._path.is_file():
            return False
        separators = set()
        is_certain = False
        text = table_lines(self._path, self._encoding)
        with Table(self._path, self._columns).open(text, allow_footnote=True) as (_, rows):
            for _, cells in rows:
                if match := _THREE_ZEROS.fullmatch(cells[index]):
                    separators.add(match[2])
                    is_certain = is_certain or len(match[1]) > 3 or match[1] == "0"
                elif re.search("[1-9]", cells[index]):
                    return False
        return len(separators) == 1 and is_certain

    def _complete(
        self, header: "Header", records: Iterator[tuple[int, list[str]]], text: TextLines, *, allow_footnote: bool
    ) -> Iterator[tuple[int, list[str]]]:
        """Skip blank rows, repeated headers and code fences. Then check a last row that has no line break."""
        line, cells, is_skipped = header.line, header.names, False
        for line, cells in records:
            if not (is_skipped := not any(cells) or cells in (header.names, ["```"])):
                yield line, cells
        if is_skipped or not text.ends_mid_line or (allow_footnote and len(cells) == 1 and " " in cells[0]):
            return
        if len(cells) < len(header.names):
            advice = "export the file again. If the row is complete, add a line break at its end"
            raise CommandRefused(f"{_CUT_OFF}; {advice}", field=self._at(line))
        if line == header.line or len(cells) - 1 in header.indexes.values():
            self.warn(f"{self._at(line)} ends without a line break; check that its last value was not cut off")

    def _find_header(self, lines: Iterator[str], text: TextLines) -> "Header":
        needed = [column for column in self._columns if column.required or column.header]
        required = [column.header or column.name for column in needed]
        titles: list[str] = []
        hint, fewest_missing = "", len(required)
        for number, line in enumerate(islice(lines, _HEADER_SEARCH_LINES), 1):
            splits = [(candidate, _split(line, candidate)) for candidate in _DELIMITERS]
            delimiter, names = max(splits, key=lambda split: (len(self._match(split[1])), len(split[1])))
            matches = self._match(names)
            if missing := [column.header or column.name for column in needed if column.name not in matches]:
                if len(missing) < fewest_missing:
                    hint, fewest_missing = f"; line {number} lacks {', '.join(missing)}", len(missing)
                titles.append(line)
                continue
            for name, indexes in matches.items():
                if len(indexes) > 1:
                    rivals = " and ".join(repr(names[index][:40]) for index in indexes[:2])
                    raise CommandRefused(
                        f"the headers {rivals} could both be the `{name}` column; remove one of the two columns",
                        field=self._at(number),
                    )
            nameable = [matches[column.name][0] for column in needed if column.option]
            if len(set(nameable)) < len(nameable):
                raise CommandRefused("two values would be read from one column; name different columns")
            numeric = [matches[column.name][0] for column in self._columns if column.numeric and column.name in matches]
            header = Header(number, delimiter, names, {name: found[0] for name, found in matches.items()}, numeric)
            self._check_titles(header, titles)
            return header
        expected = "all required columns" if hint and len(required) > 8 else f"the columns {', '.join(required)}"
        is_nameable = any(column.option and not column.header for column in needed)
        advice = f"; {naming_advice(self._path, needed)}" if is_nameable else ""
        advice += "".join(f"; {notice}" for notice in text.notices)
        raise CommandRefused(f"the file has no header row with {expected}{hint}{advice}", field=str(self._path))

    def _match(self, names: Sequence[str]) -> dict[str, list[int]]:
        """Return the positions of the headers that match each column. An optional column yields to a named one."""
        normalized = [normalize_header(name) for name in names]
        matches = {column.name: column.positions(names, normalized) for column in self._columns}
        named = {index for column in self._columns if column.header for index in matches[column.name]}
        for column in self._columns:
            if not (column.required or column.header or column.takes_first):
                matches[column.name] = [index for index in matches[column.name] if index not in named]
        return {name: indexes for name, indexes in matches.items() if indexes}

    def _check_titles(self, header: "Header", titles: Sequence[str]) -> None:
        """Reject data above the header, where sorting a whole sheet can leave it."""
        for number, line in enumerate(titles, 1):
            cells = _split(line, header.delimiter)
            if header.resembles_data(cells):
                raise CommandRefused(
                    "this row is above the header; move the header row to the top of the file", field=self._at(number)
                )
            if any(cells) and not line.startswith("sep="):
                self.warn(f"{self._at(number)} is above the header and was skipped")

    def _records(self, header: "Header", lines: Iterator[str]) -> Iterator[tuple[int, list[str]]]:
        """Yield each record with the number of its first line."""
        terminated = (line + "\n" for line in lines)
        reader = csv.reader(terminated, delimiter=header.delimiter, skipinitialspace=True, strict=True)
        start = header.line + 1
        try:
            for record in reader:
                end, cells = header.line + reader.line_num, list(map(str.strip, record))
                # A later stray quote, such as an inch mark, can close an open one and make the file valid CSV.
                spanned = header.delimiter.join(record).split("\n") if end > start else ()
                if spanned and sum(map(header.resembles_row, spanned)) > 1:
                    raise CommandRefused(_UNCLOSED_QUOTE, field=self._at(start))
                yield start, cells
                start = end + 1
        except csv.Error as error:
            reason = _UNCLOSED_QUOTE
            if "limit" in str(error):
                reason = (
                    f"a cell is too long (over {csv.field_size_limit():,} characters); shorten it, or check for an "
                    "unclosed quote"
                )
            elif "end of data" in str(error):
                reason += ". If this is the last row, the file may be cut off"
            raise CommandRefused(reason, field=self._at(start)) from None

    def _at(self, line: int) -> str:
        if isinstance(self._path, MemoryFile):
            return f"line {line - self._path.added_lines}"
        return f"{self._path} line {line}"


def naming_advice(path: Path | MemoryFile, columns: Iterable[Column]) -> str:
    """Say how to read a file whose headers are not recognized."""
    if isinstance(path, MemoryFile):
        return 'enter the headers of your columns under "Use other headers"'
    return f"name other headers with {' and '.join(column.option for column in columns if column.option)}"


def header_candidates(text: TextLines) -> list[list[str]]:
    """Split the lines that could be the header, each at its most frequent delimiter. Raises `UnreadableTextError`."""
    with closing(iter(text)) as source:
        lines = list(map(strip_invisible, islice(source, _HEADER_SEARCH_LINES)))
    try:
        return [_split(line, max(_DELIMITERS, key=line.count)) for line in lines]
    except csv.Error as error:
        raise UnreadableTextError(str(error)) from None


def normalize_header(name: str) -> str:
    """Reduce `On Hand`, `on_hand` and `OnHand (units)` to `onhand`."""
    return re.sub(r"\([^()]*\)|\[[^\[\]]*\]|[\W_]", "", name).casefold()


class Header(NamedTuple):
    line: int
    delimiter: str
    names: list[str]
    indexes: Mapping[str, int]
    numeric: Sequence[int]

    def resembles_row(self, line: str) -> bool:
        cells = line.split(self.delimiter)
        return len(cells) >= len(self.names) - _MAX_OMITTED_CELLS and self.resembles_data(cells)

    def resembles_data(self, cells: Sequence[str]) -> bool:
        return bool(self.numeric) and all(i < len(cells) and _NUMBER.fullmatch(cells[i].strip()) for i in self.numeric)


def _check_workbook_value(column: Column, cell: str, row: Sequence[str], location: str) -> None:
    if cell.endswith(UNCALCULATED) and not is_total_label(next(filter(None, row))):
        raise CommandRefused(
            f"the `{column.header or column.name}` cell has a formula that was never calculated; open the workbook in "
            "a spreadsheet program, recalculate it and save it",
            field=location,
        )
    if cell.endswith(FORMATTED) and column.is_sku:
        raise CommandRefused(
            f"the SKU cell holds {cell.removesuffix(FORMATTED)[:64]}, but its number format displays something else; enter the SKU as text, "
            "or save the sheet as CSV to use the displayed SKUs",
            field=location,
        )


def _exact_matches(expected: str, names: Sequence[str], candidates: list[int]) -> list[int]:
    def key(name: str) -> str:
        return re.sub(r"[^\w%]|_", "", name).casefold()

    return [i for i in candidates if names[i] == expected] or [i for i in candidates if key(names[i]) == key(expected)]


def _escape_quotes(line: str, width: int) -> str:
    """Quote the cells of a tab-separated line that only start with a quote, such as `"Dawn" poster`."""
    if '"' not in line or line.count("\t") != width - 1:  # a spreadsheet quoted a tab or a line break
        return line
    cells = map(str.strip, line.split("\t"))
    return "\t".join(c if re.fullmatch('"(?:[^"]|"")*+"|[^"]*', c) else '"' + c.replace('"', '""') + '"' for c in cells)


def _split(line: str, delimiter: str) -> list[str]:
    line = line[: csv.field_size_limit()]  # `Table._records` reports an overlong cell, with its line number
    return [cell.strip() for cell in next(csv.reader([line], delimiter=delimiter, skipinitialspace=True), ())]


def _aligned(
    header: Header, records: Iterable[tuple[int, list[str]]], required: Container[int], locate: Callable[[int], str]
) -> Iterator[tuple[int, list[str]]]:
    """Pad short rows, and reject rows in which an unquoted delimiter may have shifted the cells.

    Surplus empty cells are allowed only if every row has as many. `1,200` counts as two cells only if every row is
    as wide as the header, and the second cell's column is `required` or has a number in each of several rows.
    """
    width, lengths = len(header.names), set()
    following = [index + 1 for index in header.numeric if index + 1 < width] if header.delimiter == "," else []
    surplus = None
    splits: dict[int, CommandRefused] = {}  # by the index of the second cell
    with_text = set()
    rows = 0
    for line, cells in records:
        lengths.add(len(cells))
        is_total = bool(following) and is_total_label(cells[0])
        rows += not is_total
        if len(cells) > width and (surplus is None or any(cells[width:])):
            surplus = CommandRefused(
                f"the row has {len(cells)} cells, but the header has {width}; remove thousands separators from "
                f"numbers, and put double quotes around any cell that contains {header.delimiter!r}",
                field=locate(line),
            )
        if surplus and (len(lengths) > 1 or any(cells[width:])):
            raise surplus
        padded = cells + [""] * (width - len(cells))
        for index in following:
            if not (index in required or is_total or _NUMBER.fullmatch(padded[index])):
                with_text.add(index)
            if _SPLIT_NUMBER.fullmatch(number := f"{padded[index - 1]},{padded[index]}"):
                split = CommandRefused(
                    f"the comma in {number} could be a thousands separator or a column separator; write numbers "
                    "without commas, or separate the columns with semicolons",
                    field=locate(line),
                )
                if padded[index] == "000" or not header.names[index]:
                    raise split
                splits.setdefault(index, split)
            if index in splits and (index in with_text or lengths != {width}):
                raise splits[index]
        yield line, padded
    for index, split in splits.items():
        if rows == 1 and index not in required:
            raise split
