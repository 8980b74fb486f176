"""The client library of Depot, a fictional logistics provider. The guide "Connect a warehouse service" uses it.

Its sandbox is a SQLite file, so it needs no server. This command ships one unit of an order in a box of its own:

    python depot_sdk.py depot.db REFERENCE SKU
"""

import json
import sqlite3
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from typing import Any

Json = dict[str, Any]


class Conflict(Exception):
    """Another order with different contents has this reference."""


class Depot:
    """The API. An order's `state` is `received`, `invalid`, `open`, `blocked`, `failed`, `complete` or `cancelled`."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.is_sandbox = True

    def create_order(self, reference: str, contents: Json) -> Json:
        """Create the order, or return the one that has this reference."""
        with self._account() as account:
            state = "received" if account["reviews_orders"] else "open"
            new = {"reference": reference, "contents": contents, "state": state, "boxes": [], "problem": ""}
            order: Json = account["orders"].setdefault(reference, new)
            if order["contents"] != contents:
                raise Conflict(reference)
            return order

    def find_order(self, **field: str) -> Json | None:
        """Find an order by its `reference` or by its `cancellation_id`."""
        with self._account() as account:
            return next((order for order in account["orders"].values() if field.items() <= order.items()), None)

    def cancel_order(self, reference: str, cancellation_id: str) -> Json | None:
        """Cancel whatever has not left. Return None if the order is complete or unknown."""
        with self._account() as account:
            order: Json | None = account["orders"].get(reference)
            if order is None or order["state"] == "complete":
                return None
            order.update(state="cancelled", cancellation_id=cancellation_id)
            return order

    @contextmanager
    def _account(self) -> Iterator[Json]:
        with closing(sqlite3.connect(self.url, timeout=5, isolation_level=None)) as connection:
            connection.execute("BEGIN IMMEDIATE")
            connection.execute("CREATE TABLE IF NOT EXISTS account (id INTEGER PRIMARY KEY, data TEXT)")
            row = connection.execute("SELECT data FROM account").fetchone()
            account = json.loads(row[0]) if row else {"orders": {}, "reviews_orders": False}
            yield account
            connection.execute("REPLACE INTO account VALUES (1, ?)", [json.dumps(account)])
            connection.execute("COMMIT")


class Sandbox(Depot):
    """The actions of Depot's staff, for tests."""

    def review_orders(self) -> None:
        """Leave new orders in the state `received`."""
        with self._account() as account:
            account["reviews_orders"] = True

    def set_state(self, reference: str, state: str, problem: str = "") -> None:
        with self._account() as account:
            account["orders"][reference].update(state=state, problem=problem)

    def ship(self, reference: str, items: dict[str, int]) -> None:
        """Ship these quantities by SKU in one box."""
        with self._account() as account:
            order = account["orders"][reference]
            box_id = str(sum(len(other["boxes"]) for other in account["orders"].values()) + 1)
            now = datetime.now(UTC).isoformat()
            order["boxes"].append({"id": box_id, "items": items, "tracking": f"DHL-{box_id}", "left_at": now})
            shipped = sum((Counter(box["items"]) for box in order["boxes"]), Counter[str]())
            if shipped.total() >= sum(item["quantity"] for item in order["contents"]["items"]):
                order["state"] = "complete"


if __name__ == "__main__":
    Sandbox(sys.argv[1]).ship(sys.argv[2], {sys.argv[3]: 1})
