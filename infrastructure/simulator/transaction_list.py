"""The fake payment gateway's paginated transaction list, used for reconciliation.

The list is grouped by transaction type: first authorizations, then captures, then voids, then refunds. The pagination
cursor `capture:42` means that the next page starts after the capture with row ID 42. The gateway only ever appends
rows, so a cursor stays valid.
"""

import re
from datetime import datetime
from typing import Any

from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.request_context import iso_timestamp

PATH_PREFIX = "/payments/movements/"
PAGE_SIZE = 1000

_OPERATIONS = ("authorize", "capture", "void", "refund")
_CURSOR = re.compile(r"(authorize|capture|void|refund):([0-9]{1,18})")


def page(ledger: Ledger, cursor: str, since: str | None = None) -> dict[str, Any] | None:
    """Return the transactions after `cursor` (initially `start`) and the next cursor, or None if it is invalid.

    Transactions before the ISO 8601 time `since` are left out. Raises `ValueError` if it is not a time.
    """
    since_ms = datetime.fromisoformat(since).timestamp() * 1000 if since else 0
    match = _CURSOR.fullmatch("authorize:0" if cursor == "start" else cursor)
    if match is None:
        return None
    operation, after = match[1], int(match[2])
    rows = ledger.rows(f"page_{operation}", after=after, since=since_ms, limit=PAGE_SIZE)
    movements = [
        {
            "key": key,
            "operation": operation,
            "reference": reference,
            "amount": amount,
            "currency": currency,
            "at": iso_timestamp(at),
        }
        for _, key, reference, amount, currency, at in rows
    ]
    return {"movements": movements, "next": _next_cursor(operation, rows)}


def _next_cursor(operation: str, rows: list[tuple[Any, ...]]) -> str | None:
    if len(rows) == PAGE_SIZE:
        return f"{operation}:{rows[-1][0]}"
    remaining = _OPERATIONS[_OPERATIONS.index(operation) + 1 :]
    return f"{remaining[0]}:0" if remaining else None
