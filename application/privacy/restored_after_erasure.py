"""Who was forgotten, and is known again because an older backup was restored. Whoever ordered again since is somebody new."""

from collections.abc import Iterator

from orderwright.application.ports.encryption import KeyStore
from orderwright.application.privacy.erasure import Orders
from orderwright.application.privacy.erasure_log import ErasureLog
from orderwright.application.privacy.key_lookup import Found, Keys

AT_ONCE = 1_000


def returned(keys: Keys, safe: KeyStore, forgotten: ErasureLog, orders: Orders) -> Iterator[Found]:
    """One at a time; reads all keys."""
    entries = forgotten.entries()
    after = ""
    while entries and (rows := keys.page(after=after, limit=AT_ONCE)):
        after = rows[-1].owner
        names = safe.names([row.owner for row in rows if row.name])
        for row in rows:
            name = names.get(row.owner)
            hashes = forgotten.named([name]) if name else frozenset()
            ends = [entry.at for entry in entries if row.owner in entry.owners or hashes & entry.hashes]
            if ends and all(order.placed_at <= max(ends) for order in orders.of([row.owner])):
                yield Found(owners=(row.owner,), words=(name,) if name else ())
