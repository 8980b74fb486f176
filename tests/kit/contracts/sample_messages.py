"""Sample broker messages: valid ones with third-party content types, and malformed ones that must be rejected."""

import gzip
import zlib
from collections.abc import Mapping

LIMIT = 2_621_440
JSON = {"content_type": "application/json", "content_encoding": "utf-8"}

VALID_PROPERTIES: dict[str, Mapping[str, object]] = {
    "no content type": {"content_type": None, "content_encoding": None},
    "plain text": {**JSON, "content_type": "text/plain"},
    "bytes": {"content_type": "application/octet-stream", "content_encoding": None},
    "kombu binary": {"content_type": "application/data", "content_encoding": "binary"},
    "json with a parameter": {"content_type": "application/json; charset=utf-8", "content_encoding": None},
    "json in capitals": {"content_type": "Application/JSON", "content_encoding": "UTF-8"},
    "an ignored codec": {**JSON, "content_encoding": "punycode"},
    "an unknown encoding": {**JSON, "content_encoding": "x" * 100},
    "json labeled as pickle": {"content_type": "application/x-python-serialize", "content_encoding": "binary"},
}

UNREADABLE_MESSAGES: dict[str, tuple[bytes, Mapping[str, object]]] = {
    "zlib as encoding": (zlib.compress(bytes(1_000_000)), {**JSON, "content_encoding": "zlib"}),
    "gzip as encoding": (gzip.compress(b"{}"), {**JSON, "content_encoding": "gzip"}),
    "a compressed bomb": (
        zlib.compress(bytes(100_000_000)),
        {**JSON, "headers": {"compression": "application/x-gzip"}},
    ),
    "an unknown compression": (b"{}", {**JSON, "headers": {"compression": "nonsense"}}),
    "an empty body": (b"", JSON),
    "one byte too many": (b" " * (LIMIT + 1), JSON),
}

MALFORMED_WAKEUPS: dict[str, bytes] = {
    "a pickle": b"\x80\x04N.",
    "no json": b"{",
    "not utf-8": b'{"v":1,"step":"risk","orders":["\xff"]}',
    "a 5,000-digit integer": b'{"v":' + b"1" * 5_000 + b',"step":"risk","orders":["A"]}',
    "deep nesting": b"[" * 100_000,
    "kombu's object hook": b'{"__type__":"decimal","__value__":"1E+1000000000"}',
    "an unknown field": b'{"v":1,"step":"risk","orders":["A"],"x":1}',
    "another version": b'{"v":2,"step":"risk","orders":["A"]}',
    "a bad order id": b'{"v":1,"step":"risk","orders":["../A"]}',
    "no orders": b'{"v":1,"step":"risk","orders":[]}',
    "NaN": b"NaN",
}
