"""The orders of a shop's export are imported, shipped and reported for the shop."""

import json
from collections import Counter

from tests.kit.imports.exports import shopify_rows, write_rows


def test_an_export_that_is_submitted_twice_ships_once(pipeline, run_command, tmp_path):
    rows = shopify_rows({})
    write_rows(tmp_path / "export.csv", rows)
    ordered = Counter({row["Lineitem sku"]: int(row["Lineitem quantity"]) for row in rows})
    for sku in ordered:
        pipeline.receive_stock(sku, 100)
    for _ in range(2):
        run_command("submit export.csv")
        pipeline.run_until_idle()
    shipments = json.loads(run_command("report shipments --json"))
    assert sorted((row["sku"], row["quantity"]) for row in shipments) == sorted(ordered.items())
