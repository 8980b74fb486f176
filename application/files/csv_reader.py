"""Read CSV files exported from spreadsheets. Ambiguous input raises an error with the line number and the cause."""

import csv
import re
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import NamedTuple, TypeVar

from orderwright.application.files.text_files import MemoryFile, TextLines, UnreadableTextError, strip_invisible
from orderwright.domain.errors import CommandRefused

T = TypeVar("T")

_HEADER_SEARCH_LINES = 20
_MAX_WARNINGS = 10
_MAX_OMITTED_CELLS = 10  # a line that lacks more cells than this is part of a row
_DELIMITERS = ",;\t|"
_NUMBER = re.compile(r"[+-]?[0-9][0-9.,]*")
_SPLIT_NUMBER = re.compile(r"[+-]?[1-9][0-9]{0,2},[0-9]{3}(\.[0-9]+)?")
_UNCLOSED_QUOTE = 'a quote (") is not closed at the end of its cell; close it, or write "" for a literal quote'
_CUT_OFF = "the file appears to be cut off inside this row"


@dataclass(frozen=True, slots=True)
class Column:
    """A column to read. Headers match regardless of case, spacing, punctuation and a unit in brackets.

    For text, a header with the column's own name takes precedence over synonyms. Two matches for a `numeric` column
    are always an error. An `exact` column also compares the text in brackets, as in `City (Shipping)`. If no other
    header matches, the first of the `fallbacks` that the file has is used. With `takes_first`, several matches are no
    error.
    """

    name: str
    synonyms: Sequence[str] = ()
    required: bool = True
    numeric: bool = False
    exact: bool = False
    fallbacks: Sequence[str] = ()
    takes_first: bool = False

    def is_among(self, normalized_headers: Container[str]) -> bool:
        return any(normalize_header(name) in normalized_headers for name in (self.name, *self.synonyms))


class Row(NamedTuple):
    """A data row. `cells` has every requested column; `unrecognized` names the other columns that hold a value."""

    location: str
    cells: Mapping[str, str]
    unrecognized: Sequence[str]


