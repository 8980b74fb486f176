"""Examplepay itself, in memory. `python -m examplepay.sandbox PORT` serves it on 127.0.0.1."""

import json
import sys
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock
from typing import Any
from urllib.parse import parse_qsl, urlsplit
from uuid import uuid4

Json = dict[str, Any]
API_KEYS = {"test_key", "live_key"}


class Account:
    """A shop's payments, and the request and result of each idempotency key."""

    def __init__(self) -> None:
        self.payments: dict[str, Json] = {}
        self._requests: dict[str, tuple[str, Json]] = {}
        self._results: dict[str, Json] = {}

    def checkout(self, amount: int, currency: str = "EUR", *, captured: bool = True, paid: bool = True) -> Json:
        """Create a payment, as a customer does at the hosted checkout."""
        now = datetime.now(UTC)
        payment = {
            "id": _new_id("pay"),
            "order": "",
            "currency": currency,
            "open": not paid,
            "captured": amount if paid and captured else 0,
            "capturable": amount if paid and not captured else 0,
            "refunds": [],
            "disputes": [],
            "warnings": [],
            "created_at": now,
            "changed_at": now,
            "expires_at": now + timedelta(days=28),
        }
        self.payments[payment["id"]] = payment
        return payment

    def assign(self, payment: Json, order: str) -> Json:
        if payment["order"] not in {"", order}:
            return {"error": "payment_of_another_order"}
        payment["order"] = order
        return payment

    def capture(self, payment: Json, amount: int, *, last: bool) -> Json:
        if amount > payment["capturable"]:
            return {"error": "amount_too_large"}
        payment["captured"] += amount
        payment["capturable"] = 0 if last else payment["capturable"] - amount
        return {"id": _new_id("cap"), "amount": amount, "currency": payment["currency"]}

    def cancel(self, payment: Json) -> Json:
        if not (payment["capturable"] or payment["open"]):
            return {"error": "nothing_to_cancel"}
        payment.update(capturable=0, open=False)
        return payment

    def refund(self, payment: Json, amount: int, note: str = "", *, by_api: bool = True) -> Json:
        """Refund a payment through the API, or as staff do in the provider's dashboard."""
        refunded = sum(item["amount"] for item in payment["refunds"] if item["status"] != "failed")
        if payment["disputes"] or amount > payment["captured"] - refunded:
            return {"error": "not_refundable"}
        refund = {"id": _new_id("ref"), "amount": amount, "currency": payment["currency"], "status": "succeeded"}
        refund.update(note=note, by_api=by_api)
        payment["refunds"].append(refund)
        payment["changed_at"] = datetime.now(UTC)
        return refund

    def get(self, path: str, query: Json) -> tuple[int, object]:
        if path == "result":
            return 200, self._result(query["key"]) if query["key"] in self._requests else None
        if path == "payment":
            return 200, self.payments.get(query["id"])
        payments = list(self.payments.values())
        for name in ("created", "changed"):
            if since := query.get(f"{name}_since"):
                payments = [item for item in payments if item[f"{name}_at"] >= datetime.fromisoformat(since)]
        return 200, payments

    def post(self, path: str, body: Json) -> tuple[int, object]:
        if path == "test_checkout":
            return 200, self.checkout(**body)
        key = body.pop("key")
        if self._requests.setdefault(key, (path, body)) != (path, body):
            return 409, None
        return 200, self._result(key)

    def _result(self, key: str) -> Json:
        if key in self._results:
            return self._results[key]
        path, body = deepcopy(self._requests[key])
        operation = {"assign": self.assign, "capture": self.capture, "cancel": self.cancel, "refund": self.refund}[path]
        result: Json = {"error": "no_such_payment"}
        if payment := self.payments.get(body.pop("payment")):
            payment["changed_at"] = datetime.now(UTC)
            result = deepcopy(operation(payment, **body))
        if not result.get("open"):  # the result for an unpaid checkout is not final
            self._results[key] = result
        return result


class Server(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.account = Account()
        self.lock = Lock()
        self.url = f"http://127.0.0.1:{self.server_port}"


class _Handler(BaseHTTPRequestHandler):
    server: Server

    def _respond(self) -> None:
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            if self.headers["Authorization"] not in API_KEYS:
                status, result = 401, None
            elif self.command == "GET":
                status, result = self.server.account.get(url.path[1:], dict(parse_qsl(url.query)))
            else:
                status, result = self.server.account.post(url.path[1:], json.loads(body))
            content = json.dumps(result, default=str).encode()
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = _respond  # noqa: N815 - the names that the base class calls


def _new_id(prefix: str) -> str:
    return f"{prefix}_{uuid4().hex[:12]}"


if __name__ == "__main__":
    Server(int(sys.argv[1])).serve_forever()
