"""Example of a custom warehouse service over HTTP. It stores pick requests, and reports what its staff do.

    ORDERWRIGHT_SERVICE_TOKEN=... python warehouse_service.py 8100 test

The `test` and `live` modes use separate databases. Staff send these POST requests:

    /scans/REFERENCE   A box has left with `units` (default: the rest) and `tracking` (default: the purchased label).
    /labels/REFERENCE  The box `id` has another `tracking` number.
    /stops/REFERENCE   The pick has the `result` `rejected` or `on_hold`, for a `reason`.
    /counts/SKU        The `warehouse` has this `quantity`, including the units in open picks.

`python warehouse_service.py 8100 ship REFERENCE SKU` scans one unit, for `services check --ship-command`.
"""

import hmac
import json
import os
import sqlite3
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, unquote
from urllib.request import Request, urlopen
from uuid import uuid4

TOKEN = os.environ["ORDERWRIGHT_SERVICE_TOKEN"].encode()
# Optional: https://.../webhooks/services of `orderwright web`. Without it, Orderwright only polls.
WEBHOOK_URL = os.environ.get("HOOK")
# For counts: https://.../api/v1 of `orderwright web`, and a token with the scope `warehouse`.
API_URL, API_TOKEN = os.environ.get("API"), os.environ.get("API_TOKEN")
PORT, MODE = int(sys.argv[1]), sys.argv[2]
TABLES = """
CREATE TABLE IF NOT EXISTS answers (key TEXT PRIMARY KEY, request TEXT NOT NULL, answer TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS picks (reference TEXT PRIMARY KEY, key TEXT, state TEXT, at TEXT, slip TEXT);
CREATE TABLE IF NOT EXISTS boxes (id INTEGER PRIMARY KEY, reference TEXT NOT NULL, box TEXT NOT NULL)
"""
Json = dict[str, Any]


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    """Open a transaction, so that an operation and its response are stored atomically."""
    with closing(sqlite3.connect(f"warehouse-{MODE}.db", timeout=4, isolation_level=None)) as connection:
        connection.execute("BEGIN IMMEDIATE")
        yield connection
        connection.execute("COMMIT")


def run_once(path: str, key: str, body: str, order_id: str) -> tuple[int, object]:
    """Run the operation once per idempotency key, and return the stored response to retries."""
    with transaction() as db:
        stored = db.execute("SELECT request, answer FROM answers WHERE key = ?", [key]).fetchone()
        if stored:
            return (200, json.loads(stored[1])) if stored[0] == path + body else (409, {"error": "key_reused"})
        if path not in OPERATIONS:
            return 404, {"error": "unknown_path"}
        response = OPERATIONS[path](db, key, json.loads(body) | {"order_id": order_id})
        db.execute("INSERT INTO answers VALUES (?, ?, ?)", [key, path + body, json.dumps(response)])
        return 200, response


def pick(db: sqlite3.Connection, key: str, slip: Json) -> Json:
    reference = uuid4().hex
    db.execute("INSERT INTO picks VALUES (?, ?, 'picking', ?, ?)", [reference, key, now(), json.dumps(slip)])
    return {"result": "accepted", "reference": reference}


def cancel_pick(db: sqlite3.Connection, _key: str, request: Json) -> Json:
    reference = request["reference"]
    if db.execute("DELETE FROM picks WHERE reference = ? AND state <> 'shipped'", [reference]).rowcount:
        return {"result": "stood_down", "reference": reference, "boxes": boxes(db, reference)}
    return {"result": "refused", "code": "not_here_any_more"}


def boxes(db: sqlite3.Connection, reference: str) -> list[Json]:
    """Return every box that has left, including those that Orderwright already knows."""
    rows = db.execute("SELECT id, box FROM boxes WHERE reference = ? ORDER BY id", [reference])
    return [{"id": str(box_id), **json.loads(box)} for box_id, box in rows]


OPERATIONS = {"/warehouse/picks": pick, "/warehouse/stand-downs": cancel_pick}


def query(path: str) -> tuple[int, object]:
    collection, name = path.rsplit("/", 1)
    with transaction() as db:
        if collection == "/warehouse/operations":
            stored = db.execute("SELECT answer FROM answers WHERE key = ?", [unquote(name)]).fetchone()
            return (200, json.loads(stored[0])) if stored else (404, {"error": "unknown_key"})
        if collection == "/warehouse/picks":
            select = "SELECT state, at, json_extract(slip, '$.reason') FROM picks WHERE reference = ?"
            if not (row := db.execute(select, [unquote(name)]).fetchone()):
                return 404, {"error": "unknown_pick"}
            return 200, {"result": row[0], "at": row[1], "reason": row[2] or "", "boxes": boxes(db, unquote(name))}
        slips = db.execute("SELECT reference, slip FROM picks WHERE state = 'picking' ORDER BY at").fetchall()
    return 200, {"mode": MODE, "to_pick": {reference: json.loads(slip) for reference, slip in slips}}


