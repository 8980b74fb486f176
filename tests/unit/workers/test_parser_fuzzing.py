"""Fuzz tests: file and message parsers either accept their input or raise a validation error."""

import csv
import io
import json
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from zipfile import ZipFile

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.application.back_office.orders.cancellation_csv import read_cancellations
from orderwright.application.back_office.reconcile.stock import read_count
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import REASON, ColumnNames, StockTable, skip_totals
from orderwright.application.pipeline.bundles.csv_file import read_bundles
from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import CommandRefused, Misconfigured, OutcomeUnknown
from orderwright.domain.outside import PickStatus, PickStoodDown
from orderwright.domain.outside_results import check_result
from orderwright.infrastructure.gateways import responses
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.payment_ledger import read_ledger_pages
from orderwright.infrastructure.gateways.response_classification import parse
from orderwright.infrastructure.gateways.stripe.payments_export import is_csv, read_payments
from orderwright.workers.intake.consumer import INTAKE_QUEUE, parse_message
from tests.kit import stock_exports
from tests.kit.corpus import VALID_ORDER

pytestmark = pytest.mark.slow

MOVEMENT = {
    "key": "A:auth:1",
    "operation": "authorize",
    "reference": "r",
    "amount": 1,
    "currency": "EUR",
    "at": "2026-11-23T10:00:00Z",
}
EXPORT = "id,Amount,Currency,Status,Captured,Created (UTC)\nch_1,%s,eur,Paid,true,2026-07-02 15:04\n"
Read = Callable[[Path], object]


def export(path: Path) -> object:
    return is_csv(path) and list(read_payments(path))


def counts(*locations: str, reserved: dict[str, int] | None = None) -> Read:
    options = {"warehouse": "MAIN", "locations": locations, "reserved": reserved}
    return lambda path: skip_totals(CountFile(path=path, **options), known=lambda _: ())


def message(path: Path) -> object:
    return parse_message(Inbound(queue=INTAKE_QUEUE, body=path.read_bytes())).parts


PARSERS: dict[str, tuple[Read, str]] = {
    "count": (read_count, "warehouse,sku,on_hand\nMAIN,CUP,12\nMAIN,POT,3.00\n"),
    "shopify": (counts(), stock_exports.SHOPIFY),
    "shopify-locations": (counts("Workshop"), stock_exports.SHOPIFY_LOCATIONS),
    "shopify-available": (counts("Workshop", reserved={}), stock_exports.SHOPIFY_AVAILABLE),
    "woocommerce": (counts(reserved={}), stock_exports.WOOCOMMERCE),
    "woocommerce-translated": (
        lambda path: list(
            CountFile(path=path, warehouse="MAIN", names=ColumnNames("Artikelnummer", "Lager"), reserved={})
        ),
        stock_exports.WOOCOMMERCE_GERMAN,
    ),
    "odoo": (counts("WH/Stock"), stock_exports.ODOO),
    "shipstation": (read_shipments, stock_exports.SHIPSTATION),
    "portal": (read_shipments, "Order number,Reference,Tracking,Status\n7,A/P1,T1,VOID\n8,B/P1V2,T2,\n9,,T3,\n"),
    "till": (counts(), "Name,SKU,Price,In stock\nScarf,,9.50,\nRed,RED,9.50,1250.000\nBlue,,9.50,2.000\n"),
    "bundles": (read_bundles, "bundle,component,quantity\nSET,CUP,2\nSET,POT,1\n"),
    "cancellations": (read_cancellations, 'Order No;Line;Qty;Note\nA;1;2;"two\nlines"\nB;;;\n'),
    "adjustments": (
        lambda path: list(StockTable(path, "quantity", (REASON,), signed=True)),
        'Title\nwarehouse,sku,qty,reason\nMAIN,CUP,-1,200\nMAIN,POT,"1,200.00",found\nTotal,,1199,\n',
    ),
    "export": (export, EXPORT % '"1,040.50"'),
    "statement": (
        lambda path: list(read_ledger_pages(path)),
        f"{json.dumps(MOVEMENT)}\n{json.dumps({'movements': [MOVEMENT]})}\n",
    ),
    "message": (message, f"{json.dumps(VALID_ORDER)}\n{json.dumps([VALID_ORDER])}"),
    "settings": (lambda path: load(environment={}, file=path), 'batch = 150\nwarehouses = "BERLIN:DE;LEEDS"\n'),
}
corruptions = st.tuples(
    st.integers(0, 700),
    st.integers(0, 9),
    st.binary(max_size=9) | st.sampled_from([b"9" * 5_000, b'"', b",", b"\n", b"\0"]),
)


