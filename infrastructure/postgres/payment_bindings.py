"""Stores in PostgreSQL which order each payment belongs to, so that two orders cannot use the same payment."""

from collections.abc import Mapping, Sequence

from orderwright.application.pipeline.ports.payment_bindings import InstallationRecord
from orderwright.application.support.concurrency.call_batching import CallBatcher
from orderwright.infrastructure.postgres.database import Database

_ORDERS_OF = "SELECT payment, order_id FROM payment_bindings WHERE payment = ANY (%s)"
# Sorting prevents deadlocks between concurrent batches.
_BIND = """
    INSERT INTO payment_bindings (payment, order_id)
    SELECT * FROM unnest(%s::text[], %s::text[]) ORDER BY 1
    ON CONFLICT DO NOTHING
"""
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
        self._bind_in_shared_commit = CallBatcher(self._bind_all)

    def orders_of(self, payments: Sequence[str]) -> Mapping[str, str]:
        # A plan cached while the table was small would scan all of it.
        return dict(self._database.rows(_ORDERS_OF, [list(payments)], prepare=False))

    def bind(self, payment: str, order_id: str) -> str:
        return self._bind_in_shared_commit((payment, order_id))

    def has_only_reusable_tokens(self) -> bool:
        return bool(self._database.rows(_ONLY_REUSABLE, prepare=False)[0][0])

    def installation(self) -> InstallationRecord:
        [(installation_id, legacy_keys, shared_payments)] = self._database.rows(_INSTALLATION)
        return InstallationRecord(id=installation_id, legacy_keys=legacy_keys, shared_payments=shared_payments)

    def _bind_all(self, claims: Sequence[tuple[str, str]]) -> list[str]:
        """Return the owner of each claim's payment. Of several claims to a new payment, the first gets it."""
        payments = [payment for payment, _ in claims]
        while True:
            owners = self.orders_of(payments)
            new = {payment: order_id for payment, order_id in reversed(claims) if payment not in owners}
            if not new:
                return [owners[payment] for payment in payments]
            self._database.execute(_BIND, [list(new), list(new.values())])
