"""Personal data invariants (K38, K39): personal data is stored encrypted and can be decrypted with the stored keys."""

import json
import re
from collections.abc import Iterator
from typing import Any

from tests.kit.checker.evidence import Evidence, Row
from tests.kit.checker.verdict import Findings

PERSONAL_FIELDS = ("customer_id", "email", "phone", "note", "gift_message")
ADDRESS_FIELDS = ("name", "company", "street", "street2")
SEARCHED_TABLES = ("events", "commands", "step_runs", "dead_letters", "order_summary_v1")
_WORD = re.compile(r"[\w@.+-]*\w")


def no_plaintext_personal_data(evidence: Evidence) -> Findings:
    """K38: no submitted personal data appears in plain text in a table, a dead letter body or a log."""
    secrets: dict[str, set[str]] = {}
    for line in evidence.require_history():
        for words in map(_WORD.findall, _personal(line.get("order", {}))):
            secrets.setdefault(words[0], set()).add(_spaced(words))
    for location, text in _texts(evidence):
        words = _WORD.findall(text)
        if first_words := secrets.keys() & set(words):
            normalized = _spaced(words)
            yield from (
                (location, f"contains{secret}")
                for first in first_words
                for secret in secrets[first]
                if secret in normalized
            )


def _personal(order: Row) -> Iterator[str]:
    yield from (order[name] for name in PERSONAL_FIELDS if order.get(name))
    for address in (order.get("ship_to"), order.get("bill_to")):
        yield from (address[name] for name in ADDRESS_FIELDS if address and address.get(name))


def _spaced(words: list[str]) -> str:
    return f" {' '.join(words)} "


def _texts(evidence: Evidence) -> Iterator[tuple[str, str]]:
    for table in SEARCHED_TABLES:
        for row in evidence.rows(table):
            name = row.get("position") or row.get("id") or row.get("order_id")
            yield f"{table} {name}", json.dumps(row, ensure_ascii=False)
    for row in evidence.rows("dead_letters"):
        yield (
            f"body of dead letter {row['id']}",
            bytes.fromhex((row["body"] or "").removeprefix("\\x")).decode(errors="replace"),
        )
    for name, lines in (evidence.logs or {}).items():
        yield name, "\n".join(lines)


def encrypted_data_is_readable(evidence: Evidence) -> Findings:
    """K39: every encrypted value can be decrypted, unless its customer was erased."""
    for event in evidence.events:
        for encrypted in _encrypted_values(event.data):
            if encrypted["owner"] not in evidence.keys.erased and evidence.keys.open(encrypted) is None:
                yield (
                    f"{event.position} {event.stream}",
                    f"{event.type} is encrypted for {encrypted['owner']}, and no key decrypts it",
                )


def _encrypted_values(value: Any) -> Iterator[Row]:
    """Yield the encrypted values nested in event data."""
    if isinstance(value, dict):
        if value.keys() == {"owner", "text"}:
            yield value
        else:
            yield from (found for inner in value.values() for found in _encrypted_values(inner))
