"""Build the services that manage customers' personal data.

The services erase a customer's data (GDPR), export a customer's data, encrypt old plaintext data, and rotate the master
encryption key.
"""

import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from orderwright.application.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.customer_orders import CustomerOrders
from orderwright.infrastructure.serialization import codec

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.dead_letters.action_types import Operator
    from orderwright.application.privacy.encryption_key_lookup import CustomerFinder, CustomerMatch
    from orderwright.application.privacy.erasure import Eraser
    from orderwright.application.privacy.erasure_log import ErasureLog
    from orderwright.application.privacy.export import Export

ERASURE_LOG_FILE = "forgotten.jsonl"
CATCH_UP_S = 30.0
REWRAP_BATCH_SIZE = 1_000


class Customers:
    """Factory for operations on customers' personal data and keys."""

    def __init__(self, settings: Settings, storage: Storage) -> None:
        self._settings = settings
        self._storage = storage

    def finder(self) -> "CustomerFinder":
        """Create the lookup for customer keys."""
        from orderwright.application.privacy.encryption_key_lookup import CustomerFinder

        storage = self._storage
        return CustomerFinder(keys=storage.person_keys(), key_store=storage.key_store(), store=storage.store())

    def erasure_log(self) -> "ErasureLog":
        """Open the erasure log, which is stored outside the database."""
        from orderwright.application.privacy.erasure_log import ErasureLog

        path = self._settings.erasure_log_file or self._settings.data_dir / ERASURE_LOG_FILE
        return ErasureLog(path, self._storage.key_store().masters, self._storage.store().now)

    def eraser(self, dead_letters: "DeadLetterManager", operator: "Operator") -> "Eraser":
        """Create an eraser that acts on behalf of `operator`."""
        from orderwright.application.intake.accept import KEY_TTL_S
        from orderwright.application.privacy.erasure import Eraser

        return Eraser(
            keys=self._storage.person_keys(),
            orders=self.orders(),
            store=self._storage.store(),
            dead_letters=self._storage.dead_letters(),
            erasure_log=self.erasure_log(),
            operator=operator,
            discard=dead_letters.discard,
            wait_for_key_expiry=lambda: time.sleep(KEY_TTL_S),
        )

    def export(self) -> "Export":
        """Create the exporter for subject access requests."""
        from orderwright.application.privacy.export import Export

        storage = self._storage
        return Export(
            key_store=storage.key_store(),
            store=storage.store(),
            orders=self.orders(),
            dead_letters=storage.dead_letters(),
            labels=storage.label_documents(),
        )

    def orders(self) -> CustomerOrders:
        """Create the lookup for a customer's orders."""
        return CustomerOrders(self._storage.store(), self._storage.migrated_dsn(), wait_s=CATCH_UP_S)

    def encrypt_legacy_data(
        self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]
    ) -> tuple[int, bool]:
        """Encrypt legacy plaintext. Return the count and whether any remains. Requires the database owner."""
        from orderwright.application.privacy.encrypt_legacy_data import LegacyDataEncryptor
        from orderwright.infrastructure.postgres.unencrypted_events import UnencryptedEvents

        with UnencryptedEvents(self._storage.direct_dsn()) as plaintext:
            encryptor = LegacyDataEncryptor(
                codec=codec,
                plaintext=plaintext,
                dead_letters=self._storage.dead_letters(),
                key_store=self._storage.key_store(),
                on_progress=on_progress,
                stopping=stopping,
            )
            return encryptor.run(), self._storage.diagnosis().has_plain_text()

    def restored_after_erasure(self) -> "Iterator[CustomerMatch]":
        """Yield the erased customers that a backup restore has brought back."""
        from orderwright.application.privacy.restored_after_erasure import find_restored_customers

        return find_restored_customers(
            self._storage.person_keys(), self._storage.key_store(), self.erasure_log(), self.orders()
        )

    def rewrap(self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]) -> int:
        """Rewrap all keys with the current master key and return the number changed."""
        key_store, keys = self._storage.key_store(), self._storage.person_keys()
        done = 0
        while not stopping() and (rows := keys.needing_rewrap(key_store.masters.current, REWRAP_BATCH_SIZE)):
            done += keys.rewrap(rows, [key_store.rewrap(row) for row in rows])
            on_progress(done, done)
        self.erasure_log().rewrap()
        return done
