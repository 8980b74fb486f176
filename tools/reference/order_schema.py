"""Generate the order field tables from the submission's JSON Schema."""

import json
from collections.abc import Mapping
from typing import Any

from orderwright.application.pipeline.submission.schema import OrderSubmission
from tools.reference.markdown import code_list, table

Schema = Mapping[str, Any]

SCHEMA = OrderSubmission.model_json_schema()
FORMAT_BY_PATTERN = {r"^\d{4}-": "date or timestamp", "^[A-Za-z]{2,3}([-_]": "language tag", r"+@[^@": "email address"}


def blocks() -> list[str]:
    result = ["## Fields", _table(SCHEMA)]
    for name, definition in SCHEMA["$defs"].items():
        if "properties" in definition:
            result += [f"### {name}", _table(definition)]
    return result


def _table(schema: Schema) -> str:
    rows = [
        (
            f"`{name}`",
            "yes" if name in schema["required"] else "",
            _type(field),
            field.get("description", ""),
            _example(field),
        )
        for name, field in schema["properties"].items()
    ]
    return table(("Field", "Required", "Type", "Description", "Example"), rows)


def _example(field: Schema) -> str:
    return code_list(json.dumps(example, ensure_ascii=False) for example in field.get("examples", ())[:1])


def _type(field: Schema) -> str:
    schema = next((option for option in field.get("anyOf", ()) if option.get("type") != "null"), field)
    if name := schema.get("$ref", "").rpartition("/")[2]:
        return code_list(SCHEMA["$defs"][name].get("enum", ())) or f"[{name}](#{name.lower()})"
    match schema["type"]:
        case "array":
            return f"array (max {schema['maxItems']:,}) of {_type(schema['items'])}"
        case "object":
            return f"object with up to {schema['maxProperties']} strings"
        case "string":
            pattern = schema.get("pattern", "")
            name = next((label for part, label in FORMAT_BY_PATTERN.items() if part in pattern), "string")
            return f"{name} (max {schema['maxLength']:,})" if "maxLength" in schema else name
        case scalar:
            return scalar
