"""Write `schema.json.gz` from Shopify's published schema: `python compact_schema.py admin_VERSION.json.gz`.

The input is in `dist/data` of the npm package `@shopify/dev-mcp`. Unpack the package with `npm pack` and `tar`; do not
run it, because it sends telemetry. The output has no descriptions, and keeps the scopes that each type requires.
"""

import gzip
import json
import sys
from pathlib import Path

KEYS = {
    *("__schema", "queryType", "mutationType", "types", "directives", "locations", "kind", "name", "fields", "args"),
    *("type", "ofType", "inputFields", "interfaces", "enumValues", "possibleTypes", "defaultValue"),
    *("deprecationReason", "requiredAccess"),
}


def compact(part):
    if "data" in part:
        return part["data"]
    kept = {key: value for key, value in part.items() if key in KEYS and value is not None}
    return kept | ({"deprecationReason": "deprecated"} if "deprecationReason" in kept else {})


if __name__ == "__main__":
    schema = json.loads(gzip.decompress(Path(sys.argv[1]).read_bytes()), object_hook=compact)
    text = json.dumps(schema, separators=(",", ":"))
    Path(__file__).with_name("schema.json.gz").write_bytes(gzip.compress(text.encode(), mtime=0))