class Table:
    """A CSV file with a header row. The encoding and delimiter are detected; titles and blank rows are skipped.

    `header_advice` ends the error about a missing header.
    """

    def __init__(self, path: Path | MemoryFile, columns: Sequence[Column], *, header_advice: str = "") -> None:
        self._header_advice = header_advice
        self._path = path
        self._columns = columns
        self._warnings: list[str] = []
        self._warning_count = 0
        self.header = Header(0, "", [], {}, ())  # that of the last read

    def read(self, parse: Callable[[Iterator[Row]], Iterable[T]]) -> Iterator[T]:
        """Yield the results of `parse`, but only after the whole file has been parsed without an error.

        A file is read twice, in constant memory, so `parse` must have no side effects except `warn`. A pipe is
        buffered instead. Raises `CommandRefused`.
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

    @property
    def warnings(self) -> list[str]:
        """What the last read skipped or assumed."""
        omitted = self._warning_count - len(self._warnings)
        return self._warnings + ([f"... and {omitted} more warnings"] if omitted else [])

    @contextmanager
    def open(
        self, text: TextLines, *, literal_quotes: bool = False, allow_footnote: bool = False
    ) -> "Iterator[tuple[Header, Iterator[tuple[int, list[str]]]]]":
        """Give the header, and all cells of each row with its line number, in one pass. Raises `CommandRefused`.

        With `literal_quotes`, a tab-separated file may have unescaped quotes. With `allow_footnote`, a last line
        that is a single cell of several words is not a sign that the file was cut off.
        """
        self._warnings, self._warning_count = [], 0
        source = iter(text)
        lines: Iterator[str] = map(strip_invisible, source)
        try:
            header = self._find_header(lines)
            if literal_quotes and header.delimiter == "\t":
                lines = (_escape_quotes(line, len(header.names)) for line in lines)
            records = self._complete(header, self._records(header, lines), text, allow_footnote=allow_footnote)
            yield header, _aligned(header, records, self._at)
        except (UnreadableTextError, csv.Error) as error:
            raise CommandRefused(str(error), field=str(self._path)) from None
        finally:
            source.close()
        for notice in text.notices:
            self.warn(notice)

    def _rows(self) -> Iterator[Row]:
        needs_several_cells = sum(column.required for column in self._columns) > 1
        with self.open(TextLines(self._path), allow_footnote=needs_several_cells) as (header, rows):
            known = header.indexes.values()
            others = [(i, name or f"column {i + 1}") for i, name in enumerate(header.names) if i not in known]
            self.header = header
            absent = {column.name: "" for column in self._columns}
            for line, cells in rows:
                values = absent | {name: cells[index] for name, index in header.indexes.items()}
                yield Row(self._at(line), values, [name for index, name in others if cells[index]])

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

    def _find_header(self, lines: Iterator[str]) -> "Header":
        required = [column.name for column in self._columns if column.required]
        titles: list[str] = []
        hint, fewest_missing = "", len(required)
        for number, line in enumerate(islice(lines, _HEADER_SEARCH_LINES), 1):
            splits = [(candidate, _split(line, candidate)) for candidate in _DELIMITERS]
            delimiter, names = max(splits, key=lambda split: (len(self._match(split[1])), len(split[1])))
            matches = self._match(names)
            if missing := [name for name in required if name not in matches]:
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
            numeric = [matches[column.name][0] for column in self._columns if column.numeric and column.name in matches]
            header = Header(number, delimiter, names, {name: found[0] for name, found in matches.items()}, numeric)
            self._check_titles(header, titles)
            return header
        expected = "all required columns" if hint and len(required) > 8 else f"the columns {', '.join(required)}"
        advice = f"; {self._header_advice}" if self._header_advice else ""
        raise CommandRefused(f"the file has no header row with {expected}{hint}{advice}", field=str(self._path))

    def _match(self, names: Sequence[str]) -> dict[str, list[int]]:
        """Return the positions of the headers that match each column."""
        normalized, matches = [normalize_header(name) for name in names], {}
        for column in self._columns:
            accepted = {normalize_header(column.name)}
            if column.numeric or accepted.isdisjoint(normalized):
                accepted.update(map(normalize_header, column.synonyms))
            if accepted.isdisjoint(normalized):
                present = [name for name in map(normalize_header, column.fallbacks) if name in normalized]
                accepted = set(present[:1])
            indexes = [index for index, name in enumerate(normalized) if name in accepted]
            if column.exact:
                indexes = _exact_matches(column.name, names, indexes)
            if indexes:
                matches[column.name] = indexes[:1] if column.takes_first else indexes
        return matches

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
    header: Header, records: Iterable[tuple[int, list[str]]], locate: Callable[[int], str]
) -> Iterator[tuple[int, list[str]]]:
    """Pad short rows, and reject rows in which an unquoted delimiter may have shifted the cells.

    Surplus empty cells are allowed only if every row has as many. `1,200` counts as two cells only if every row is
    as wide as the header and the second cell has a named column.
    """
    width, lengths = len(header.names), set()
    surplus = split = None
    for line, cells in records:
        lengths.add(len(cells))
        if len(cells) > width and (surplus is None or any(cells[width:])):
            surplus = CommandRefused(
                f"the row has {len(cells)} cells, but the header has {width}; remove thousands separators from "
                f"numbers, and put double quotes around any cell that contains {header.delimiter!r}",
                field=locate(line),
            )
        if surplus and (len(lengths) > 1 or any(cells[width:])):
            raise surplus
        for index in header.numeric if header.delimiter == "," else ():
            if _SPLIT_NUMBER.fullmatch(number := ",".join(pair := cells[index : index + 2])) and len(pair) == 2:
                split = CommandRefused(
                    f"the comma in {number} could be a thousands separator or a column separator; write numbers "
                    "without commas, or separate the columns with semicolons",
                    field=locate(line),
                )
                if pair[1] == "000" or not header.names[index + 1]:
                    raise split
        if split and lengths != {width}:
            raise split
        yield line, cells + [""] * (width - len(cells))
