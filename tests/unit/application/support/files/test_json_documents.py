"""Tests for splitting JSON input into documents, in all supported layouts and with malformed input."""

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.support.files import json_stream_splitter
from orderwright.application.support.files.json_stream_splitter import NumberedLine, read_documents
from orderwright.application.support.files.text_files import UnreadableTextError

ORDERS = [
    {"order_id": "A", "note": 'brackets: ]}{[ and a quote " and \\', "lines": [{"sku": "x"}, {"sku": "y"}]},
    {"customer": "{", "lines": [], "order_id": "Löf"},
    {"a": {"b": [[1, 2], [{}]]}, "order_id": "C"},
]
LAYOUTS = {
    "lines": lambda orders: "\n".join(map(json.dumps, orders)),
    "lines and blank ones": lambda orders: "\r\n\r\n".join(map(json.dumps, orders)) + "\r\n",
    "pretty": lambda orders: "\n".join(json.dumps(order, indent=2, ensure_ascii=False) for order in orders),
    "pretty, not indented": lambda orders: "\n".join(json.dumps(order, indent=0) for order in orders),
    "array in one line": json.dumps,
    "array, one order a line": lambda orders: "[\n" + ",\n".join(map(json.dumps, orders)) + "\n]\n",
    "array, brackets on the lines of orders": lambda orders: "[" + "\n,".join(map(json.dumps, orders)) + "]",
    "pretty array": lambda orders: json.dumps(orders, indent="\t"),
    "pretty array by hand": lambda orders: "[{" + "}, {".join(json.dumps(o, indent=4)[1:-1] for o in orders) + "}]",
}


def chunks(data: bytes, size: int) -> Iterator[bytes]:
    return (data[start : start + size] for start in range(0, len(data), size))


def split(data: Iterable[bytes], *, limit: int = 1_000) -> list[NumberedLine]:
    return [
        document
        for batch in read_documents(data, limit=limit)
        for document in batch
        if document.raw is None or document.raw.strip()
    ]


@given(st.sampled_from(sorted(LAYOUTS)), st.lists(st.sampled_from(ORDERS), min_size=1), st.integers(1, 500))
def test_orders_are_the_same_in_every_layout(layout: str, orders: list[dict[str, Any]], size: int) -> None:
    data = LAYOUTS[layout](orders).encode()
    assert [json.loads(document.raw or b"") for document in split(chunks(data, size))] == orders


def test_documents_report_their_starting_line() -> None:
    data = LAYOUTS["pretty"](ORDERS[:2]) + "\n\n" + json.dumps(ORDERS[2])
    start_lines = [number for number, line in enumerate(data.split("\n"), 1) if line.startswith("{")]
    assert [document.number for document in split([data.encode()])] == start_lines


@pytest.mark.parametrize("layout", ["lines", "pretty", "array, one order a line", "pretty array"])
@pytest.mark.parametrize("limit", [1_000, 220])
def test_unterminated_order_does_not_affect_the_others(layout: str, limit: int) -> None:
    orders = [{"lines": [{"sku": number}], "order_id": f"A-{number}", "z": "x"} for number in range(9)]
    whole = LAYOUTS[layout](orders)
    end = whole.index('"A-3"') + 5
    data = whole[:end] + re.sub(r".*?(?=\n\t?\{)", "", whole[end:], count=1, flags=re.DOTALL)
    *before, broken, fourth, _, _, _, last = [document.raw or b"" for document in split([data.encode()], limit=limit)]
    assert [json.loads(raw) for raw in (*before, fourth, last)] == [*orders[:3], orders[4], orders[8]]
    assert broken.rstrip().endswith(b'"A-3"')


@pytest.mark.parametrize("layout", sorted(LAYOUTS))
def test_only_the_oversized_order_is_skipped(layout: str) -> None:
    orders = [ORDERS[0], {"order_id": "B", "note": 'x\\"' * 500, "lines": [{}] * 500}, ORDERS[1]]
    documents = split(chunks(LAYOUTS[layout](orders).encode(), 100), limit=300)
    assert [document.raw and json.loads(document.raw) for document in documents] == [ORDERS[0], None, ORDERS[1]]


@given(st.lists(st.sampled_from([*map(bytes, zip(b'{}[]",\\\n\r a:')), b'{"order_id":1}', b"  {"])), st.integers(1, 9))
def test_arbitrary_input_terminates_without_losing_content(parts: list[bytes], size: int) -> None:
    data = b"".join(parts)
    documents: list[NumberedLine] = []
    with suppress(UnreadableTextError):  # an unclosed array is reported after the last document
        for batch in read_documents(chunks(data, size), limit=10_000):
            documents += batch
    assert sum(len(document.raw or b"") for document in documents) >= len(data) - sum(
        data.count(byte) for byte in b"[], \r\n"
    )
    assert [document.number for document in documents] == sorted(document.number for document in documents)


def test_line_length_limit_applies_per_array_element(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(json_stream_splitter, "MAX_LINE_BYTES", 5_000)
    data = b"[" + b",".join([b'{"order_id": "A"}'] * 1_000) + b"]"
    assert len(split(chunks(data, 64), limit=100)) == 1_000
    with pytest.raises(UnreadableTextError, match="line 2 does not end"):
        split(chunks(data + b"\n" + b'{"note": "' + b"x" * 9_000, 64), limit=100)


@given(st.sampled_from([name for name in LAYOUTS if "array" in name]), st.data(), st.integers(1, 500))
def test_an_array_that_is_cut_off_anywhere_is_an_error(layout: str, data: st.DataObject, size: int) -> None:
    whole = LAYOUTS[layout](ORDERS).encode().rstrip()
    with pytest.raises(UnreadableTextError, match="cut off"):
        split(chunks(whole[: data.draw(st.integers(1, len(whole) - 1))], size))
