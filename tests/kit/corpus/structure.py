"""Test cases for the encoding, JSON structure and size of a submission. Transport errors are tested elsewhere."""

import gzip

from tests.kit.corpus.case import VALID_ORDER, Case, accepted, document, encoded, refused, with_field, with_raw_json

_GOOD = encoded(VALID_ORDER)
_LINE = VALID_ORDER["lines"][0]
_CODE_FIELDS = ("order_id", "customer_id", "currency", "lines[0].sku", "ship_to.country")
_TEXT_FIELDS = (
    "lines[0].name",
    "ship_to.name",
    "ship_to.street",
    "ship_to.city",
    "ship_to.region",
    "ship_to.postal_code",
    "payment.token",
    "note",
)
_ENTRY_FIELDS = ("ship_to", "payment", "lines[0]")


def _sized(size: int) -> bytes:
    """Return a valid order padded with spaces to `size` bytes."""
    return _GOOD + b" " * (size - len(_GOOD))


def _many_lines(count: int) -> bytes:
    return encoded(document(lines=[_LINE] * count, total=_LINE["amount"] * count + VALID_ORDER["shipping"]))


def _tiny_lines(count: int) -> bytes:
    return _GOOD.replace(encoded(_LINE), b",".join([b"{}"] * count))


STRUCTURE: list[Case] = [
    refused("S1 empty body", b""),
    refused("S1 blanks", b"  \t "),
    refused("S2 null", b"null"),
    refused("S3 empty list", b"[]"),
    refused("S4 text", b'"x"'),
    refused("S4 number", b"7"),
    refused("S5 empty object", b"{}", "order_id"),
    refused("S6 trailing garbage", _GOOD + b"x"),
    accepted("S8 byte order mark", b"\xef\xbb\xbf" + _GOOD),
    accepted("S9 UTF-16", _GOOD.decode().encode("utf-16")),
    accepted("S9 UTF-16 without a mark", _GOOD.decode().encode("utf-16-le")),
    refused("S9 half a UTF-16", _GOOD.decode().encode("utf-16")[:-3]),
    refused("S9 UTF-16 with a surrogate alone", b"\xff\xfe" + "{}".encode("utf-16-le") + b"\x00\xd8"),
    refused("S10 Latin-1 byte", _GOOD.replace(b"Ada", b"\xc5sa")),
    refused("S11 overlong UTF-8", _GOOD.replace(b"Ada", b"\xc0\x80")),
    refused("S12 lone surrogate, escaped", _GOOD.replace(b"Ada", b"\\ud800")),
    refused("S12 lone surrogate, encoded", _GOOD.replace(b"Ada", b"\xed\xa0\x80")),
    *(refused(f"S13 NUL in {field}", encoded(with_field(field, "A\0B")), field) for field in _CODE_FIELDS),
    *(accepted(f"S13 NUL in {field}", encoded(with_field(field, "A\0B"))) for field in _TEXT_FIELDS),
    refused("S14 total twice", _GOOD.replace(b'"total": 3080', b'"total": 1, "total": 3080')),
    refused("S14 amount twice", _GOOD.replace(b'"amount": 2590', b'"amount": 1, "amount": 2590')),
    refused(
        "S14 amount twice, once in escapes", _GOOD.replace(b'"amount": 2590', b'"\\u0061mount": 1, "amount": 2590')
    ),
    refused(
        "S14 token twice beside a colon in a text",
        with_raw_json("note", '"at: 9"').replace(b'{"token"', b'{"token": "tok_0", "token"'),
    ),
    refused(
        "S14 note twice, the first nested deeply and the last empty",
        with_raw_json("note", '""').replace(b'"note"', b'"note": ' + b"[" * 900 + b"]" * 900 + b', "note"'),
    ),
    accepted("S14 a colon in a text is no field", encoded(document(note="Deliver at: 9:00"))),
    refused("S15 unknown field", encoded(document(colour="red"))),
    *(
        refused(f"S16 field {name}", encoded(document(**{name: {}})))
        for name in ("__class__", "__proto__", "constructor")
    ),
    refused("S17 hook shape as the document", b'{"__type__": "uuid", "__value__": "x"}', "order_id"),
    refused(
        "S17 hook shape as an amount",
        with_raw_json("total", '{"__type__": "decimal", "__value__": "1E+1000000000"}'),
        "total",
    ),
    *(
        refused(f"S18 nesting {depth}", with_raw_json("note", "[" * depth + "]" * depth), field)
        for depth, field in (
            (150, "note"),
            (199, "note"),
            (200, "note"),
            (201, "order"),
            (5_000, "order"),
            (100_000, "order"),
        )
    ),
    refused("S18 objects nested 20,000", with_raw_json("note", '{"a":' * 20_000 + "1" + "}" * 20_000)),
    refused("S19 80,000 empty lines", _tiny_lines(80_000)),
    refused("S20 10,001 lines", _many_lines(10_001), "lines"),
    accepted("S20 10,000 lines, all alike", _many_lines(10_000)),
    accepted("S21 2,621,440 bytes", _sized(2_621_440)),
    refused("S21 2,621,441 bytes", _sized(2_621_441)),
    refused("S21 10 MB", _sized(10_000_000)),
    refused("S24 compressed", gzip.compress(_GOOD)),
    *(
        refused(f"S5 {field} is null", with_raw_json(field, "null"), field)
        for field in (*_ENTRY_FIELDS, "lines", "order_id", "total")
    ),
    *(
        refused(f"S5 {field} is a list", with_raw_json(field, "[]"), field)
        for field in (*_ENTRY_FIELDS, "lines", "order_id", "total")
    ),
    *(
        accepted(f"S5 {field} may be null", with_raw_json(field, "null"))
        for field in ("note", "ship_to.region", "lines[0].name")
    ),
    *(accepted(f"S5 {field} is PHP's empty map", with_raw_json(field, "[]")) for field in ("fields", "bill_to")),
    refused("S5 fields is a list of texts", with_raw_json("fields", '["gift"]'), "fields"),
]
