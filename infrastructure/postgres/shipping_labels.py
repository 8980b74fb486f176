"""Stores shipping label files in PostgreSQL in encrypted form.

This module also stores the shipment IDs that shipping services such as EasyPost assign.
"""

from orderwright.application.ports.shipping_labels import EncryptedLabel
from orderwright.infrastructure.postgres.database import Database

# Each insert deletes a few expired files, so retention needs no background process.
_ADD_FILE = """
WITH expired AS (
    DELETE FROM label_documents WHERE key = ANY (ARRAY(
        SELECT key FROM label_documents WHERE stored_at < now() - make_interval(days => %(days)s) AND key <> %(key)s
        ORDER BY stored_at LIMIT 20 FOR UPDATE SKIP LOCKED)))
INSERT INTO label_documents (key, owner, media_type, ciphertext)
VALUES (%(key)s, %(owner)s, %(media_type)s, %(ciphertext)b) ON CONFLICT DO NOTHING"""
_GET_FILE = "SELECT owner, media_type, ciphertext FROM label_documents WHERE key = %s"
_BIND = """INSERT INTO carrier_shipments AS s (key, shipment_id) VALUES (%s, %s)
ON CONFLICT (key) DO UPDATE SET shipment_id = s.shipment_id RETURNING shipment_id"""


class PostgresLabelFiles:
    """Implements `LabelFiles`."""

    def __init__(self, database: Database, retention_days: int) -> None:
        self._database = database
        self._retention_days = retention_days

    def add(self, key: str, label: EncryptedLabel) -> None:
        self._database.execute(_ADD_FILE, {"key": key, "days": self._retention_days, **label._asdict()}, prepare=False)

    def get(self, key: str) -> EncryptedLabel | None:
        with self._database.connection() as connection:
            row = connection.execute(_GET_FILE, [key], prepare=False).fetchone()
        return EncryptedLabel(*row) if row else None


class PostgresCarrierShipments:
    """Implements `CarrierShipments`."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def bind(self, key: str, shipment_id: str) -> str:
        return str(self._value(_BIND, key, shipment_id))

    def set_tracking(self, key: str, tracking: str) -> None:
        self._value("UPDATE carrier_shipments SET tracking = %s WHERE key = %s RETURNING key", tracking, key)

    def by_key(self, key: str) -> str | None:
        return self._value("SELECT shipment_id FROM carrier_shipments WHERE key = %s", key)

    def by_tracking(self, tracking: str) -> str | None:
        query = "SELECT shipment_id FROM carrier_shipments WHERE tracking = %s ORDER BY created_at DESC"
        return self._value(query, tracking)

    def key_of(self, shipment_id: str) -> str | None:
        return self._value("SELECT key FROM carrier_shipments WHERE shipment_id = %s", shipment_id)

    def _value(self, query: str, *parameters: str) -> str | None:
        with self._database.connection() as connection:
            # A plan cached while the table was small would scan all of it.
            row = connection.execute(query, parameters, prepare=False).fetchone()
        return row[0] if row else None
