"""Example of a custom warehouse service over HTTP. It stores pick requests; a scan marks a parcel as shipped.

    ORDERWRIGHT_SERVICE_TOKEN=... python warehouse_service.py 8100 test

The `test` and `live` modes use separate databases.
"""

import hmac
import json
import os
import sqlite3
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote
from urllib.request import Request, urlopen
from uuid import uuid4

TOKEN = os.environ["ORDERWRIGHT_SERVICE_TOKEN"].encode()
# Optional: https://.../webhooks/services of `orderwright web`. Without it, Orderwright only polls.
WEBHOOK_URL = os.environ.get("HOOK")
PORT, MODE = int(sys.argv[1]), sys.argv[2]
TABLES = """
CREATE TABLE IF NOT EXISTS answers (key TEXT PRIMARY KEY, request TEXT NOT NULL, answer TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS picks (reference TEXT PRIMARY KEY, key TEXT, state TEXT, at TEXT, slip TEXT)
"""


@contextmanager
def transaction() -> Iterator[sqlite3.Connection]:
    """Open a transaction, so that an operation and its response are stored atomically."""
    with closing(sqlite3.connect(f"warehouse-{MODE}.db", timeout=4, isolation_level=None)) as connection:
        connection.execute("BEGIN IMMEDIATE")
        yield connection
        connection.execute("COMMIT")


def run_once(path: str, key: str, body: str) -> tuple[int, object]:
    """Run the operation once per idempotency key, and return the stored response to retries."""
    with transaction() as db:
        stored = db.execute("SELECT request, answer FROM answers WHERE key = ?", [key]).fetchone()
        if stored:
            return (200, json.loads(stored[1])) if stored[0] == path + body else (409, {"error": "key_reused"})
        if path not in OPERATIONS:
            return 404, {"error": "unknown_path"}
        response = OPERATIONS[path](db, key, json.loads(body))
        db.execute("INSERT INTO answers VALUES (?, ?, ?)", [key, path + body, json.dumps(response)])
        return 200, response


def pick(db: sqlite3.Connection, key: str, slip: dict[str, object]) -> dict[str, str]:
    reference = uuid4().hex
    db.execute("INSERT INTO picks VALUES (?, ?, 'picking', ?, ?)", [reference, key, now(), json.dumps(slip)])
    return {"result": "accepted", "reference": reference}


def cancel_pick(db: sqlite3.Connection, _key: str, request: dict[str, str]) -> dict[str, str]:
    delete = "DELETE FROM picks WHERE reference = ? AND state = 'picking'"
    if db.execute(delete, [request["reference"]]).rowcount:
        return {"result": "stood_down", "reference": request["reference"]}
    return {"result": "refused", "code": "not_here_any_more"}


OPERATIONS = {"/warehouse/picks": pick, "/warehouse/stand-downs": cancel_pick}


def query(path: str) -> tuple[int, object]:
    collection, name = path.rsplit("/", 1)
    with transaction() as db:
        if collection == "/warehouse/operations":
            stored = db.execute("SELECT answer FROM answers WHERE key = ?", [unquote(name)]).fetchone()
            return (200, json.loads(stored[0])) if stored else (404, {"error": "unknown_key"})
        if collection == "/warehouse/picks":
            row = db.execute("SELECT state, at FROM picks WHERE reference = ?", [unquote(name)]).fetchone()
            return (200, {"result": row[0], "at": row[1]}) if row else (404, {"error": "unknown_pick"})
        slips = db.execute("SELECT reference, slip FROM picks WHERE state = 'picking' ORDER BY at").fetchall()
    return 200, {"mode": MODE, "to_pick": {reference: json.loads(slip) for reference, slip in slips}}


def scan(reference: str) -> tuple[int, object]:
    """Mark a parcel as shipped and notify Orderwright by webhook."""
    with transaction() as db:
        update = "UPDATE picks SET state = 'shipped', at = ? WHERE reference = ? AND state = 'picking' RETURNING key"
        row = db.execute(update, [now(), reference]).fetchone()
    if not row:
        return 404, {"error": "not_to_be_sent"}
    body, at = json.dumps({"key": row[0]}).encode(), str(int(time.time()))
    signature = f"t={at},v1={hmac.new(TOKEN, at.encode() + b'.' + body, 'sha256').hexdigest()}"
    with suppress(OSError):  # if the webhook fails, Orderwright's next poll finds the change
        if WEBHOOK_URL:
            urlopen(Request(WEBHOOK_URL, body, {"Orderwright-Signature": signature}), timeout=5).close()
    return 200, {}


def now() -> str:
    return datetime.now(UTC).isoformat()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.respond(query, self.path)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        if self.path.startswith("/scans/"):
            self.respond(scan, unquote(self.path.removeprefix("/scans/")))
        else:
            self.respond(run_once, self.path, self.headers["Idempotency-Key"], body)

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
    with transaction() as setup_db:
        for table in TABLES.split(";"):
            setup_db.execute(table)
    ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
