"""Build requests and parse responses for etcd's JSON gateway.

The gateway encodes keys and values as base64 and 64-bit integers as strings. It omits false and zero fields.
"""

from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from orderwright.domain.redaction import redact_repr

Json = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyValue:
    """A stored key-value pair. `created` and `changed` are cluster revisions; `lease` is 0 if there is none."""

    key: str
    value: bytes
    created: int
    changed: int
    lease: int


@dataclass(frozen=True, slots=True, kw_only=True)
class KvResult:
    """The result of a read or transaction: the entries read and whether the comparisons succeeded.

    `at` is the responding member's time, to the second. `parts` holds the results of nested transactions. If the
    request was retried, the result may reflect the effects of an earlier attempt.
    """

    revision: int
    at: datetime
    succeeded: bool
    entries: Sequence[KeyValue]
    parts: "Sequence[KvResult]" = ()
    retried: bool = False


@redact_repr("body")
@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """A JSON response body, the responding member's time, and whether the request was retried."""

    body: Json
    at: datetime
    retried: bool = False


def to_base64(value: str | bytes) -> str:
    return b64encode(value.encode() if isinstance(value, str) else value).decode()


def prefix_end(prefix: str) -> str:
    """Return the exclusive range end that covers all keys with this prefix."""
    return to_base64(prefix[:-1] + chr(ord(prefix[-1]) + 1))


def int_field(body: Mapping[str, Any], name: str) -> int:
    return int(body.get(name) or 0)


def absent(key: str) -> Json:
    return {"key": to_base64(key), "target": "CREATE", "result": "EQUAL", "create_revision": "0"}


def present(key: str) -> Json:
    return {"key": to_base64(key), "target": "CREATE", "result": "GREATER", "create_revision": "0"}


def unchanged(key: str, since: int) -> Json:
    """Build a comparison that the key was last modified at revision `since`. Use 0 for a missing key."""
    return {"key": to_base64(key), "target": "MOD", "result": "EQUAL", "mod_revision": str(since)}


def equals(key: str, value: bytes) -> Json:
    return {"key": to_base64(key), "target": "VALUE", "result": "EQUAL", "value": to_base64(value)}


def put(key: str, value: bytes, *, lease: int = 0) -> Json:
    return {"request_put": {"key": to_base64(key), "value": to_base64(value), "lease": str(lease)}}


def read(key: str) -> Json:
    return {"request_range": {"key": to_base64(key)}}


def delete(key: str) -> Json:
    return {"request_delete_range": {"key": to_base64(key)}}


def if_then(compare: Sequence[Json], then: Sequence[Json], otherwise: Sequence[Json] = ()) -> Json:
    """Build a transaction, which can be nested in another."""
    return {"compare": list(compare), "success": list(then), "failure": list(otherwise)}


def nested(transaction: Json) -> Json:
    return {"request_txn": transaction}


def parse_entry(body: Mapping[str, Any]) -> KeyValue:
    return KeyValue(
        key=b64decode(body.get("key", "")).decode(),
        value=b64decode(body.get("value", "")),
        created=int_field(body, "create_revision"),
        changed=int_field(body, "mod_revision"),
        lease=int_field(body, "lease"),
    )


def parse_reply(reply: Reply) -> KvResult:
    """Parse the response to a range request or transaction."""
    body = reply.body
    responses = body.get("responses", ())
    ranges = [body, *(item["response_range"] for item in responses if "response_range" in item)]
    return KvResult(
        revision=int_field(body.get("header", {}), "revision"),
        at=reply.at,
        succeeded=bool(body.get("succeeded", False)),
        entries=[parse_entry(item) for body in ranges for item in body.get("kvs", ())],
        parts=[parse_reply(replace(reply, body=item["response_txn"])) for item in responses if "response_txn" in item],
        retried=reply.retried,
    )
