"""Read CSV files as spreadsheets export them. Ambiguous input raises an error with the line number and the cause."""

import csv
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import NamedTuple, TypeVar

from orderwright.application.support.pasted_text import strip_invisible
from orderwright.application.support.text_files import TextLines, UnreadableTextError
from orderwright.domain.errors import CommandRefused

T = TypeVar("T")

_HEADER_SEARCH_LINES = 20
_MAX_WARNINGS = 10
_DELIMITERS = ",;\t|"
_NUMBER = re.compile(r"[+-]?[0-9][0-9.,]*")
_SPLIT_NUMBER = re.compile(r"[+-]?[1-9][0-9]{0,2},[0-9]{3}(\.[0-9]+)?")
_UNCLOSED_QUOTE = 'a quote (") is not closed at the end of its cell; close it, or write "" for a literal quote'


@dataclass(frozen=True, slots=True)
class Column:
    """A column to read. Headers match regardless of case, spacing, punctuation and a unit in brackets.

    For text, a header with the column's own name takes precedence over synonyms. Two matches for a `numeric` column
    are always an error.
    """

    name: str
    synonyms: Sequence[str] = ()
    required: bool = True
    numeric: bool = False


class Row(NamedTuple):
    """A data row. `cells` has every requested column; `unrecognized` names the other columns that hold a value."""

    location: str
    cells: Mapping[str, str]
    unrecognized: Sequence[str]


class Table:
    """A CSV file with a header row. The encoding and delimiter are detected; titles and blank rows are skipped."""

    def __init__(self, path: Path, columns: Sequence[Column]) -> None:
        self._path = path
        self._columns = columns
        self._warnings: list[str] = []
        self._warning_count = 0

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

    def _rows(self) -> Iterator[Row]:
        self._warnings, self._warning_count = [], 0
        text = TextLines(self._path)
        source = iter(text)
        lines = map(strip_invisible, source)
        try:
            header = self._find_header(lines)
            known = header.indexes.values()
            others = [(i, name or f"column {i + 1}") for i, name in enumerate(header.names) if i not in known]
            absent = {column.name: "" for column in self._columns}
            for location, cells in _aligned(header, self._records(header, lines)):
                values = absent | {name: cells[index] for name, index in header.indexes.items()}
                yield Row(location, values, [name for index, name in others if cells[index]])
        except (UnreadableTextError, csv.Error) as error:
            raise CommandRefused(str(error), field=str(self._path)) from None
        finally:
            source.close()
        if text.was_guessed:
            self.warn(f"{self._path} is not UTF-8; it was read as Windows-1252")

    def _find_header(self, lines: Iterator[str]) -> "_Header":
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
                    raise CommandRefused(f"{rivals} could both be {name}; remove one column", field=self._at(number))
            numeric = [matches[column.name][0] for column in self._columns if column.numeric and column.name in matches]
            header = _Header(number, delimiter, names, {name: found[0] for name, found in matches.items()}, numeric)
            self._check_titles(header, titles)
            return header
        raise CommandRefused(f"no header row with the columns {', '.join(required)}{hint}", field=str(self._path))

    def _match(self, names: Sequence[str]) -> dict[str, list[int]]:
        """Return the positions of the headers that match each column."""
        normalized, matches = [normalize_header(name) for name in names], {}
        for column in self._columns:
            accepted = {normalize_header(column.name)}
            if column.numeric or accepted.isdisjoint(normalized):
                accepted.update(map(normalize_header, column.synonyms))
            if indexes := [index for index, name in enumerate(normalized) if name in accepted]:
                matches[column.name] = indexes
        return matches

    def _check_titles(self, header: "_Header", titles: Sequence[str]) -> None:
        """Reject data above the header, where sorting a whole sheet can leave it."""
        for number, line in enumerate(titles, 1):
            cells = _split(line, header.delimiter)
            if header.resembles_data(cells):
                raise CommandRefused("this row is above the header; move the header to the top", field=self._at(number))
            if any(cells) and not line.startswith("sep="):
                self.warn(f"{self._at(number)} is above the header and was skipped")

    def _records(self, header: "_Header", lines: Iterator[str]) -> Iterator[tuple[str, list[str]]]:
        """Yield each record with the location of its first line, skipping repeated headers and code fences."""
        terminated = (line + "\n" for line in lines)
        reader = csv.reader(terminated, delimiter=header.delimiter, skipinitialspace=True, strict=True)
        start = header.line + 1
        try:
            for record in reader:
                end, cells = header.line + reader.line_num, [cell.strip() for cell in record]
                # A later stray quote, such as an inch mark, can close an open one and make the file valid CSV.
                spanned = header.delimiter.join(record).split("\n") if end > start else ()
                if spanned and sum(header.resembles_data(line.split(header.delimiter)) for line in spanned) > 1:
                    raise CommandRefused(_UNCLOSED_QUOTE, field=self._at(start))
                if any(cells) and cells not in (header.names, ["```"]):
                    yield self._at(start), cells
                start = end + 1
        except csv.Error as error:
            raise CommandRefused(
                f"{error}; check for an unclosed quote" if "limit" in str(error) else _UNCLOSED_QUOTE,
                field=self._at(start),
            ) from None

    def _at(self, line: int) -> str:
        return f"{self._path} line {line}"


def normalize_header(name: str) -> str:
    """Reduce `On Hand`, `on_hand` and `OnHand (units)` to `onhand`."""
    return re.sub(r"\([^()]*\)|\[[^\[\]]*\]|[\W_]", "", name).casefold()


class _Header(NamedTuple):
    line: int
    delimiter: str
    names: list[str]
    indexes: Mapping[str, int]
    numeric: Sequence[int]

    def resembles_data(self, cells: Sequence[str]) -> bool:
        return bool(self.numeric) and all(i < len(cells) and _NUMBER.fullmatch(cells[i].strip()) for i in self.numeric)


def _split(line: str, delimiter: str) -> list[str]:
    return [cell.strip() for cell in next(csv.reader([line], delimiter=delimiter, skipinitialspace=True), ())]


def _aligned(header: _Header, records: Iterable[tuple[str, list[str]]]) -> Iterator[tuple[str, list[str]]]:
    """Pad short rows, and reject rows in which an unquoted delimiter may have shifted the cells.

    Surplus empty cells are allowed only if every row has as many. `1,200` counts as two cells only if every row is
    as wide as the header and the second cell has a named column.
    """
    width, lengths = len(header.names), set()
    surplus = split = None
    for location, cells in records:
        lengths.add(len(cells))
        if len(cells) > width and (surplus is None or any(cells[width:])):
            surplus = CommandRefused(
                f"{len(cells)} cells, but the header has {width}; "
                f"remove thousands separators, and quote text that contains {header.delimiter!r}",
                field=location,
            )
        if surplus and (len(lengths) > 1 or any(cells[width:])):
            raise surplus
        for index in header.numeric if header.delimiter == "," else ():
            if _SPLIT_NUMBER.fullmatch(number := ",".join(pair := cells[index : index + 2])) and len(pair) == 2:
                split = CommandRefused(
                    f"{number} could be one number or two cells; "
                    "remove the thousands separator, or separate the columns with semicolons",
                    field=location,
                )
                if pair[1] == "000" or not header.names[index + 1]:
                    raise split
        if split and lengths != {width}:
            raise split
        yield location, cells + [""] * (width - len(cells))