def scan(db: sqlite3.Connection, reference: str, slip: Json, request: Json) -> bool:
    rest = by_sku(slip["units"]) - by_sku([item for box in boxes(db, reference) for item in box["units"]])
    packed = by_sku(request["units"]) if "units" in request else rest
    if not packed or not packed <= rest or "reason" in slip:
        return False
    units = [{"sku": sku, "quantity": quantity} for sku, quantity in packed.items()]
    box = {"units": units, "tracking": request.get("tracking", ""), "carrier": request.get("carrier", ""), "at": now()}
    db.execute("INSERT INTO boxes (reference, box) VALUES (?, ?)", [reference, json.dumps(box)])
    if packed == rest:
        db.execute("UPDATE picks SET state = 'shipped', at = ? WHERE reference = ?", [now(), reference])
    return True


def correct_label(db: sqlite3.Connection, reference: str, _slip: Json, request: Json) -> bool:
    update = "UPDATE boxes SET box = json_set(box, '$.tracking', ?) WHERE reference = ? AND id = ?"
    return db.execute(update, [request["tracking"], reference, request["id"]]).rowcount > 0


def stop(db: sqlite3.Connection, reference: str, slip: Json, request: Json) -> bool:
    update = "UPDATE picks SET state = ?, at = ?, slip = ? WHERE reference = ? AND state = 'picking'"
    stopped = json.dumps(slip | {"reason": request["reason"]})
    return db.execute(update, [request["result"], now(), stopped, reference]).rowcount > 0


STAFF_ACTIONS = {"/scans": scan, "/labels": correct_label, "/stops": stop}


def change_pick(action: str, reference: str, body: str) -> tuple[int, object]:
    """Record what staff did with a pick, and notify Orderwright by webhook."""
    with transaction() as db:
        row = db.execute("SELECT key, slip FROM picks WHERE reference = ?", [reference]).fetchone()
        if not row or not STAFF_ACTIONS[action](db, reference, json.loads(row[1]), json.loads(body or "{}")):
            return 409, {"error": "not_possible"}
    webhook, at = json.dumps({"key": row[0]}).encode(), str(int(time.time()))
    signature = f"t={at},v1={hmac.new(TOKEN, at.encode() + b'.' + webhook, 'sha256').hexdigest()}"
    with suppress(OSError):  # if the webhook fails, Orderwright's next poll finds the change
        if WEBHOOK_URL:
            urlopen(Request(WEBHOOK_URL, webhook, {"Orderwright-Signature": signature}), timeout=5).close()
    return 200, {}


def report_stock(sku: str, body: str) -> tuple[int, object]:
    """Send `CountStock(warehouse=..., sku=..., quantity=..., at=..., packed_included=True)` through the HTTP API.

    A box that left before `at` is not deducted again, even if Orderwright learns of it only after the count. Orderwright
    needs `confirm` for an unusually large change, and for a loss that open picks could explain if boxes lack a time.
    """
    count = json.loads(body) | {"at": now(), "packed_included": True}
    return post(f"{API_URL}/stock/{quote(sku, safe='')}/count", count, token=API_TOKEN)


def post(url: str, body: Json, *, token: str | None) -> tuple[int, object]:
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json", "Idempotency-Key": uuid4().hex}
    try:
        with urlopen(Request(url, json.dumps(body).encode(), headers), timeout=10) as response:
            return 200, json.load(response)
    except HTTPError as refusal:
        return refusal.code, json.load(refusal)


def by_sku(units: list[Json]) -> Counter[str]:
    return sum((Counter({item["sku"]: item["quantity"]}) for item in units), Counter())


def now() -> str:
    return datetime.now(UTC).isoformat()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.respond(query, self.path)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        collection, name = self.path.rsplit("/", 1)
        if collection in STAFF_ACTIONS:
            self.respond(change_pick, collection, unquote(name), body)
        elif collection == "/counts":
            self.respond(report_stock, unquote(name), body)
        else:
            order_id = unquote(self.headers.get("Order-Id", ""))
            self.respond(run_once, self.path, self.headers["Idempotency-Key"], body, order_id)

    def respond(self, handler: Callable[..., tuple[int, object]], *args: str) -> None:
        authorized = hmac.compare_digest(self.headers.get("Authorization", "").encode(), b"Bearer " + TOKEN)
        status, response = handler(*args) if authorized else (401, {"error": "wrong_token"})
        text = json.dumps(response).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


if __name__ == "__main__":
    if MODE == "ship":
        one_unit = {"units": [{"sku": sys.argv[4], "quantity": 1}], "tracking": uuid4().hex}
        code, answer = post(f"http://127.0.0.1:{PORT}/scans/{sys.argv[3]}", one_unit, token=TOKEN.decode())
        sys.exit(0 if code == 200 else str(answer))
    with transaction() as setup_db:
        for table in TABLES.split(";"):
            setup_db.execute(table)
    ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