@pytest.mark.parametrize("name", PARSERS)
@given(
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-32", "cp1252"]),
    edits=st.lists(corruptions, max_size=3),
)
@example(encoding="utf-8", edits=[(0, 0, b"PK\x03\x04")])
def test_corrupted_document_is_parsed_or_rejected(
    tmp_path_factory: pytest.TempPathFactory, name: str, encoding: str, edits: list[tuple[int, int, bytes]]
) -> None:
    read, text = PARSERS[name]
    data = text.encode(encoding)
    for offset, size, replacement in edits:
        data = data[:offset] + replacement + data[offset + size :]
    path = tmp_path_factory.getbasetemp() / name
    path.write_bytes(data)
    with suppress(CommandRefused, Misconfigured):
        read(path)


@pytest.mark.parametrize("name", ["count", "till", "portal", "cancellations"])
@given(st.lists(corruptions, max_size=2))
def test_corrupted_workbook_is_parsed_or_rejected(
    tmp_path_factory: pytest.TempPathFactory, name: str, edits: list[tuple[int, int, bytes]]
) -> None:
    read, text = PARSERS[name]
    content = stock_exports.workbook(csv.reader(io.StringIO(text), delimiter=";" if ";" in text else ","))
    path = tmp_path_factory.getbasetemp() / f"{name}.xlsx"
    with ZipFile(io.BytesIO(content)) as source, ZipFile(path, "w") as target:
        for part in source.namelist():
            data = source.read(part)
            for offset, size, replacement in edits if part.endswith("sheet1.xml") else ():
                data = data[: offset + 400] + replacement + data[offset + 400 + size :]
            target.writestr(part, data)
    with suppress(CommandRefused):
        read(path)


@pytest.mark.parametrize("result", ["picking", "shipped", "short", "rejected", "on_hold", "stood_down"])
@given(
    field=st.sampled_from(
        ["", "boxes", "reason", "id", "units", "tracking", "carrier", "at", "line", "sku", "quantity"]
    ),
    value=st.recursive(
        st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
        lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=3), inner, max_size=2),
        max_leaves=3,
    ),
    edits=st.lists(corruptions, max_size=2),
)
def test_corrupted_warehouse_report_is_parsed_or_rejected(
    result: str, field: str, value: object, edits: list[tuple[int, int, bytes]]
) -> None:
    units = {"line": 1, "sku": "#CUP", "quantity": 2}
    box = {"id": "1", "units": [units], "tracking": "T-1", "carrier": "UPS", "at": MOVEMENT["at"]}
    report = {"result": result, "boxes": [box], "reason": "damaged"}
    for part in (units, box, report):
        part.update({field: value} if field in part else {})
    body = json.dumps(report | {"at": MOVEMENT["at"], "reference": "r", "missing": [units]}).encode()
    for offset, size, replacement in edits:
        body = body[:offset] + replacement + body[offset + size :]
    response = HttpResponse(status=200, headers={"content-type": "application/json"}, body=body)
    with suppress(OutcomeUnknown):
        answer = parse(response, responses.STOOD_DOWN if result == "stood_down" else responses.PICK_STATUS).to_domain()
        check_result(answer, PickStatus | PickStoodDown, method="Warehouse.follow")


def test_oversized_amount_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "e.csv").write_text(EXPORT % ("9" * 5_000))
    with pytest.raises(CommandRefused, match="Amount: must be an amount"):
        export(tmp_path / "e.csv")
