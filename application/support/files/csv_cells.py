"""Clean the cells of every kind of table, and parse their quantities and IDs, as spreadsheets write them."""

import re

from orderwright.application.support.files.csv_export import unescape_formula
from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused

MAX_UNITS = 1_000_000_000
QUANTITY_HEADERS = ("quantity", "qty", "units", "pieces", "pcs")
TOTAL = re.compile(r"((grand |sub)?totals?|sum|summe|gesamt):?", re.IGNORECASE)
# Excel and LibreOffice write these labels in pivot tables and subtotals, in English, German and French.
_SUM = "(?:total|sum|result|summe|ergebnis|somme|résultat)"
_OVERALL = "(?:grande? |große |total |summe |gesamt ?|zwischen|sous-)"
PIVOT_TOTAL = re.compile(rf"({_OVERALL}{_SUM}|total général|total general):?", re.IGNORECASE)  # the last is Spanish
SUBTOTALS = [re.compile(form, re.IGNORECASE) for form in (f"(.+) {_SUM}", "(?:total|somme) (.+)")]
BLANK = re.compile(r"\((blank|empty|leer|vide)\)", re.IGNORECASE)
DATE_CELL = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2} 00:00:00")  # as `XlsxLines` writes it
_INTEGER = re.compile(r"([+-]?\d{1,30})(?:[.,](?:0{1,2}|0{4,10}))?")
_GROUPED_INTEGER = re.compile(
    r"([+-]?[1-9][0-9]{0,2}([.,'\u2019 \xa0\u202f])[0-9]{3}(?:\2[0-9]{3}){0,9})(?!\2)([.,]00?)?"
)
_AMBIGUOUS_NUMBER = re.compile(r"[+-]?[0-9]{1,3}([.,])[0-9]{3}")
_SCIENTIFIC_NOTATION = re.compile(r"[0-9](?:[.,][0-9]+)?E\+[0-9]+")
_WORDS = re.compile(r"(?![OoIl]+$)[^\W\d_][^\d,;|\t\0]*|[-\u2013\u2014\u221e]+")  # "lO" is a mistyped 10
_MARKED_NUMBER = re.compile(r"'([-+=@].*|[0-9][0-9.,]*)", re.DOTALL)
_ORDER_PLACEHOLDERS = frozenset({"N/A", "#N/A", "NULL", "NaN", "\\N"})
_ERROR_VALUE = re.compile(  # in English, German, French, Spanish, Italian and Dutch
    r"#(N/[ABD]|NV|¿?(NAME|NOM|NOMBRE|NOME|NAAM)\?|¡?(REF|VALUE|DIV/0|NUM|NULL|SPILL|CALC|FIELD|BLOCKED|ERROR"
    r"|BEZUG|WERT|ZAHL|ÜBERLAUF|VALEUR|NOMBRE|NUL|VALOR|NULO|RIF|VALORE|VERW|WAARDE|GETAL|DEEL/0)!)"
    r"|(Err|Fehler):5[0-9]{2}"
)


def clean_cell(cell: str, *, is_escaped: bool = False) -> str:
    """Remove the marker that keeps `="007"`, `'007` or `'-A` as text in a spreadsheet.

    Any other leading apostrophe may belong to the value, as in the SKU `'90s-TEE`. It is removed only with `is_escaped`.
    """
    if cell.startswith('="') and cell.endswith('"'):
        return cell[2:-1]
    if "'" not in cell:
        return cell
    if (unescaped := unescape_formula(cell)) != cell:
        return unescaped
    return cell.removeprefix("'") if is_escaped or _MARKED_NUMBER.fullmatch(cell) else cell


def clean_order_cell(cell: str) -> str:
    """Clean a cell of an order export. These write `NULL` for no value, and escape postal codes such as `'1012 AB`."""
    return "" if cell in _ORDER_PLACEHOLDERS else clean_cell(cell, is_escaped=cell[1:2].isdigit())


def is_total_label(cell: str) -> bool:
    """Return whether a cell is a label such as `Total` or `Grand Total`, which names no SKU or warehouse."""
    return bool(TOTAL.fullmatch(cell) or PIVOT_TOTAL.fullmatch(cell))


def describe_error_value(cell: str) -> str:
    """Return the problem if the cell holds the result of a failed formula, such as `#REF!`, or else an empty string."""
    if not _ERROR_VALUE.fullmatch(cell):
        return ""
    return f"has the spreadsheet error {cell}; correct the cell's formula, or enter its value"


def refuse_error_value(cell: str, field: str) -> None:
    """Raise `CommandRefused` if the cell holds the result of a failed formula."""
    if problem := describe_error_value(cell):
        raise CommandRefused(problem, field=field)


def states_no_quantity(text: str) -> bool:
    """Return whether a cell is empty or has a placeholder, such as `not tracked` or a dash, and no damaged number."""
    return not text or bool(_WORDS.fullmatch(text))


def parse_units(text: str, name: str, location: str | None = None, *, signed: bool = False) -> int:
    """Parse a whole number, such as `12`, `12.00` or `1 200`. Raise `CommandRefused` if it is invalid or ambiguous."""
    text = text.strip().replace("\N{MINUS SIGN}", "-")
    if match := _INTEGER.fullmatch(text):
        units = int(match[1])
    elif match := _AMBIGUOUS_NUMBER.fullmatch(text):
        raise CommandRefused(
            f"{name} must be a whole number, but the {match[1]!r} in {text} could be a thousands separator or a "
            "decimal separator; write digits only",
            field=location,
        )
    elif match := _GROUPED_INTEGER.fullmatch(text):
        units = int(match[1].replace(match[2], ""))
    elif _SCIENTIFIC_NOTATION.fullmatch(text.lstrip("-")):
        raise CommandRefused(f"{name} is in scientific notation and may be rounded; write digits only", field=location)
    else:
        raise CommandRefused(f"{name} must be a whole number, such as 12, not {text[:10]!r}", field=location)
    if abs(units) > MAX_UNITS:
        raise CommandRefused(
            f"{name} exceeds the limit of {MAX_UNITS:,}; check whether a barcode was entered in this cell by mistake",
            field=location,
        )
    if units < 0 and not signed:
        raise CommandRefused(f"{name} must not be negative, but is {units}", field=location)
    return units


def parse_id(text: str, name: str, location: str, *, is_escaped: bool = False) -> str:
    """Return the encoded ID in a raw cell. Raise `CommandRefused` if it is invalid or a spreadsheet has damaged it."""
    field = f"{location}: {name}"
    refuse_error_value(text, field)
    if _SCIENTIFIC_NOTATION.fullmatch(text):
        raise CommandRefused(
            f"the {name} was shortened by a spreadsheet to scientific notation; format the column as text "
            "and enter the full value again",
            field=location,
        )
    if DATE_CELL.fullmatch(text):
        raise CommandRefused(
            f"a spreadsheet turned the {name} into a date; format the column as text and enter the value again",
            field=location,
        )
    return id_encoding.encode_id(id_encoding.validate_id(clean_cell(text, is_escaped=is_escaped), field))
