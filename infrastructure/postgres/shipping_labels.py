"""Stores shipping label files in PostgreSQL in encrypted form.

This module also stores the shipment IDs that shipping services such as EasyPost assign.
"""

from collections.abc import Mapping
from datetime import datetime

from orderwright.application.pipeline.ports.shipping_labels import EncryptedLabel
from orderwright.infrastructure.postgres.array_parameters import Texts
from orderwright.infrastructure.postgres.database import Database

_ADD_FILES = """SELECT store_label_files(
    %(keys)b, %(owners)b, %(media_types)b, %(ciphertexts)b::bytea[], %(retention_days)s::integer)"""
_GET_FILE = "SELECT owner, media_type, ciphertext FROM label_documents WHERE key = %s"
_BIND = """INSERT INTO carrier_shipments AS s (key, shipment_id) VALUES (%s, %s)
ON CONFLICT (key) DO UPDATE SET shipment_id = s.shipment_id RETURNING shipment_id"""
_LAST_WEBHOOK = """SELECT h.received_at FROM hints h JOIN carrier_shipments s ON s.shipment_id = h.about
WHERE h.service = %s ORDER BY h.received_at DESC LIMIT 1"""


class PostgresLabelFiles:
    """Implements `LabelFiles`. Without a retention period, it deletes no files."""

    def __init__(self, database: Database, retention_days: int | None) -> None:
        self._database = database
        self._retention_days = retention_days

    def add(self, files: Mapping[str, EncryptedLabel]) -> None:
        self._database.execute(_ADD_FILES, self.arguments(files))

    def arguments(self, files: Mapping[str, EncryptedLabel]) -> dict[str, object]:
        """Return the named parameters of the SQL function `store_label_files`."""
        return {
            "keys": Texts(files),
            "owners": Texts(file.owner for file in files.values()),
            "media_types": Texts(file.media_type for file in files.values()),
            "ciphertexts": [file.ciphertext for file in files.values()],
            "retention_days": self._retention_days,
        }

    def get(self, key: str) -> EncryptedLabel | None:
        rows = self._database.rows(_GET_FILE, [key], prepare=False)
        return EncryptedLabel(*rows[0]) if rows else None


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

    def last_webhook_at(self, service: str) -> datetime | None:
        rows = self._database.rows(_LAST_WEBHOOK, (service,), prepare=False)
        return rows[0][0] if rows else None

    def _value(self, query: str, *parameters: str) -> str | None:
        # A plan cached while the table was small would scan all of it.
        rows = self._database.rows(query, parameters, prepare=False)
        return rows[0][0] if rows else None
