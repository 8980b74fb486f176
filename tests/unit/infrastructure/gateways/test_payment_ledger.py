"""Reading the payment gateway's ledger from files in different JSON layouts and encodings."""

import json
from pathlib import Path
from typing import Any

import pytest

from orderwright.domain.errors import CommandRefused
from orderwright.infrastructure.gateways.payment_ledger import read_ledger_pages

LINES: list[dict[str, Any]] = [
    {
        "key": f"N-{number}:auth:1",
        "operation": "authorize",
        "reference": f"auth_{number}",
        "amount": 1250,
        "currency": "EUR",
        "at": "2026-03-02T09:15:00+05:30",
    }
    for number in range(3)
]
FORMS = {
    "lines": "\n".join(map(json.dumps, LINES)),
    "blank lines": "\r\n\r\n".join(map(json.dumps, LINES)),
    "array": json.dumps(LINES),
    "pretty": json.dumps(LINES, indent=2),
    "a page": json.dumps({"movements": LINES, "next": None}),
    "two pages": "\n".join(json.dumps({"movements": part, "next": "x"}) for part in (LINES[:1], LINES[1:])),
}


@pytest.mark.parametrize("form", sorted(FORMS))
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_every_layout_and_encoding_yields_the_same_entries(tmp_path: Path, form: str, encoding: str) -> None:
    (tmp_path / "ledger").write_text(FORMS[form], encoding=encoding)
    assert [entry.key for page in read_ledger_pages(tmp_path / "ledger") for entry in page] == [
        line["key"] for line in LINES
    ]


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (FORMS["lines"] + '\n{"key": "x"}', "line 4: amount: Field required"),
        (FORMS["lines"].replace("+05:30", ""), "line 1: at: Input should have timezone info"),
        ("id,Amount\nx,1", "line 1: Invalid JSON"),
    ],
)
def test_invalid_entry_is_reported_with_its_line_number(tmp_path: Path, content: str, reason: str) -> None:
    (tmp_path / "ledger").write_text(content)
    with pytest.raises(CommandRefused, match=reason):
        list(read_ledger_pages(tmp_path / "ledger"))
