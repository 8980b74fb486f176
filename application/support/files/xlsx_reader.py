"""Convert one sheet of an Excel (XLSX) workbook to lines of CSV, so that the CSV reader can parse it."""

import re
import warnings
from collections.abc import Generator, Iterator
from contextlib import closing
from io import RawIOBase
from itertools import islice
from pathlib import Path
from typing import IO, Any, BinaryIO
from zipfile import ZipFile

from orderwright.application.support.files.text_files import CHUNK, MemoryFile, TextLines, UnreadableTextError

SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")  # the second is .xls or an encrypted workbook
MAX_UNPACKED_MB = 200
MAX_PRELOADED_MB = 32  # openpyxl streams sheets, but keeps shared strings and styles in memory
MAX_UPLOAD_MB = 16  # unpacked
MAX_ROWS = 1_048_576
MAX_COLUMNS = 1_000
FORMATTED = " [custom format]"
UNCALCULATED = " [not calculated]"

_LINE_BREAKS = re.compile(r"(?:_x000D_|[\r\n])+")
_SHEET = re.compile(r"xl/worksheets/[^/]+\.xml")
# These use no possessive quantifiers, with which Python 3.11.2 (Debian 12) matches too much.
# A cell without `r` takes its column from the cell before it, which must then stay.
_EMPTY_CELL = re.compile(
    rb"<(?:x:)?c\b[^<>]*(?:(?<=/)>|>(?:<f\b[^<>]*(?:(?<=/)>|>[^<]*</f>))?(?:<v ?/>|<v></v>)?</(?:x:)?c>)\s*"
    rb"(?=<(?:x:)?c r=|</(?:x:)?row>)"
)
# Short runs stay, so that rows without `r` keep their numbers.
_EMPTY_ROWS = re.compile(rb"(?:<(?:x:)?row\b[^<>]*(?:(?<=/)>|>\s*</(?:x:)?row>)\s*){20,}")
_HIDDEN_ROW = re.compile(rb"""<(?:x:)?row\b[^<>]*\shidden=["'](?:1|true)["'][^<>]*(?<!/)>\s*<(?:x:)?c\b""")
_MAX_TAG_LENGTH = 500
_MAX_FORMULA_BYTES = 16_384
# A library that cannot calculate saves 0 as each formula's result, and sets this flag for the spreadsheet program.
_NEEDS_CALCULATION = re.compile(rb"""fullCalcOnLoad=["'](?:1|true)""")
_ZERO_FORMULA = re.compile(rb'<c( r="\w+")[^<>]*><f\b[^<>]*(?:(?<=/)>|>[^<]*</f>)<v>0</v>')
_FORMAT_CODES = re.compile(r"\[[^\[\]]*\]|[_*].|General|E[+-]0+$|;.*", re.IGNORECASE)
_FORMAT_LITERAL = re.compile(r'[^\W\d]|[-/1-9]|0[\\" ]+\.?"?0')  # as in 000-000, "A"0 and 00\.00


def table_lines(path: Path | MemoryFile, encoding: str | None = None) -> TextLines:
    """Return the lines of a CSV file, or of a workbook's first sheet. A pipe cannot be a workbook."""
    if path.is_file():
        with path.open("rb") as file:
            if file.read(4) in SIGNATURES:
                return XlsxLines(path)
    return TextLines(path, encoding)


