"""Find customers whose GDPR erasure was undone because a database restore brought back their encryption keys."""

from collections.abc import Iterator

from orderwright.application.ports.encryption import KeyStore
from orderwright.application.privacy.encryption_key_lookup import CustomerMatch, Keys
from orderwright.application.privacy.erasure import Orders
from orderwright.application.privacy.erasure_log import ErasureLog

BATCH_SIZE = 1_000


def find_restored_customers(
    keys: Keys, key_store: KeyStore, erasure_log: ErasureLog, orders: Orders
) -> Iterator[CustomerMatch]:
    """Scan all keys and yield the customers to erase again. Skips those who ordered after their erasure."""
    entries = erasure_log.entries()
    after = ""
    while entries and (rows := keys.page(after=after, limit=BATCH_SIZE)):
        after = rows[-1].owner
        names = key_store.customer_ids([row.owner for row in rows if row.name])
        for row in rows:
            name = names.get(row.owner)
            hashes = erasure_log.hashes_of([name]) if name else frozenset()
            erased_at = [entry.at for entry in entries if row.owner in entry.owners or hashes & entry.hashes]
            if erased_at and all(order.placed_at <= max(erased_at) for order in orders.of([row.owner])):
                yield CustomerMatch(owners=(row.owner,), identifiers=(name,) if name else ())
