"""Store the encryption keys of new orders, so that every stored order has its key and a rejected order leaves none.

An order's first event is encrypted with its customer's key, so the intake needs that key before it knows whether it can
store the order. A new customer's key therefore starts as a *draft*, which exists only in memory. An existing key may
lack its *links*, the hashes by which staff find it from the order's email address and names.

`OrderKeys` commits what is missing in one of two ways, and skips the orders whose IDs are already taken:

- Normally, a new key is part of its order's append request. The event store commits both or neither.
- Otherwise, the keys and links are committed first, and the orders afterwards. This applies if the batch is large, an
  existing key lacks a link, a new customer has several orders in the batch, or the keys have their own database login.
  It also applies to each order that the first way did not store.

No lock is held between drafting and committing, so another process can win two races:

- It creates the same customer's key first. The order is then encrypted again with that key before it is appended.
- It takes the order's ID first. A key or link may then be stored without an order. `OrderKeys` remembers it, and removes
  it once the order is rejected or known by another ID. After a database error, only the caller's retry reveals that
  outcome. If the process ends first or the removal fails, `orderwright customers prune` removes the key or link.
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from msgspec.structs import replace

from orderwright.application.pipeline.intake.outcomes import Outcome, Refused
from orderwright.application.pipeline.ports.encryption import CustomerKey, KeyDrafts, KeyStore
from orderwright.application.pipeline.ports.store import NO_STREAM, AppendRequest, EventStore
from orderwright.application.pipeline.submission import OrderSubmission, customer_identity
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process import order_stream
from orderwright.domain.streams import require_order_id

log = get_logger()

MAX_BATCH_WITH_KEYS = 20  # larger batches store their keys first, while they wait for their turn to append


class OrderKeys:
    """Drafts, commits and removes the keys of one `Intake`, whose docstring describes the arguments. Thread-safe.

    An index is the position of an order in its batch. An owner is the pseudonym that identifies a key.
    """

    def __init__(
        self,
        store: EventStore,
        *,
        key_store: KeyStore | None,
        before_storing: Callable[[], object],
        prune_keys: Callable[[Collection[str]], object],
    ) -> None:
        self._store = store
        self._key_store = key_store
        self._before_storing = before_storing
        self._prune_keys = prune_keys
        self._unused: dict[int, str] = {}  # owners, by the hash of the identity whose order was not stored

    def draft(self, batch: Sequence[OrderSubmission]) -> KeyDrafts | None:
        """Find or generate each order's key without storing anything. Return None if orders are not encrypted."""
        return self._key_store.draft_keys([customer_identity(order) for order in batch]) if self._key_store else None

    def taken_order_ids(self, drafts: KeyDrafts | None, index_by_id: Mapping[str, int]) -> Collection[str]:
        """Return the order IDs that are taken, at least among the orders that would store a key or a link."""
        if drafts is None:
            return ()
        if drafts.existing_orders is not None:
            return drafts.existing_orders
        streams = {order_stream(name): NO_STREAM for name, index in index_by_id.items() if not drafts.is_stored(index)}
        return {require_order_id(recorded.stream) for recorded in self._store.read(streams)} if streams else ()

    def store_with_orders(
        self,
        batch: Sequence[OrderSubmission],
        *,
        drafts: KeyDrafts | None,
        requests: Mapping[int, AppendRequest],
        append: Callable[[Mapping[int, AppendRequest]], set[int]],
        encrypt_again: Callable[[int, CustomerKey], AppendRequest],
    ) -> set[int]:
        """Commit the requests and the keys that they need, and return the indexes of the created orders.

        `append` commits requests and returns the indexes of those that succeeded. `encrypt_again` rebuilds an order's
        request with another key.
        """
        if drafts is None:
            self._before_storing()
            return append(requests)
        new_keys = drafts.new_rows(requests) if len(batch) <= MAX_BATCH_WITH_KEYS else {}
        owners = {index: row.owner for index, row in new_keys.items()}
        created: set[int] = set()
        try:
            # Commit the new keys together with their orders, if that is possible.
            if new_keys:
                self._before_storing()
                with_keys = {index: replace(requests[index], new_key=new_keys.get(index)) for index in requests}
                created |= append(with_keys)

            # For the remaining orders, commit the keys first.
            remaining = {index: request for index, request in requests.items() if index not in created}
            for index, key in _store_missing_keys(drafts, remaining).items():
                owners[index] = key.owner
                if key.owner != drafts.keys[index].owner:  # another process created this customer's key first
                    remaining[index] = encrypt_again(index, key)
            if not new_keys:  # each batch makes this call once, just before its first append
                self._before_storing()
            created |= append(remaining)
        finally:
            for index, owner in owners.items():
                if index not in created:
                    self._unused[hash(customer_identity(batch[index]))] = owner
        return created

    def remove_unused(self, batch: Sequence[OrderSubmission], outcomes: Sequence[Outcome]) -> None:
        """Undo what this or an earlier attempt stored for orders that were rejected, or are known by another ID."""
        if not self._unused:
            return
        owners = set()
        for order, outcome in zip(batch, outcomes, strict=True):
            owner = self._unused.pop(hash(customer_identity(order)), None)
            if owner and (isinstance(outcome, Refused) or outcome.order_id != order.order_id):
                owners.add(owner)
        try:
            if owners:
                self._prune_keys(owners)
        except StoreUnavailable as error:
            log.warning("cannot remove a rejected order's key; run `orderwright customers prune`", reason=error.reason)


def _store_missing_keys(drafts: KeyDrafts, indexes: Collection[int]) -> dict[int, CustomerKey]:
    """Commit the keys and links that these orders lack, and return those keys by index."""
    missing = [index for index in indexes if not drafts.is_stored(index)]
    return dict(zip(missing, drafts.store(missing), strict=True)) if missing else {}
