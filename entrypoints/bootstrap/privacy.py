"""Build the services that manage customers' personal data.

The services erase a customer's data (GDPR), export a customer's data, encrypt old plaintext data, and rotate the master
encryption key.
"""

import time
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.domain.personal import CustomerIdentity
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.customer_orders import CustomerOrders
from orderwright.infrastructure.serialization import codec

if TYPE_CHECKING:
    from orderwright.application.back_office.privacy.customer_keys import CustomerFinder, EmailLinks
    from orderwright.application.back_office.privacy.customer_orders import OrderReader
    from orderwright.application.back_office.privacy.erasure import Eraser
    from orderwright.application.back_office.privacy.erasure_log import ErasureLog
    from orderwright.application.back_office.privacy.export import Export
    from orderwright.application.back_office.privacy.restored_after_erasure import RepeatedErasures
    from orderwright.application.pipeline.dead_letters import DeadLetterManager
    from orderwright.application.pipeline.dead_letters.decisions import Operator

ERASURE_LOG_FILE = "forgotten.jsonl"


class Customers:
    """Factory for operations on customers' personal data and keys."""

    def __init__(self, settings: Settings, storage: Storage, dead_letters: "Callable[[], DeadLetterManager]") -> None:
        self._settings = settings
        self._storage = storage
        self._dead_letters = dead_letters
        self._erasure_log_path = settings.erasure_log_file or settings.data_dir / ERASURE_LOG_FILE

    def finder(self) -> "CustomerFinder":
        """Create the lookup for customer keys."""
        from orderwright.application.back_office.privacy.customer_keys import CustomerFinder

        storage = self._storage
        return CustomerFinder(keys=storage.person_keys(), key_store=storage.key_store(), orders=self._orders())

    def pseudonyms(self, customer_id: str) -> list[str]:
        """Return the pseudonyms for one of the shop's customer IDs."""
        lookup = self._storage.key_store().lookup(CustomerIdentity(customer_id=customer_id))
        return sorted(row.owner for row in self._storage.person_keys().of_person(lookup))

    def erasure_log(self) -> "ErasureLog":
        """Open the erasure log, which is stored outside the database."""
        from orderwright.application.back_office.privacy.erasure_log import ErasureLog

        return ErasureLog(self._erasure_log_path, self._storage.key_store().masters, self._storage.store().now)

    def require_absolute_erasure_log(self) -> None:
        """Raise `Misconfigured` if the log depends on the working directory, unless the embedded database does too."""
        if self._settings.database_url and not self._erasure_log_path.is_absolute():
            raise Misconfigured(
                f"the erasure log {self._erasure_log_path} depends on the working directory, so a restore could miss "
                f"it: set `erasure_log_file` to its absolute path, which here is {self._erasure_log_path.resolve()}"
            )

    def require_erasure_log(self) -> None:
        """Raise `Misconfigured` if `recover` would miss the log of earlier erasures."""
        self.require_absolute_erasure_log()
        # The database cannot tell, because the first erasure may have come after its backup.
        if self._settings.database_url and not self._erasure_log_path.exists():
            raise Misconfigured(
                f"the erasure log {self._erasure_log_path} does not exist: put your copy there, or correct "
                "`erasure_log_file`. If you have never erased a customer, create an empty file. Do so also if every "
                "copy is lost, and then repeat the erasures since the backup from your own records"
            )

    def eraser(self, operator: "Operator", *, processes_stopped: bool = False) -> "Eraser":
        """Create an eraser that acts on behalf of `operator`. If no process runs, it need not wait for cached keys."""
        from orderwright.application.back_office.privacy.erasure import Eraser

        links = self.email_links(processes_stopped=processes_stopped)
        return Eraser(
            keys=links.keys,
            orders=links.orders,
            links=links,
            dead_letters=self._storage.dead_letters(),
            erasure_log=self.erasure_log(),
            operator=operator,
            discard=lambda ids, by: self._dead_letters().discard(ids, by),
            wait_for_key_expiry=links.wait_for_key_expiry,
        )

    def repeat_erasures(
        self, operator: "Operator", *, dry_run: bool = False, processes_stopped: bool = False
    ) -> "RepeatedErasures":
        """Repeat the logged erasures after a restore. Needs no projector, and can be rerun at any time."""
        from orderwright.application.back_office.privacy.restored_after_erasure import repeat_erasures

        return repeat_erasures(self.eraser(operator, processes_stopped=processes_stopped), dry_run=dry_run)

    def retention_cutoff(self, days: int) -> datetime:
        """Return the start of a retention period that ends now, by the database's clock."""
        return self._storage.store().now() - timedelta(days=days)

    def email_links(self, *, processes_stopped: bool = False, scan_events: bool = False) -> "EmailLinks":
        """Create the check for email links and keys that no order supports. `scan_events` bypasses the read model."""
        from orderwright.application.back_office.privacy.customer_keys import EmailLinks
        from orderwright.application.pipeline.intake.accept import KEY_TTL_S

        return EmailLinks(
            keys=self._storage.person_keys(),
            orders=self._orders(scan_events=scan_events),
            has_plain_text=self._storage.diagnosis().has_plain_text,
            wait_for_key_expiry=lambda: time.sleep(0 if processes_stopped else KEY_TTL_S),
        )

    def export(self) -> "Export":
        """Create the exporter for subject access requests."""
        from orderwright.application.back_office.privacy.export import Export

        storage = self._storage
        return Export(orders=self._orders(), dead_letters=storage.dead_letters(), labels=storage.label_documents())

    def encrypt_legacy_data(
        self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]
    ) -> tuple[int, bool]:
        """Encrypt legacy plaintext. Return the count and whether any remains. Requires the database owner."""
        from orderwright.application.back_office.privacy.encrypt_legacy_data import LegacyDataEncryptor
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

    def index_names(self, on_progress: Callable[[int, int], object]) -> int:
        """Add the names of all orders to the search index, and return the number of indexed orders."""
        orders = self._orders()
        return orders.index_names(list(orders.index.all()), on_progress)

    def rewrap(self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]) -> int:
        """Rewrap all keys with the current master key and return the number changed."""
        from orderwright.application.back_office.privacy.key_rotation import rewrap_keys

        store, keys = self._storage.key_store(), self._storage.person_keys()
        return rewrap_keys(
            keys, store.masters.current, store.rewrap, self.erasure_log(), on_progress=on_progress, stopping=stopping
        )

    def _orders(self, *, scan_events: bool = False) -> "OrderReader":
        from orderwright.application.back_office.privacy.customer_orders import OrderReader

        store = self._storage.store()
        return OrderReader(
            index=CustomerOrders(store, scan_events=scan_events), store=store, key_store=self._storage.key_store()
        )
