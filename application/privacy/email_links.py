"""Find and remove the email links and keys that no stored order supports.

Earlier releases stored them for rejected orders. A process also leaves them if it crashes between storing a key and
storing its order.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from orderwright.application.concurrency.batches import batches
from orderwright.application.privacy.customer_orders import OrderReader
from orderwright.application.privacy.encryption_key_lookup import Keys, key_pages
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import KeyRow


@dataclass(frozen=True, slots=True, kw_only=True)
class StaleLink:
    """A key with email hashes that occur in none of its orders, or without any order. `order_id` is its first order."""

    owner: str
    order_id: str
    emails: tuple[bytes, ...]

    def describe(self) -> str:
        if not self.order_id:
            return f"key {self.owner} has no order"
        return f"the customer of order {decode_id(self.order_id)} is linked to an email address from a rejected order"


@dataclass(frozen=True, slots=True, kw_only=True)
class EmailLinks:
    """Compares the key table with the stored orders.

    An unencrypted order does not name its key, so nothing counts as stale while `has_plain_text` returns true.
    """

    keys: Keys
    orders: OrderReader
    has_plain_text: Callable[[], bool]
    wait_for_key_expiry: Callable[[], object]

    def stale(self, rows: Iterable[KeyRow] | None = None) -> list[StaleLink]:
        """Check these keys, or all keys."""
        if self.has_plain_text():
            return []
        rows = (row for page in key_pages(self.keys) for row in page) if rows is None else rows
        return list(self._stale({row.owner: row.emails for row in rows if row.name or row.emails}))

    def describe_stale(self, limit: int | None) -> tuple[list[str], bool]:
        """Describe the stale links among up to `limit` keys, and say whether those were all keys."""
        sample = None if limit is None else self.keys.sample(limit)
        if stale := self.stale(sample):  # an order that is being stored has its key already, so check again
            stale = self.stale(self.keys.read([link.owner for link in stale]).values())
        return [link.describe() for link in stale], sample is None or len(sample) != limit

    def prune(self, owners: Collection[str]) -> list[StaleLink]:
        """Remove the stale links of these owners, destroy their keys if they have no order, and return what was stale.

        The intake stores a link just before its order, and relies on a link that it finds. This method therefore
        removes the links, waits for orders in progress, and restores the links that those orders need. It rebuilds
        their name index in the same way.
        """
        rows = (row for batch in batches(owners, 1_000) for row in self.keys.read(batch).values())
        suspects = self.stale(rows)
        if not suspects:
            return []
        unused = [link.owner for link in suspects if not link.order_id]
        confirmed: dict[str, StaleLink] = {}
        try:
            self.keys.withdraw(unused)
            for link in suspects:
                self.keys.remove_links(link.owner, link.emails)
            self.wait_for_key_expiry()
            confirmed = {link.owner: link for link in self._stale({link.owner: link.emails for link in suspects})}
            self.keys.destroy([owner for owner in unused if owner in confirmed and not confirmed[owner].order_id])
        finally:
            for link in suspects:
                still_stale = confirmed[link.owner].emails if link.owner in confirmed else ()
                for email in set(link.emails).difference(still_stale):
                    self.keys.add_emails({link.owner: email})
            self.keys.reinstate(unused)
            self.orders.index_names(self.orders.index.of([link.owner for link in suspects]))
        return list(confirmed.values())

    def _stale(self, links: dict[str, Sequence[bytes]]) -> Iterator[StaleLink]:
        unsupported = {owner: set(emails) for owner, emails in links.items()}
        first_orders: dict[str, str] = {}
        for order in self.orders.of(links):
            first_orders.setdefault(order.owner, order.order_id)
            unsupported[order.owner].discard(self.orders.key_store.email_hash(order.person.email))
        for owner, emails in unsupported.items():
            if emails or owner not in first_orders:
                yield StaleLink(owner=owner, order_id=first_orders.get(owner, ""), emails=tuple(emails))