class XlsxLines(TextLines):
    """Yields one line per row. Formulas give their saved results. Iteration raises `UnreadableTextError`.

    Hidden rows are an error, because a filter may or may not be meant to exclude them. A number that a spreadsheet
    would display differently gets the suffix `FORMATTED` or `UNCALCULATED`, because only `Table` knows whether its
    column matters. `fractions` has the positions of the cells in the latest row that hold floating-point numbers.

    A line break in a cell becomes a tab, so that two values stay apart. With `has_orders`, it becomes a space in a cell
    that has letters, such as an address.
    """

    def __init__(self, path: Path | MemoryFile, sheet: str = "", *, has_orders: bool = False) -> None:
        super().__init__(path)
        self._has_orders = has_orders
        self._sheet = sheet
        self.fractions: list[int] = []

    def __iter__(self) -> Generator[str, None, None]:
        from openpyxl.reader.excel import ExcelReader

        with self.path.open("rb") as file, warnings.catch_warnings():
            warnings.filterwarnings("ignore", module="openpyxl")  # about styles and extensions that it cannot save
            try:
                _check_size(file, MAX_UPLOAD_MB if isinstance(self.path, MemoryFile) else MAX_UNPACKED_MB)
                reader = ExcelReader(file, read_only=True, data_only=True, keep_links=False)
                with _Archive(file) as reader.archive, closing(_shared_strings(reader)) as strings:
                    reader.read_strings = lambda: None
                    reader.shared_strings = _LazyStrings(strings)
                    reader.read()
                    reader.archive.refuses_hidden_rows = True  # `read` has opened the other sheets too
                    workbook = reader.archive.read(reader.parser.workbook_part_name)
                    reader.archive.marks_formulas = bool(_NEEDS_CALCULATION.search(workbook))
                    yield from self._lines(self._select(reader.wb.worksheets))
            except UnreadableTextError:
                raise
            except Exception as error:  # openpyxl raises many exception types for damaged files
                raise UnreadableTextError(
                    "the file is compressed, cut off, damaged, password-protected, or an .xls or .ods spreadsheet: "
                    "unpack it, or save it as .xlsx or CSV"
                ) from error

    def _lines(self, sheet: Any) -> Iterator[str]:  # noqa: ANN401 - openpyxl has no annotations
        sheet.reset_dimensions()  # some programs declare too few rows
        for number, row in enumerate(sheet.iter_rows(), 1):
            if number > MAX_ROWS or any(cell.value is not None for cell in row[MAX_COLUMNS:]):
                raise UnreadableTextError(
                    f"the sheet has more than {MAX_ROWS} rows or {MAX_COLUMNS} columns: save it as CSV"
                )
            self.fractions = [index for index, cell in enumerate(row) if isinstance(cell.value, float)]
            cells = [
                "" if cell.value is None else _cell(cell.value, cell.number_format, joins_text=self._has_orders)
                for cell in row
            ]
            yield ";".join(cells).rstrip(";")

    def _select(self, sheets: list[Any]) -> Any:  # noqa: ANN401 - openpyxl has no annotations
        visible = [sheet for sheet in sheets if sheet.sheet_state == "visible"]
        if not self._sheet:
            notice = (
                f"only the first sheet, {visible[0].title!r}, was read; to read another sheet, make it the first one"
            )
            notice += " or set `sheet` in a column mapping file" if self._has_orders else ""
            self.notices = [notice] if len(visible) > 1 else []
            return visible[0]
        for sheet in sheets:
            if sheet.title == self._sheet:
                return sheet
        raise UnreadableTextError(f"there is no sheet {self._sheet!r}; the sheets are {[s.title for s in visible]}")


class _LazyStrings:
    """The workbook's shared strings, parsed on demand, so that reading the first rows of a large sheet is fast."""

    def __init__(self, strings: Iterator[str]) -> None:
        self._remaining = strings
        self._parsed: list[str] = []

    def __getitem__(self, index: int) -> str:
        self._parsed += islice(self._remaining, max(0, index + 1 - len(self._parsed)))
        return self._parsed[index]


def _shared_strings(reader: Any) -> Generator[str, None, None]:  # noqa: ANN401 - openpyxl has no annotations
    from openpyxl.cell.text import Text
    from openpyxl.xml.constants import SHARED_STRINGS
    from openpyxl.xml.functions import iterparse

    with reader.archive.open(reader.package.find(SHARED_STRINGS).PartName.removeprefix("/")) as xml:
        for _, element in iterparse(xml):
            if element.tag.endswith("}si"):
                yield Text.from_tree(element).content.replace("_x005F_", "_")
                element.clear()


