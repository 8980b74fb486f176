"""Test cases for order IDs, SKUs and customer IDs. Duplicate IDs are covered by the intake tests."""

from tests.kit.corpus.case import Case, accepted, document, encoded, refused, with_field

_INVALID = {
    "empty": "",
    "blank": " ",
    "leading space": " A1",
    "trailing space": "A1 ",
    "trailing newline": "A1\n",
    "no-break space": "A\u00a01",
    "10 KB": "A" * 10_240,
    "65 characters": "A" * 65,
    "newline": "A\n1",
    "tab": "A\t1",
    "NUL": "A\0",
    "override": "A\u202e1",
    "zero-width space": "A\u200b1",
    "unassigned": "A\u0378",
}
_VALID = {
    "UUID": "01890a5d-ac96-774b-bcce-b302099a8057",
    "UUID in capitals": "01890A5D-AC96-774B-BCCE-B302099A8057",
    "nil UUID": "00000000-0000-0000-0000-000000000000",
    "64 characters": "A" * 64,
    "one digit": "7",
    "the word null": "null",
    "time and counter": "20261123120000-000017",
    "milliseconds": "1700000000000",
    "hash": "#2047",
    "slash": "2026/0815",
    "inner space": "Order 17 B",
    "umlaut": "GR\u00dcN-7",
    "question mark": "A?1",
    "percent": "A%2f1",
    "quote": "A'1",
    "plus": "A+1",
    "braces": "{01890a5d-ac96-774b-bcce-b302099a8057}",
    "dots only": "..",
    "leading hyphen": "-rf",
    "Cyrillic": "\u0410-1",
    "full width": "\uff211",
    "combining": "A\u0301",
    "64 emoji": "\U0001f381" * 64,
    "SQL": "'; DROP TABLE events;--",
}
_CUSTOMERS = (None, "", "ada@example.com", "Müller & Söhne / 17", "x" * 254, "4711", "-")
_INVALID_CUSTOMERS = ("x" * 255, "a\u202eb", "a\x1b[2J", "4111 1111 1111 1111")

KEYS: list[Case] = [
    *(refused(f"order id: {name}", encoded(document(order_id=key)), "order_id") for name, key in _INVALID.items()),
    *(accepted(f"order id: {name}", encoded(document(order_id=key))) for name, key in _VALID.items()),
    *(
        refused(f"SKU: {name}", encoded(with_field("lines[0].sku", key)), "lines[0].sku")
        for name, key in _INVALID.items()
    ),
    *(accepted(f"SKU: {name}", encoded(with_field("lines[0].sku", key))) for name, key in _VALID.items()),
    *(accepted(f"customer id: {text!a}", encoded(document(customer_id=text))) for text in _CUSTOMERS),
    *(
        refused(f"customer id: {text[:9]!a}", encoded(document(customer_id=text)), "customer_id")
        for text in _INVALID_CUSTOMERS
    ),
    refused("order id is a number", encoded(document(order_id=1)), "order_id"),
    refused("a time of the client", encoded(document(placed_at="2026-03-29T02:30:00+01:00"))),
]
