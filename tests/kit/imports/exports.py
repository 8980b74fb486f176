"""Sample order exports from shop platforms, and helpers that modify and read them."""

import csv
import json
from pathlib import Path

from hypothesis import strategies as st

from orderwright.application.connectors.imports.converted_batch import preview
from orderwright.application.connectors.imports.mapping import parse_mapping
from orderwright.application.connectors.imports.open_file import open_order_file
from orderwright.application.connectors.imports.order_conversion import ImportOptions

SAMPLES = Path(__file__).parent / "samples"
DAMAGE = st.tuples(
    st.integers(0, 9999), st.sampled_from([..., None, True, -1, 10**18, 0.5, "", "x", [], [1], {}, [{}]])
)


def read(path, mapping=None, encoding=None, rejects=None, **options):
    parsed = mapping and parse_mapping(mapping.encode(), "mapping")
    with open_order_file(path, ImportOptions(**options), mapping=parsed, encoding=encoding) as file:
        return preview(file, keep=100, rejects=rejects)


def sample_rows(name="shopify.csv"):
    with (SAMPLES / name).open(encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file, delimiter="," if name.endswith("csv") else "\t"))


def write_rows(path, rows, encoding="utf-8", delimiter=","):
    with path.open("w", encoding=encoding, errors="replace", newline="") as file:
        writer = csv.DictWriter(file, rows[0], delimiter=delimiter)
        writer.writeheader()
        writer.writerows(rows)
    return path


def shopify_rows(changes=()):
    """Return the two rows of order #1051, with changes to the first."""
    first, second = sample_rows()[:2]
    return [first | dict(changes), second]


def woocommerce_order(**changes):
    return json.loads((SAMPLES / "woocommerce.json").read_bytes())[0] | changes


def money(key, pounds):
    """Return an amount of a British shop whose customer paid two euros per pound."""
    paid = {"amount": f"{2 * pounds:.2f}", "currency_code": "EUR"}
    return {key: f"{pounds:.2f}", f"{key}_set": {"presentment_money": paid}}


def shopify_order(**changes):
    """Return order #1051 as JSON."""
    line = {"discount_allocations": [money("amount", 2.5)], "tax_lines": [money("price", 3.75)], "grams": 200}
    address = {"address1": "14 Quince Lane", "address2": "Flat 3", "city": "Leeds", "zip": "LS1 4AB"}
    return {
        "id": 6798481555755,
        "name": "#1051",
        "financial_status": "paid",
        "currency": "GBP",
        "taxes_included": True,
        **money("total_price", 49.95),
        **money("total_tax", 8.33),
        **money("total_discounts", 5),
        "line_items": [
            {"id": 12, "sku": "PO DAWN 5070", "quantity": 1, **money("price", 25), **line},
            {"id": 11, "sku": "SC-LAV/L", "quantity": 2, **money("price", 12.5), **line},
        ],
        "shipping_lines": [{"title": "Tracked 48", **money("price", 4.95)}],
        "shipping_address": {"name": "Test Customer", **address, "province": "England", "country": "United Kingdom"},
    } | changes


def damaged(document, position, value):
    """Return a copy in which one value at any depth is replaced, or is removed if `value` is `...`."""

    def places(part):
        for key in part if isinstance(part, dict) else range(len(part)) if isinstance(part, list) else ():
            yield part, key
            yield from places(part[key])

    copy = json.loads(json.dumps(document))
    found = list(places(copy))
    part, key = found[position % len(found)]
    part[key] = value
    if value is ...:
        del part[key]
    return copy
