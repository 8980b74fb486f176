"""The backorder queue of one SKU across all warehouses, and the rule that divides the unallocated stock.

An order waits in the stock stream of one warehouse, its home. Oldest first, each waiting order reserves the units that
it needs: at its home, and then at the other warehouses that may ship it. An order can allocate only what the orders
ahead of it leave. The result therefore does not depend on which order's job runs first.

A queue can be very long, so the common cases are decided from its totals.
"""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from heapq import merge
from typing import NamedTuple

from orderwright.domain.stock import Claim, Ledger

BEFORE_ALL = datetime(1970, 1, 1, tzinfo=UTC)
"""The time of an order that an earlier release queued, until its next allocation records the true time."""


class Entry(NamedTuple):
    """A waiting order."""

    since: datetime
    order_id: str
    home: str
    quantity: int
    claim: Claim


class BackorderQueue:
    """A view of one SKU's ledgers, by warehouse."""

    def __init__(self, ledgers: Mapping[str, Ledger]) -> None:
        self._ledgers = dict(sorted(ledgers.items()))

    def entries(self) -> Iterator[Entry]:
        """Yield the waiting orders, oldest first, including those that only keep their place."""
        return merge(*map(self._entries_at, self._ledgers), key=lambda entry: entry.since)

    def next_place(self, now: datetime) -> datetime:
        """Return a `Claim.since` that comes after all others, even if the clock has not advanced."""
        return max([now, *filter(None, (ledger.last_since() for ledger in self._ledgers.values()))]) + _TICK

    def available_to(self, order_id: str, needed: int, since: datetime | None = None) -> dict[str, int]:
        """Return the units that the orders ahead leave at each warehouse. Above `needed`, the numbers can be too low.

        An order that is not in the queue comes last, unless it has a place `since` an earlier time.
        """
        stocks = {warehouse: ledger.stock() for warehouse, ledger in self._ledgers.items()}
        if all(not stock.backordered or stock.available() >= needed for stock in stocks.values()):
            return {warehouse: max(0, stock.available()) for warehouse, stock in stocks.items()}
        free = self._unallocated()
        is_queued = any(order_id in stock.backorders for stock in stocks.values())
        totals = self._usable_totals(free)
        # Without restrictions, or with the same one for all, the sequence of the orders does not affect what they leave.
        only_totals_matter = len(totals) <= 1 or not any(only_at for _, only_at, _ in totals)
        if not (is_queued or since) and only_totals_matter:
            for home, only_at, quantity in totals:
                _reserve(free, home, only_at, quantity)
            return free
        for entry in self.entries():
            is_reached = entry.order_id == order_id if is_queued else since is not None and entry.since > since
            if is_reached or not any(free.values()):
                break
            _reserve(free, entry.home, entry.claim.only_at, entry.quantity)
        return free

    def gainers(self, changes: Mapping[str, int]) -> list[Entry]:
        """Return the orders that gain from the latest uncommitted events, whose number is given by warehouse."""
        if not self._may_have_gainers(changes):
            return []
        shares = list(self._shares())
        undone = {warehouse: self._ledgers[warehouse].rewind(count) for warehouse, count in changes.items()}
        before = {entry.order_id: share for entry, share in self._shares()}
        for warehouse, events in undone.items():
            for event in events:
                self._ledgers[warehouse].propose(event)
        return [entry for entry, share in shares if _exceeds(share, before.get(entry.order_id, {}))]

    def _entries_at(self, home: str) -> Iterator[Entry]:
        stock = self._ledgers[home].stock()
        for order_id, quantity in stock.backorders.items():
            claim = stock.claim_of(order_id)
            yield Entry(claim.since or BEFORE_ALL, order_id, home, quantity, claim)

    def _unallocated(self) -> dict[str, int]:
        return {warehouse: max(0, ledger.stock().unallocated()) for warehouse, ledger in self._ledgers.items()}

    def _usable_totals(self, free: Mapping[str, int]) -> list[tuple[str, tuple[str, ...], int]]:
        """Return (home, `only_at`, quantity) for each kind of waiting order that can use some of the free units."""
        return [
            (home, only_at, quantity)
            for home, ledger in self._ledgers.items()
            for (only_at, _), quantity in ledger.demand.items()
            if quantity and any(free.get(warehouse) for warehouse in only_at or free)
        ]

    def _shares(self) -> Iterator[tuple[Entry, Mapping[str, int]]]:
        """Yield what each order can get: in total, or by warehouse if a bundle needs the units in one place."""
        free = self._unallocated()
        for entry in self.entries():
            if not any(free.values()):
                return
            only_at = entry.claim.only_at
            by_warehouse = {warehouse: min(free.get(warehouse, 0), entry.quantity) for warehouse in only_at or free}
            total = _reserve(free, entry.home, only_at, entry.quantity)
            if total:
                yield entry, by_warehouse if entry.claim.bundled else {"": total}

    def _may_have_gainers(self, changes: Mapping[str, int]) -> bool:
        """Check from the totals alone whether any order might gain. Filling a backorder normally frees nothing."""
        if not any(ledger.stock().backordered for ledger in self._ledgers.values()):
            return False
        free = self._unallocated()
        if not self._usable_totals(free):
            return False
        effects = {warehouse: ledger.effect(changes.get(warehouse, 0)) for warehouse, ledger in self._ledgers.items()}
        if any(effect.moved for effect in effects.values()):
            return True
        stocked = [warehouse for warehouse, effect in effects.items() if free[warehouse] or effect.had_stock]
        is_particular = any(
            quantity and (only_at or bundled)
            for ledger in self._ledgers.values()
            for (only_at, bundled), quantity in ledger.demand.items()
        )
        if is_particular and len(stocked) > 1:
            return any(effect.freed > 0 for effect in effects.values())
        was_short = any(effect.was_short for effect in effects.values())
        return was_short and sum(effect.freed for effect in effects.values()) > 0


_TICK = timedelta(microseconds=1)


def _reserve(free: dict[str, int], home: str, only_at: tuple[str, ...], quantity: int) -> int:
    """Take up to `quantity` units out of `free`, and return their number."""
    missing = quantity
    for warehouse in (home, *(only_at or free)):
        if taken := min(missing, free.get(warehouse, 0)):
            free[warehouse] -= taken
            missing -= taken
    return quantity - missing


def _exceeds(share: Mapping[str, int], before: Mapping[str, int]) -> bool:
    return any(units > before.get(source, 0) for source, units in share.items())
