"""Test cases for quantities, amounts, currencies and timestamps."""

# ruff: noqa: RUF001 - lookalike characters are intentional

from tests.kit.corpus.case import Case, accepted, document, encoded, refused, with_field, with_raw_json

_LINE = {"sku": "A", "quantity": 1, "amount": 10**12}
_INVALID_QUANTITIES = {
    "0": "0",
    "-1": "-1",
    "1.0": "1.0",
    "1.5": "1.5",
    "quoted": '"1"',
    "true": "true",
    "1e0": "1e0",
    "1e400": "1e400",
    "-0": "-0",
    "2^31": str(2**31),
    "2^53+1": str(2**53 + 1),
    "2^63": str(2**63),
    "10^30": str(10**30),
    "4,300 digits": "1" * 4_300,
    "underscore": '"1_000"',
    "Arabic digits": '"١٢"',
    "leading space": '" 1"',
    "hexadecimal": '"0x10"',
    "thousands separator": '"1,000"',
    "a million and one": "1000001",
    "NaN": "NaN",
    "Infinity": "Infinity",
}
_INVALID_JSON = {
    "4,301 digits": "1" * 4_301,
    "200,000 digits": "1" * 200_000,
    "leading zero": "01",
    "plus": "+1",
    "0x10": "0x10",
}
_INVALID_AMOUNTS = {
    "float": "0.1",
    "long float": "12345678901234567.89",
    "quoted": '"1e999999"',
    "huge exponent": "1E+1000000000",
    "three decimals": "1.234",
    "negative": "-1",
    "too much": str(10**12 + 1),
    "object": '{"amount": 1}',
}
_INVALID_CURRENCIES = ("eur", "XXX", "XTS", "XAU", "€", "EUR\u202e", "EURO", "EU", "", "DEM", "Eur", "ＥＵＲ", " EUR")

_INVALID_TIMESTAMPS = (
    *(
        "2026-13-01",
        "2026-02-30",
        "2026-01-01T25:00:00Z",
        "2026-01-01T10:00:00",
        "01.02.2026",
        "02/01/2026",
        "tomorrow",
    ),
    *(1_766_000_000, "1766000000", "9999-12-31", "0001-01-01T00:00:00+14:00", "２０２６-01-01", True, {}),
)
_VALID_TIMESTAMPS = (
    *("2026-01-01", "2026-01-01T10:00:00Z", "2026-01-01T10:00:00.123456789+05:30", "2026-01-01t10:00z", ""),
    *("2025-12-06 10:37:33 -0500", "2026-01-01 10:00:00,5+0100"),
)

NUMBERS: list[Case] = [
    *(
        refused(f"quantity {name}", with_raw_json("lines[0].quantity", text), "lines[0].quantity")
        for name, text in _INVALID_QUANTITIES.items()
    ),
    *(refused(f"quantity {name}", with_raw_json("lines[0].quantity", text)) for name, text in _INVALID_JSON.items()),
    *(
        refused(f"amount {name}", with_raw_json("lines[0].amount", text), "lines[0].amount")
        for name, text in _INVALID_AMOUNTS.items()
    ),
    *(
        refused(f"shipping {name}", with_raw_json("shipping", text), "shipping")
        for name, text in _INVALID_AMOUNTS.items()
    ),
    accepted("amount -0 is 0", encoded(document(total=490)).replace(b"2590", b"-0")),
    accepted("a million units", encoded(with_field("lines[0].quantity", 1_000_000))),
    accepted("the largest amount", encoded(document(lines=[_LINE], total=10**12 + 490))),
    refused("total is 1 too much", encoded(document(total=3_081)), "total"),
    refused("total is 1 too little", encoded(document(total=3_079)), "total"),
    refused("total without the shipping", encoded(document(total=2_590)), "total"),
    accepted("an order for nothing", encoded(document(lines=[{**_LINE, "amount": 0}], shipping=0, total=0))),
    refused(
        "sum beyond the largest total", encoded(document(lines=[_LINE] * 1_000, shipping=1, total=10**15 + 1)), "total"
    ),
    accepted("sum at the largest total", encoded(document(lines=[_LINE] * 1_000, shipping=0, total=10**15))),
    *(refused(f"currency {code!a}", encoded(document(currency=code)), "currency") for code in _INVALID_CURRENCIES),
    *(accepted(f"currency {code}", encoded(document(currency=code))) for code in ("JPY", "KWD", "EUR", "ZWG")),
    refused("a currency of its own for a line", encoded(with_field("lines[0].currency", "USD")), "lines[0]"),
    refused("a discount in a text", encoded(with_field("lines[0].discount", "1.5")), "lines[0].discount"),
    refused("a negative tax", encoded(document(tax=-1)), "tax"),
    refused("a tax that is in the amounts already", encoded(document(tax=500)), "total"),
    refused("a discount that is off the amounts already", encoded(document(discount=500)), "total"),
    accepted("tax on top", encoded(document(tax=585, total=3_665))),
    accepted("a discount of all and the shipping", encoded(document(discount=3_080, total=0))),
    refused("a discount of more than there is", encoded(document(discount=3_081, total=0)), "total"),
    accepted("a fee", encoded(document(fees=[{"name": "Wrapping", "amount": 300}], total=3_380))),
    refused("a fee missing from the total", encoded(document(fees=[{"name": "Wrapping", "amount": 300}])), "total"),
    refused("21 fees", encoded(document(fees=[{"name": "Wrapping", "amount": 0}] * 21)), "fees"),
    accepted("settled elsewhere", encoded(document(settled=[{"by": "Marketplace", "amount": 3_080}], payment=None))),
    refused("settled in part", encoded(document(settled=[{"by": "Voucher", "amount": 80}], payment=None)), "payment"),
    refused("settled twice", encoded(document(settled=[{"by": "Voucher", "amount": 3_080}] * 2)), "settled"),
    refused("a weight in kilograms", encoded(with_field("lines[0].weight_g", 0.5)), "lines[0].weight_g"),
    *(
        refused(f"{value!a} as a time", encoded(document(not_before=value)), "not_before")
        for value in _INVALID_TIMESTAMPS
    ),
    *(accepted(f"{value!r} as a time", encoded(document(ordered_at=value))) for value in _VALID_TIMESTAMPS),
]
