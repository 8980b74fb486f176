"""Writes the tables of docs/reference/order-schema.md from the schema that every order is held against: `make reference`."""

import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from orderwright.application.submission.schema import OrderSubmission

PAGE = Path(__file__).parents[1] / "docs/reference/order-schema.md"
PLACE = re.compile(r"(<!-- reference: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)

Schema = Mapping[str, Any]

_WORDS = {"boolean": "`true` or `false`", "integer": "whole number"}
_FORMS = {r"^\d{4}-": "date or time", "^[A-Za-z]{2,3}([-_]": "language", r"+@[^@": "address"}
_MANY = 50
"""More values than this are a list that others keep."""


def renewed(page: str) -> str:
    """The page with the tables as the schema has them now."""
    schema = OrderSubmission.model_json_schema()
    parts = {**schema["$defs"], "OrderSubmission": schema}
    return PLACE.sub(lambda found: f"{found[1]}{table(parts[found[2]])}{found[3]}", page)


def table(part: Schema) -> str:
    """One row a field."""
    rows = [_row(name, field, is_required=name in part["required"]) for name, field in part["properties"].items()]
    return "\n".join(["| field | | form | | example |", "|---|---|---|---|---|", *rows, ""])


def _row(name: str, field: Schema, *, is_required: bool) -> str:
    need = "required" if is_required else ""
    example = next((f"`{_shown(one)}`" for one in field.get("examples", ())), "")
    return f"| `{name}` | {need} | {_form(field)} | {field.get('description', '')} | {example} |"


def _shown(example: object) -> str:
    return str(example).replace("'", '"') if isinstance(example, dict) else str(example)


def _form(field: Schema) -> str:
    kind = next((one for one in field.get("anyOf", ()) if one.get("type") != "null"), field)
    if part := kind.get("$ref", "").rpartition("/")[2]:
        return ", ".join(f"`{value}`" for value in _values(part)) or f"[{part}](#{part.lower()})"
    match kind["type"]:
        case "array":
            each = kind["items"].get("$ref", "").rpartition("/")[2]
            return f"up to {kind['maxItems']:,} {f'[{each}](#{each.lower()})' if each else 'texts'}"
        case "object":
            return f"up to {kind['maxProperties']} texts by name"
        case "string":
            return _text(kind)
        case simple:
            return _WORDS[simple]


def _text(kind: Schema) -> str:
    if len(kind.get("enum", ())) > _MANY:
        return "code"
    form = next((word for sign, word in _FORMS.items() if sign in kind.get("pattern", "")), "text")
    return f"{form}, up to {kind['maxLength']}" if "maxLength" in kind else form


def _values(part: str) -> Iterator[str]:
    yield from OrderSubmission.model_json_schema()["$defs"][part].get("enum", ())


if __name__ == "__main__":
    text = PAGE.read_text(encoding="utf-8")
    PAGE.write_text(renewed(text), encoding="utf-8")
    sys.exit(0)
