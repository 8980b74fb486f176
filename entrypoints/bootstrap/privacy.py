"""What is done about people and their keys."""

import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from orderwright.application.settings.model import Settings
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.customer_orders import CustomerOrders
from orderwright.infrastructure.serialization import codec

if TYPE_CHECKING:
    from orderwright.application.dead_letters import DeadLetterManager
    from orderwright.application.dead_letters.decision import Operator
    from orderwright.application.privacy.erasure import Eraser
    from orderwright.application.privacy.erasure_log import ErasureLog
    from orderwright.application.privacy.export import Export
    from orderwright.application.privacy.key_lookup import Finder, Found

FORGOTTEN = "forgotten.jsonl"
CATCH_UP_S = 30.0
REWRAPPED_AT_ONCE = 1_000


class Customers:
    """On one database."""

    def __init__(self, settings: Settings, storage: Storage) -> None:
        self._settings = settings
        self._storage = storage

    def finder(self) -> "Finder":
        """Whose keys are meant."""
        from orderwright.application.privacy.key_lookup import Finder

        storage = self._storage
        return Finder(keys=storage.person_keys(), safe=storage.safe(), store=storage.store())

    def forgotten(self) -> "ErasureLog":
        """The list outside the database."""
        from orderwright.application.privacy.erasure_log import ErasureLog

        path = self._settings.forgotten_file or self._settings.data_dir / FORGOTTEN
        return ErasureLog(path, self._storage.safe().masters, self._storage.store().now)

    def forget(self, review: "DeadLetterManager", person: "Operator") -> "Eraser":
        """On behalf of a person."""
        from orderwright.application.intake.accept import KEY_TRUST_S
        from orderwright.application.privacy.erasure import Eraser

        return Eraser(
            keys=self._storage.person_keys(),
            orders=self.orders(),
            letters=self._storage.letters(),
            forgotten=self.forgotten(),
            person=person,
            discard=review.discard,
            pause=lambda: time.sleep(KEY_TRUST_S),
        )

    def export(self) -> "Export":
        """What a person may ask for."""
        from orderwright.application.privacy.export import Export

        storage = self._storage
        return Export(safe=storage.safe(), store=storage.store(), orders=self.orders(), letters=storage.letters())

    def orders(self) -> CustomerOrders:
        """The orders of people."""
        return CustomerOrders(self._storage.store(), self._storage.migrated(), wait_s=CATCH_UP_S)

    def seal(self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]) -> tuple[int, bool]:
        """Seal what is in plain text: how much it was, and whether some is left. For the owner of the database."""
        from orderwright.application.privacy.encrypt_legacy_data import LegacyDataEncryptor
        from orderwright.infrastructure.postgres.unencrypted_events import PlainText

        with PlainText(self._storage.direct()) as plain:
            seal = LegacyDataEncryptor(
                codec=codec,
                plain=plain,
                letters=self._storage.letters(),
                safe=self._storage.safe(),
                on_progress=on_progress,
                stopping=stopping,
            )
            return seal.run(), self._storage.diagnosis().has_plain_text()

    def returned(self) -> "Iterator[Found]":
        """Who was forgotten and is known here: the database is that of an older backup."""
        from orderwright.application.privacy.restored_after_erasure import returned

        return returned(self._storage.person_keys(), self._storage.safe(), self.forgotten(), self.orders())

    def rewrap(self, *, on_progress: Callable[[int, int], object], stopping: Callable[[], bool]) -> int:
        """Wrap everything with the current master key. How much it was."""
        safe, keys = self._storage.safe(), self._storage.person_keys()
        done = 0
        while not stopping() and (rows := keys.wrapped_otherwise(safe.masters.current, REWRAPPED_AT_ONCE)):
            done += keys.rewrap(rows, [safe.rewrapped(row) for row in rows])
            on_progress(done, done)
        self.forgotten().rewrap()
        return done
