"""Export JSON Schema files for order submissions and stored events."""

from pathlib import Path

import orjson

from orderwright.application.pipeline.submission import export_order_schema
from orderwright.infrastructure.serialization.codec import event_schemas


def export_schemas(directory: Path) -> list[Path]:
    """Write the order schema to `directory` and the event schemas to `directory/events`. Return the paths."""
    written = [export_order_schema(directory)]
    (directory / "events").mkdir(exist_ok=True)
    for name, schema in event_schemas().items():
        path = directory / "events" / f"{name}.schema.json"
        path.write_bytes(orjson.dumps(schema, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE))
        written.append(path)
    return written
