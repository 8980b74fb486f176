"""Example of a custom payment gateway in Python: customers pay with the shop's gift cards.

    export PYTHONPATH=. ORDERWRIGHT_PAYMENT_SERVICE=gift_cards:gateway GIFT_CARDS=live.db
    python gift_cards.py CARD-4711 5000 EUR        # issue a card worth 50.00 EUR

An order uses the card code as its payment token. A database file whose name starts with `test` selects test mode.
"""

import os
import sqlite3
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, get_args

import msgspec

from orderwright import adapters

TABLES = """
CREATE TABLE IF NOT EXISTS cards (card TEXT PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance >= 0), currency TEXT);
CREATE TABLE IF NOT EXISTS held (reference TEXT PRIMARY KEY, card TEXT NOT NULL, amount INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS taken (reference TEXT PRIMARY KEY, held TEXT NOT NULL, amount INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS answers (
    key TEXT PRIMARY KEY, request BLOB NOT NULL, kind TEXT NOT NULL, answer BLOB NOT NULL
)
"""

Response = adapters.PaymentAnswer
RESPONSE_TYPES = {kind.__name__: kind for kind in get_args(Response)}


class GiftCards:
    """Gift card gateway. Each request is one SQLite transaction, so threads and processes can share the file."""

    def __init__(self, file: Path) -> None:
        self._file = file
        with self._transaction() as db:
            for table in TABLES.split(";"):
                db.execute(table)

    def mode(self) -> str:
        return "test" if self._file.name.startswith("test") else "live"

    def issue(self, card: str, balance: int, currency: str) -> None:
        with self._transaction() as db:
            db.execute("INSERT INTO cards VALUES (?, ?, ?)", [card, balance, currency])

    def authorize(self, request: adapters.AuthorizePayment) -> Response:
        return self._run_once(request, self._authorize)

    def capture(self, request: adapters.CapturePayment) -> Response:
        return self._run_once(msgspec.structs.replace(request, last=False), self._capture)

    def void(self, request: adapters.VoidPayment) -> Response:
        return self._run_once(request, self._void)

    def refund(self, request: adapters.RefundPayment) -> Response:
        return self._run_once(request, self._refund)

    def inquire(self, request: adapters.PaymentRequest) -> Response | None:
        with self._transaction() as db:
            return self._look_up(db, request.key)[1]

    def _authorize(self, db: sqlite3.Connection, request: adapters.AuthorizePayment) -> Response:
        price = request.amount
        row = db.execute("SELECT balance, currency FROM cards WHERE card = ?", [request.token]).fetchone()
        if not row or row[1] != price.currency:
            return adapters.PaymentDeclined(code="no_such_card", hard=True)
        if row[0] < price.amount:
            return adapters.PaymentDeclined(code="insufficient_funds", hard=False)
        db.execute("UPDATE cards SET balance = balance - ? WHERE card = ?", [price.amount, request.token])
        db.execute("INSERT INTO held VALUES (?, ?, ?)", [request.key, request.token, price.amount])
        expires_at = datetime.now(UTC) + timedelta(days=365)
        return adapters.PaymentAuthorized(reference=request.key, amount=price, expires_at=expires_at)

    def _capture(self, db: sqlite3.Connection, request: adapters.CapturePayment) -> Response:
        price = request.amount
        debit = "UPDATE held SET amount = amount - :a WHERE reference = :r AND amount >= :a"
        if not db.execute(debit, {"a": price.amount, "r": request.authorization}).rowcount:
            return adapters.RequestRejected(code="not_so_much_held")
        db.execute("INSERT INTO taken VALUES (?, ?, ?)", [request.key, request.authorization, price.amount])
        return adapters.PaymentCaptured(reference=request.key, amount=price)

    def _void(self, db: sqlite3.Connection, request: adapters.VoidPayment) -> Response:
        row = db.execute("SELECT card, amount FROM held WHERE reference = ?", [request.authorization]).fetchone()
        if not row or not row[1]:
            return adapters.RequestRejected(code="nothing_held")
        db.execute("UPDATE held SET amount = 0 WHERE reference = ?", [request.authorization])
        db.execute("UPDATE cards SET balance = balance + ? WHERE card = ?", [row[1], row[0]])
        return adapters.PaymentVoided(reference=request.key)

    def _refund(self, db: sqlite3.Connection, request: adapters.RefundPayment) -> Response:
        params = {"a": request.amount.amount, "c": request.capture, "h": request.authorization}
        debit = "UPDATE taken SET amount = amount - :a WHERE reference = :c AND held = :h AND amount >= :a"
        if not db.execute(debit, params).rowcount:
            return adapters.RequestRejected(code="not_so_much_taken")
        credit = "UPDATE cards SET balance = balance + :a WHERE card = (SELECT card FROM held WHERE reference = :h)"
        db.execute(credit, params)
        return adapters.PaymentRefunded(reference=request.key, amount=request.amount)

    def _run_once(
        self, request: adapters.PaymentRequest, operation: Callable[[sqlite3.Connection, Any], Response]
    ) -> Response:
        """Run the operation once per idempotency key, and return the stored response to retries."""
        encoded = msgspec.json.encode(request)
        with self._transaction() as db:
            original, response = self._look_up(db, request.key)
            if response is None:
                response = operation(db, request)
                row = [request.key, encoded, type(response).__name__, msgspec.json.encode(response)]
                db.execute("INSERT INTO answers VALUES (?, ?, ?, ?)", row)
            elif original != encoded:
                raise adapters.Incident(f"key {request.key} was used for another request")
            return response

    def _look_up(self, db: sqlite3.Connection, key: str) -> tuple[bytes, Response | None]:
        row = db.execute("SELECT request, kind, answer FROM answers WHERE key = ?", [key]).fetchone()
        return (row[0], msgspec.json.decode(row[2], type=RESPONSE_TYPES[row[1]])) if row else (b"", None)

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Open a transaction, so that an operation and its response are stored atomically."""
        try:
            with closing(sqlite3.connect(self._file, timeout=4, isolation_level=None)) as db:
                db.execute("BEGIN IMMEDIATE")
                yield db
                db.execute("COMMIT")
        except sqlite3.OperationalError as error:  # for example, a full disk or a lock timeout
            raise adapters.OutcomeUnknown(f"gift cards: {error}") from error


def gateway() -> GiftCards:
    return GiftCards(Path(os.environ["GIFT_CARDS"]))


if __name__ == "__main__":
    gateway().issue(sys.argv[1], int(sys.argv[2]), sys.argv[3])