class _Archive(ZipFile):
    """A workbook whose sheets are read without their empty ranges, which openpyxl would take minutes to parse."""

    refuses_hidden_rows = False
    marks_formulas = False

    def open(self, name: Any, *arguments: Any, **options: Any) -> Any:  # noqa: ANN401 - passed on unchanged
        part = super().open(name, *arguments, **options)
        if not _SHEET.fullmatch(str(name)):
            return part
        return _SheetWithoutEmptyRanges(
            part, refuses_hidden_rows=self.refuses_hidden_rows, marks_formulas=self.marks_formulas
        )


class _SheetWithoutEmptyRanges(RawIOBase):
    def __init__(self, xml: IO[bytes], *, refuses_hidden_rows: bool, marks_formulas: bool) -> None:
        self._xml = xml
        self._refuses_hidden_rows = refuses_hidden_rows
        self._marks_formulas = marks_formulas
        self._tail = b""

    def read(self, _size: int = -1, /) -> bytes:
        """Return the next chunk of any size. An empty element that spans two chunks stays, which is harmless."""
        while chunk := self._xml.read(CHUNK):
            if self._marks_formulas:
                chunk = _ZERO_FORMULA.sub(rf'<c\1 t="str"><v>0{UNCALCULATED}</v>'.encode(), self._complete_cell(chunk))
            if kept := _EMPTY_ROWS.sub(b"", _EMPTY_CELL.sub(b"", chunk)):
                if self._refuses_hidden_rows and _HIDDEN_ROW.search(self._tail + kept):
                    raise UnreadableTextError(
                        "the sheet has hidden or filtered rows: show them, or copy the rows that you need to a new file"
                    )
                self._tail = kept[-_MAX_TAG_LENGTH:]
                return kept
        return b""

    def _complete_cell(self, chunk: bytes) -> bytes:
        """Extend the chunk to the end of a cell, so that no formula spans two chunks."""
        extended = bytearray(chunk)
        for _ in range(_MAX_FORMULA_BYTES):
            if extended.endswith((b"</c>", b"</row>")) or not (byte := self._xml.read(1)):
                break
            extended += byte
        return bytes(extended)

    def close(self) -> None:
        self._xml.close()
        super().close()


def _check_size(file: BinaryIO, max_mb: int) -> None:
    """Check the declared sizes. `zipfile` never unpacks more than those."""
    with ZipFile(file) as archive:
        parts = archive.infolist()
    preloaded = [part for part in parts if not part.filename.startswith(("xl/worksheets/", "xl/media/"))]
    for subset, limit, noun in ((parts, max_mb, "data"), (preloaded, MAX_PRELOADED_MB, "text and styles")):
        if sum(part.file_size for part in subset) > limit * 1_048_576:
            raise UnreadableTextError(f"the workbook unpacks to more than {limit} MB of {noun}: save it as CSV")


def _cell(value: object, number_format: str, *, joins_text: bool) -> str:
    if isinstance(value, int | float) and not isinstance(value, bool):
        if "%" in number_format:
            return f"{value:%}"
        if 0 < abs(value) < 0.001:  # the format below would give scientific notation
            return f"{value:.10f}"
        # Spreadsheets keep 15 digits. A longer ID comes out in scientific notation, which callers reject.
        number = f"{round(value, 10):.15G}".zfill(0 if number_format.strip("0") else len(number_format))
        is_formatted = _FORMAT_LITERAL.search(_FORMAT_CODES.sub("", number_format))
        return number + FORMATTED if is_formatted else number
    line_break = " " if joins_text and any(map(str.isalpha, str(value))) else "\t"
    return '"' + _LINE_BREAKS.sub(line_break, str(value)).replace('"', '""') + '"'
