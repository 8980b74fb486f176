"""Write a table as an XLSX file whose cells are all text, so that a spreadsheet neither runs nor reformats them."""

from collections.abc import Iterable, Sequence
from io import BytesIO


def text_workbook(rows: Iterable[Sequence[str]]) -> bytes:
    """Return a workbook with one sheet."""
    from openpyxl import Workbook
    from openpyxl.cell.cell import ILLEGAL_CHARACTERS_RE

    workbook = Workbook()
    sheet = workbook.worksheets[0]
    for row_number, row in enumerate(rows, 1):
        for column_number, text in enumerate(row, 1):
            cell = sheet.cell(row_number, column_number, ILLEGAL_CHARACTERS_RE.sub(" ", text))
            cell.data_type = "s"  # openpyxl takes text that starts with = for a formula
            cell.number_format = "@"
    buffer = BytesIO()
    workbook.save(buffer)
    return buffer.getvalue()
