"""A shop's own payment adapter, written against the interfaces of release 0.4.0. Both releases run this file unchanged.

The provider is a SQLite file in the directory above the working directory. A token `paid_...` names a payment that the
checkout has captured, and any other token names a saved card. A row in `delays` makes the provider execute one kind of
operation, but report it as `pending` or lose its `reply`, until the test deletes the row.
"""

import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.values import Money

TABLES = (
    "CREATE TABLE ledger (key TEXT PRIMARY KEY, token TEXT, operation TEXT, amount INTEGER)",
    "CREATE TABLE delays (token TEXT, operation TEXT, kind TEXT)",
)


class HostedCheckout:
    def __init__(self, file):
        self.file = file

    def sql(self, statement, *values):
        with closing(sqlite3.connect(self.file, timeout=30, isolation_level=None)) as database:
            database.execute("PRAGMA synchronous = OFF")
            return database.execute(statement, values).fetchall()

    def total(self, token, operation):
        return self.sql(
            "SELECT coalesce(sum(amount), 0) FROM ledger WHERE token = ? AND operation = ?", token, operation
        )[0][0]

    def mode(self):
        return "test"

    def authorize(self, request):
        return self._execute(request, request.token, "authorize", request.amount.amount)

    def capture(self, request):
        return self._execute(request, request.authorization, "capture", request.amount.amount)

    def void(self, request):
        return self._execute(request, request.authorization, "void", 0)

    def refund(self, request):
        return self._execute(request, request.authorization, "refund", request.amount.amount)

    def inquire(self, request):
        rows = self.sql("SELECT token, operation, amount FROM ledger WHERE key = ?", request.key)
        return self._response(request.key, *rows[0]) if rows else None

    def read_payment(self, _order_id, token):
        captured = self.total(token, "capture")
        authorized = self.total(token, "authorize")
        if not (captured or authorized):
            return None
        status = "pending" if self._delay(token, "refund") else "succeeded"
        refunds = tuple(
            outside.RefundState(reference=key, amount=_eur(amount), status=status, ours=not key.startswith("staff"))
            for key, amount in self.sql(
                "SELECT key, amount FROM ledger WHERE token = ? AND operation = 'refund'", token
            )
        )
        capturable = max(0, authorized - captured)
        return outside.PaymentState(reference=token, captured=_eur(captured), capturable=capturable, refunds=refunds)

    def _execute(self, request, token, operation, amount):
        self.sql("INSERT OR IGNORE INTO ledger VALUES (?, ?, ?, ?)", request.key, token, operation, amount)
        return self._response(request.key, token, operation, amount)

    def _response(self, key, token, operation, amount):
        delay = self._delay(token, operation)
        if delay == "reply":
            raise OutcomeUnknown("the provider did not reply")
        if delay == "pending":
            return outside.Pending(reference=key, after=timedelta(seconds=3))
        match operation:
            case "authorize" if token.startswith("paid_"):
                return outside.PaymentCaptured(reference=token, amount=_eur(self.total(token, "capture")))
            case "authorize":
                expires_at = datetime.now(UTC) + timedelta(days=7)
                return outside.PaymentAuthorized(reference=token, amount=_eur(amount), expires_at=expires_at)
            case "capture":
                return outside.PaymentCaptured(reference=key, amount=_eur(amount))
            case "refund":
                return outside.PaymentRefunded(reference=key, amount=_eur(amount))
            case _:
                return outside.PaymentVoided(reference=key)

    def _delay(self, token, operation):
        rows = self.sql("SELECT kind FROM delays WHERE token = ? AND operation = ?", token, operation)
        return rows[0][0] if rows else None


def _eur(amount):
    return Money(amount=amount, currency="EUR")


def gateway():
    return HostedCheckout(Path("../payments.db").resolve())
