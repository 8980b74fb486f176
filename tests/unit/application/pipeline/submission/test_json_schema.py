"""Test that the exported JSON Schema matches the order parser."""

import json
from pathlib import Path

from orderwright.application.pipeline.submission import encode_order, export_order_schema, order_schema, parse_order
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.currencies import EXPONENTS


def test_the_example_in_the_schema_is_accepted() -> None:
    (example,) = order_schema()["examples"]
    assert parse_order(encode_order(example)).order_id == example["order_id"]


def test_unknown_fields_are_refused_at_every_level() -> None:
    schema = order_schema()
    parts = [schema, *(part for part in schema["$defs"].values() if part.get("type") == "object")]
    assert len(parts) == 6
    assert all(part["additionalProperties"] is False for part in parts)


def test_schema_includes_bounds_and_enumerations() -> None:
    line = order_schema()["$defs"]["Line"]["properties"]
    assert line["quantity"] == {**line["quantity"], "minimum": 1, "maximum": 1_000_000, "type": "integer"}
    assert line["amount"]["maximum"] == 10**12
    assert order_schema()["properties"]["lines"]["maxItems"] == 10_000
    assert set(order_schema()["properties"]["currency"]["enum"]) == set(EXPONENTS)
    assert set(order_schema()["$defs"]["ShipTo"]["properties"]["country"]["enum"]) == COUNTRIES


def test_the_schema_is_written_to_a_file(tmp_path: Path) -> None:
    path = export_order_schema(tmp_path / "schemas")
    assert path.name == "order.schema.json"
    assert json.loads(path.read_text(encoding="utf-8")) == order_schema()
