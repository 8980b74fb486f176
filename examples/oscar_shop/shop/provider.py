"""A payment provider for development, which keeps its payments in an SQLite file. Replace it with your provider's SDK.

Like a real provider, it does not roll back with the shop's transaction, and it ignores a repeated idempotency key.
"""

import sqlite3
from contextlib import closing

from django.conf import settings


def charge(number, amount, *, key):
    _store(key, number, "charge", amount)


def refund(number, amount, *, key):
    _store(key, number, "refund", amount)


def _store(*payment):
    with closing(sqlite3.connect(settings.PROVIDER_FILE)) as ledger, ledger:
        ledger.execute("CREATE TABLE IF NOT EXISTS payments (key PRIMARY KEY, number, kind, amount)")
        ledger.execute("INSERT OR IGNORE INTO payments VALUES (?, ?, ?, ?)", payment)
