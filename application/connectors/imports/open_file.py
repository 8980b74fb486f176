"""Open an order file with the reader for its format."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from orderwright.application.connectors.imports.draft_mapping import draft_mapping
from orderwright.application.connectors.imports.format_detection import detect_format, read_start
from orderwright.application.connectors.imports.json_file import READERS, JsonFile
from orderwright.application.connectors.imports.mapping import TableMapping, builtin_mapping
from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.imports.order_file import NativeFile, OrderFile, RecordGroups
from orderwright.application.connectors.imports.spreadsheet_file import TableFile
from orderwright.application.support.files.csv_reader import header_candidates, normalize_header
from orderwright.application.support.files.text_files import TextLines, UnreadableTextError
from orderwright.application.support.files.xlsx_reader import SIGNATURES, XlsxLines
from orderwright.domain.errors import CommandRefused

_HEADERS = {"shopify": {"name", "financialstatus", "lineitemquantity"}, "amazon": {"orderitemid", "quantitypurchased"}}
_OTHER_AMAZON_HEADERS = {"amazon-order-id", "quantity-to-ship"}


class UnknownTableError(CommandRefused):
    """The table needs a mapping. `draft` is a guess at one."""

    def __init__(self, draft: str, notices: list[str]) -> None:
        self.draft = draft
        advice = "save the draft mapping, check it and pass it with --mapping"
        super().__init__("\n".join([f"this table is not a Shopify or Amazon export; {advice}", *notices]))


@contextmanager
def open_order_file(
    path: Path,
    options: ImportOptions,
    *,
    shop: str | None = None,
    mapping: TableMapping | None = None,
    encoding: str | None = None,
) -> Iterator[OrderFile]:
    """Open a regular file. `shop` or `mapping` overrides the detection. Raises `CommandRefused` or `OSError`."""
    if (mapping or shop != "orderwright") and not read_start(path):
        raise CommandRefused("the export is empty (0 bytes); export the orders again")
    with closing(RecordGroups()) as groups:
        file: OrderFile
        try:
            detected = detect_format(path, encoding)
            if mapping or shop == "amazon" or (detected == "table" and shop != "orderwright"):
                is_xlsx = read_start(path).startswith(SIGNATURES)
                sheet = mapping.sheet if mapping else ""
                text = XlsxLines(path, sheet, has_orders=True) if is_xlsx else TextLines(path, encoding)
                file = TableFile(text, mapping or _detect_mapping(text, shop), options, groups)
            elif (shop or detected) in READERS:
                file = JsonFile(path, shop or detected, encoding, options, groups)
            else:
                file = NativeFile(path, encoding)
        except UnreadableTextError as error:
            raise CommandRefused(str(error), field=str(path)) from None
        yield file


def _detect_mapping(text: TextLines, shop: str | None) -> TableMapping:
    if shop in _HEADERS:
        return builtin_mapping(shop)
    rows = header_candidates(text)
    if any(not _OTHER_AMAZON_HEADERS.isdisjoint(row) and "ship-service-level" in row for row in rows):
        raise CommandRefused(
            "this type of Amazon report is not supported; download the New Orders report, which has the "
            "prices and addresses of the orders that you ship. To import this file anyway, describe its "
            "columns with --mapping",
            field=str(text.path),
        )
    for name, headers in _HEADERS.items():
        if any(headers <= set(map(normalize_header, row)) for row in rows):
            return builtin_mapping(name)
    # The header is the first row with the most cells that contain letters.
    header = max(rows, key=lambda row: sum(any(map(str.isalpha, cell)) for cell in row), default=[])
    raise UnknownTableError(draft_mapping(header[:1000], [row for row in rows if row != header]), text.notices)
