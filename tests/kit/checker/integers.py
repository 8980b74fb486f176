"""Arithmetic invariant (K37): amounts and quantities are integers, and an order's lines add up to its total."""

from collections.abc import Iterator
from typing import Any

from tests.kit.checker.evidence import Evidence
from tests.kit.checker.verdict import Findings

READ_MODEL_COLUMNS = {
    "order_summary_v1": ("total", "authorized", "captured", "voided"),
    "stock_levels_v1": ("on_hand", "allocated", "received", "shipped"),
}
LEDGER_COLUMNS = {
    "authorizations": ("amount", "captured", "voided"),
    "captures": ("amount",),
    "voids": ("amount",),
    "labels": ("cost",),
}


def amounts_are_integers(evidence: Evidence) -> Findings:
    for event in evidence.events:
        yield from (
            (f"{event.position} {event.stream}", f"{event.type}: {path} is {value!r}")
            for path, value in _floats(event.data)
        )
    for tables, columns in ((evidence.tables, READ_MODEL_COLUMNS), (evidence.ledger or {}, LEDGER_COLUMNS)):
        for table, names in columns.items():
            for row in tables.get(table, []):
                yield from ((table, f"{name} is {row[name]!r}") for name in names if type(row[name]) is not int)
    yield from _totals(evidence)


def _floats(value: Any, path: str = "data") -> Iterator[tuple[str, float]]:
    if isinstance(value, float):
        yield path, value
    elif isinstance(value, dict):
        for name, inner in value.items():
            yield from () if name == "size_cm" else _floats(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _floats(inner, f"{path}[{index}]")


def _totals(evidence: Evidence) -> Findings:
    for event in evidence.of_type("OrderPlaced"):
        parts = [*event.data["lines"], event.data["shipping"], *event.data.get("fees", [])]
        amounts = sum(part["amount"] for part in parts)
        if amounts != event.data["total"]["amount"]:
            yield event.subject, f"lines, shipping and fees are {amounts}, the total is {event.data['total']['amount']}"
