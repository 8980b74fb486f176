"""TeamPay, the fictional payment service of the kombu team. It charges saved cards and keeps a ledger."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

Json = dict[str, Any]
DECLINED_CARD = "card_declined"


class TeamPay:
    """One account. `lookups` lists the idempotency keys whose result someone has asked for."""

    def __init__(self) -> None:
        self.url = ""
        self.is_down = False
        self.payments: dict[str, Json] = {}
        self.lookups: list[str] = []
        self._results: dict[str, tuple[Json, Json]] = {}

    def total(self, field: str) -> int:
        """Return the sum of all payments' `open`, `captured` or `refunded` cents."""
        return sum(payment[field] for payment in self.payments.values())

    def respond(self, operation: str, request: Json) -> object:
        if operation == "payments":
            return list(self.payments.values())
        first_request, result = self._results.get(request["key"], (request, None))
        if operation == "result":
            self.lookups.append(request["key"])
            return result
        if first_request != request:
            return {"error": "key_conflict"}
        if result is None:
            record = request | {"id": f"{operation}_{len(self._results)}", "at": datetime.now(UTC).isoformat()}
            error = self._execute(operation, record)
            result = {"error": error} if error else record
            self._results[request["key"]] = (request, result)
        return result

    def _execute(self, operation: str, record: Json) -> str | None:
        """Update the ledger, or return an error code."""
        payment = self.payments.get(record.get("payment", ""))
        if operation == "authorize" and record["token"] == DECLINED_CARD:
            return "insufficient_funds"
        if operation == "authorize":
            self.payments[record["id"]] = record | {
                "open": record["amount"],
                "captured": 0,
                "refunded": 0,
                "refunds": [],
            }
        elif payment is None:
            return "unknown_payment"
        elif operation == "capture" and record["amount"] <= payment["open"]:
            payment["captured"] += record["amount"]
            payment["open"] = 0 if record["last"] else payment["open"] - record["amount"]
        elif operation == "void" and (payment["open"] or not payment["captured"]):
            payment["open"] = 0
        elif operation == "refund" and record["amount"] <= payment["captured"] - payment["refunded"]:
            payment["refunded"] += record["amount"]
            payment["refunds"].append(record)
        else:
            return "amount_unavailable"
        return None


@contextmanager
def serving_teampay() -> Iterator[TeamPay]:
    """Serve a new account on 127.0.0.1, one request at a time."""
    account = TeamPay()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            if account.is_down:
                self.send_error(503)
                return
            body = json.dumps(account.respond(self.path.removeprefix("/"), request)).encode()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_arguments: object) -> None:
            pass

    class Server(HTTPServer):
        request_queue_size = 64  # the conformance check sends concurrent requests

    with Server(("127.0.0.1", 0), Handler) as server:
        account.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield account
        finally:
            server.shutdown()
