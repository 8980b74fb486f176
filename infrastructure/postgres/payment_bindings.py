"""Stores in PostgreSQL which order each payment belongs to, so that two orders cannot use the same payment."""

from collections.abc import Mapping, Sequence

from orderwright.application.ports.payment_bindings import InstallationRecord
from orderwright.infrastructure.postgres.database import Database

_ORDERS_OF = "SELECT payment, order_id FROM payment_bindings WHERE payment = ANY (%s)"
_BIND = "INSERT INTO payment_bindings (payment, order_id) VALUES (%s, %s) ON CONFLICT DO NOTHING"
_ONLY_REUSABLE = """
    SELECT coalesce(NOT bool_or(data ?| '{taken,one_use}'), false)
    FROM (SELECT data FROM events WHERE type = 'Authorized' ORDER BY position DESC LIMIT 1000) AS latest
    WHERE data ->> 'reference' <> ''
"""
_INSTALLATION = "SELECT id, legacy_keys, shared_payments FROM installation"


class PostgresPaymentBindings:
    """Implements `PaymentBindings`. The SQL function `append_batch` inserts most rows, with the order's events."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def orders_of(self, payments: Sequence[str]) -> Mapping[str, str]:
        # A plan cached while the table was small would scan all of it.
        return dict(self._database.rows(_ORDERS_OF, [list(payments)], prepare=False))

    def bind(self, payment: str, order_id: str) -> str:
        while (owner := self.orders_of([payment]).get(payment)) is None:
            self._database.execute(_BIND, [payment, order_id])
        return owner

    def has_only_reusable_tokens(self) -> bool:
        return bool(self._database.rows(_ONLY_REUSABLE, prepare=False)[0][0])

    def installation(self) -> InstallationRecord:
        [(installation_id, legacy_keys, shared_payments)] = self._database.rows(_INSTALLATION)
        return InstallationRecord(id=installation_id, legacy_keys=legacy_keys, shared_payments=shared_payments)
