"""Commands refuse a file that is not Unicode before they store anything, and read it once its encoding is stated."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from orderwright.application.support.files.text_files import CHUNK
from tests.kit.program import ProcessResult, Program, order_line

MAPPING = """
currency = "EUR"
[order]
order_id = "Order"
total = "Total"
[line]
sku = "SKU"
quantity = "Qty"
unit_price = "Price"
[ship_to]
name = "Name"
street = "Street"
postal_code = "Zip"
city = "City"
country = "Country"
"""
ORDERS = "Order;SKU;Qty;Price;Total;Name;Street;Zip;City;Country\r\nA;CUP;1;5;5;Jo Berg;Weg 1;10115;Berlin;DE\r\n"
STOCK = "warehouse;sku;quantity\r\nMAIN;CUP;3\r\nMAIN;ЩИ-1;5\r\n"
PAYMENTS = "id,Created (UTC),Amount,Currency,Status,Captured\n\nch_ЩИ-1,2026-07-02 15:04,5.00,eur,Paid,true\n"
ENTRY = '"operation": "authorize", "reference": "auth_1", "amount": 5, "currency": "EUR", "at": "2026-11-23T10:00:00Z"'


def assert_names_line_and_remedies(result: ProcessResult, line: int) -> None:
    assert all(part in result.err for part in (f"line {line} ", "CSV UTF-8", "--encoding")), result.err


@pytest.mark.parametrize(
    ("encoding", "row"),
    [
        ("cp1250", "B;ŁYŻKA;1;5;5;Łucja Woźniak;Długa 5;90-001;Łódź;PL"),
        ("mac-roman", "B;LÖFFEL;1;5;5;Jo Weiß;Mühlenstraße 5;50667;Köln;DE"),
    ],
)
def test_an_order_table_keeps_its_letters(program: Program, tmp_path: Path, encoding: str, row: str) -> None:
    (tmp_path / "shop.toml").write_text(MAPPING)
    (tmp_path / "o.csv").write_bytes(f"{ORDERS}{row}\r\n".encode(encoding))
    command = ("submit", "o.csv", "--mapping", "shop.toml", "--json")
    refused = program.call(*command)
    assert refused.code == 1
    assert_names_line_and_remedies(refused, 3)
    _, order = program.call(*command, "--encoding", encoding, "--dry-run").json()["first_orders"]
    _, sku, _, _, _, name, street, *_ = row.split(";")
    assert (order["lines"][0]["sku"], order["ship_to"]["name"], order["ship_to"]["street"]) == (sku, name, street)
    report = program.call(*command, "--encoding", encoding).json()
    assert (report["accepted"], report["already_known"]) == (2, 0)


@pytest.mark.parametrize("source", ["o.jsonl", "-"])
def test_a_bad_byte_on_the_last_line_stores_no_order(program: Program, tmp_path: Path, source: str) -> None:
    last = json.dumps(json.loads(order_line(2, note="Grüße")), ensure_ascii=False).encode("cp1252")
    content = order_line(1) + b"\n" + (b" " * 1023 + b"\n") * (2 * CHUNK // 1024) + last
    (tmp_path / "o.jsonl").write_bytes(content)
    stdin = content if source == "-" else b""
    for options in ([], ["--dry-run"]):
        refused = program.call("submit", source, *options, stdin=stdin)
        assert (refused.code, refused.out) == (1, "")
        assert_names_line_and_remedies(refused, content.count(b"\n") + 1)
    report = program.call("submit", source, "--encoding", "cp1252", "--json", stdin=stdin).json()
    assert (report["accepted"], report["already_known"]) == (2, 0)


def test_a_refused_delivery_books_nothing(program: Program, tmp_path: Path) -> None:
    (tmp_path / "in.csv").write_bytes(STOCK.encode("cp1251"))
    command = ("stock", "receive", "--file", "in.csv", "--delivery", "D1")
    levels = ("stock", "show", "--as-of", "0s", "--json")
    assert program.call(*command).code == 3
    assert program.call(*levels).json() == []
    assert program.call(*command, "--encoding", "cp1251").code == 0
    assert {row["sku"]: row["on_hand"] for row in program.call(*levels).json()} == {"CUP": 3, "ЩИ-1": 5}


@pytest.mark.parametrize(
    ("command", "content"),
    [
        ("stock adjust --dry-run --reason found --file", STOCK),
        ("stock count --dry-run --file", STOCK),
        ("stock count MAIN --dry-run --file", "Internal Reference;Quantity On Hand\nCUP;3\nЩИ-1;5\n"),
        (f"stock expect --dry-run --delivery D1 --date {datetime.now(UTC).date()} --file", STOCK),
        ("stock transfer MAIN EAST --dry-run --delivery T1 --file", "sku;quantity\n\nЩИ-1;5\nCUP;1\n"),
        ("bundles set --file", "bundle;component;quantity;price_weight\nSET;CUP;1;1\nSET;ЩИ-1;2;1\n"),
        ("orders cancel --key k1 --file", "order_id\nA-1\nЩИ-1\n"),
        ("parcels shipped --carrier DHL --file", "order_id;tracking\nA-1;DR1\nЩИ-1;DR2\n"),
        ("reconcile --count", STOCK),
        ("reconcile --statement", PAYMENTS),
        ("reconcile --statement", f'\n\n{{"key": "ЩИ-1:auth:1", {ENTRY}}}\n'),
    ],
    ids=lambda value: value[:16].encode("ascii", "ignore").decode().strip(),
)
def test_every_table_command_takes_an_encoding(program: Program, tmp_path: Path, command: str, content: str) -> None:
    (tmp_path / "table").write_bytes(content.encode("cp1251"))
    refused = program.call(*command.split(), "table", ORDERWRIGHT_WAREHOUSES="MAIN;EAST")
    assert refused.code == 3
    assert_names_line_and_remedies(refused, 3)
    stated = program.call(*command.split(), "table", "--encoding", "cp1251", ORDERWRIGHT_WAREHOUSES="MAIN;EAST")
    assert "ЩИ-1" in stated.out + stated.err


@pytest.mark.parametrize("command", ["submit table", "stock receive --delivery D1 --file table"])
@pytest.mark.parametrize("name", ["hex", "windows"])
def test_a_name_that_is_no_text_encoding_is_a_usage_error(
    standalone: Program, tmp_path: Path, command: str, name: str
) -> None:
    (tmp_path / "table").write_text(STOCK, encoding="utf-8")
    result = standalone.call(*command.split(), "--encoding", name)
    assert result.code == 2
    assert f"{name!r} is not" in result.err
