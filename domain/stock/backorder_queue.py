"""The backorder queue of one SKU across all warehouses, and the rule that divides the unallocated stock.

An order waits in the stock stream of one warehouse, its home. Oldest first, each waiting order reserves the units that
it needs: at its home, and then at the other warehouses that may ship it. An order can allocate only what the orders
ahead of it leave. The result therefore does not depend on which order's job runs first. A bundle ships from one
warehouse, so an order first reserves whole bundles wherever it finds them.

For example, warehouses A and B have 2 and 3 units. An order that waits at A for 4 units reserves 2 at each, so the next
order can allocate 1 at B. `available_to` calculates that, and `gainers` finds the orders to wake after a change.

The units of carts (`Stock.reservations`) come before the whole queue, so it never sees them.

A queue can be very long, so the common cases are decided from its totals. `free` holds the unallocated units that no
earlier order has reserved. An order is "limited" if its `only_at` lists the only warehouses that may ship it. A `Ledger`
holds one SKU's stock and backorders at one warehouse, and a `Recipe` lists the components ("parts") of a bundle.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from heapq import merge
from itertools import groupby
from typing import NamedTuple

from orderwright.domain.bundles import Recipe
from orderwright.domain.stock.ledger import Ledger
from orderwright.domain.stock.state import Claim

BEFORE_ALL = datetime(1970, 1, 1, tzinfo=UTC)
"""The time of an order that an earlier release queued, until its next allocation records the true time."""


class Entry(NamedTuple):
    """A waiting order. `since` is its place in the queue, and `home` is the warehouse in whose stream it waits."""

    since: datetime
    order_id: str
    sku: str
    home: str
    quantity: int
    claim: Claim


class _Total(NamedTuple):
    """The units of one kind of order: those that wait at `home` and may ship from `only_at` (if empty, anywhere)."""

    home: str
    only_at: tuple[str, ...]
    quantity: int


class BackorderQueue:
    """A view of one SKU's ledgers, by warehouse."""

    def __init__(self, sku: str, ledgers: Mapping[str, Ledger]) -> None:
        self.sku = sku
        self._ledgers = dict(sorted(ledgers.items()))

    def entries(self) -> Iterator[Entry]:
        """Yield the waiting orders, oldest first, including those that only keep their place."""
        return merge(*map(self._entries_at, self._ledgers), key=lambda entry: entry.since)

    def unallocated(self) -> dict[str, int]:
        """Return the units that parcels can still get, by warehouse."""
        return {warehouse: ledger.stock().allocatable() for warehouse, ledger in self._ledgers.items()}

    def next_place(self, now: datetime) -> datetime:
        """Return a `Claim.since` that comes after all others, even if the clock has not advanced."""
        last_places = [ledger.last_since() or now for ledger in self._ledgers.values()]
        return max([now, *last_places]) + _TICK

    def bundles(self) -> set[Recipe]:
        """Return the bundles for which orders wait."""
        bundles = set()
        for ledger in self._ledgers.values():
            bundles |= {bundle for (_, bundle), units in ledger.demand.items() if units and bundle}
        return bundles

    def available_to(
        self, order_id: str, needed: int, since: datetime | None = None, parts: Iterable["BackorderQueue"] = ()
    ) -> dict[str, int]:
        """Return the units that the orders ahead leave at each warehouse. Above `needed`, the numbers can be too low.

        An order that is not in the queue comes last, unless `since` gives it an earlier place. `parts` are the queues
        of the other components of the bundles that wait for this SKU.
        """
        stocks = {warehouse: ledger.stock() for warehouse, ledger in self._ledgers.items()}
        queues = [self, *parts]
        free_by_sku = _unallocated_by_sku(queues)
        free = free_by_sku[self.sku]
        stocked = [warehouse for warehouse, units in free.items() if units]
        own_claim = next((stock.claim_of(order_id) for stock in stocks.values() if order_id in stock.backorders), None)
        own_id = order_id if own_claim else None
        place = (own_claim.since or BEFORE_ALL) if own_claim else since

        # Where a bundle reserves its units depends on its other parts, so their queues count too.
        if len(stocked) > 1 and self._has_whole_bundle(free_by_sku):
            return self._left_for_order(_merged_entries(queues), free_by_sku, own_id, place)
        # Each warehouse that has a queue has enough for all of it, and for this order.
        spare = {warehouse: max(0, free[warehouse] - stock.backordered) for warehouse, stock in stocks.items()}
        if all(not stock.backordered or spare[warehouse] >= needed for warehouse, stock in stocks.items()):
            return spare
        # If some orders are limited to certain warehouses, what is left depends on the sequence of the orders.
        totals = self._usable_totals(free)
        if len(totals) > 1 and any(total.only_at for total in totals):
            return self._left_for_order(self.entries(), free_by_sku, own_id, place)
        # Otherwise sums are enough: those of the whole queue if that leaves enough, or else of the orders ahead.
        left = _left_by_totals(totals, free)
        if place is None or not totals or all(left[warehouse] >= needed for warehouse in stocked):
            return left
        kinds = {(total.home, total.only_at) for total in totals}
        ahead = [_Total(home, only_at, self._units_ahead(home, only_at, order_id, place)) for home, only_at in kinds]
        return _left_by_totals(ahead, free)

    def orders_behind_bundle(self, order_id: str, parts: Iterable["BackorderQueue"]) -> list[str]:
        """Return the orders behind this one that are limited to some warehouses, and that find units there.

        A bundle that becomes complete at one warehouse gives up the units that it reserved at the others. No event
        records that, so `gainers` cannot find the orders that get those units.
        """
        queues = [self, *parts]
        free_by_sku = _unallocated_by_sku(queues)
        free = free_by_sku[self.sku]
        if not (self._has_limited_order(free) and self._has_whole_bundle(free_by_sku)):
            return []
        found = []
        is_behind = False
        for entry in self._reserve_in_turn(_merged_entries(queues), free_by_sku):
            if entry.sku != self.sku:
                continue
            if is_behind and entry.quantity and any(free.get(warehouse) for warehouse in entry.claim.only_at):
                found.append(entry.order_id)
            if entry.order_id == order_id:
                is_behind = True
        return found

    def gainers(self, changes: Mapping[str, int], may_be_whole: Callable[[Recipe, str], bool]) -> list[Entry]:
        """Return the orders that can get more units because of the latest uncommitted events.

        `changes` counts those events by warehouse. `may_be_whole` says whether a warehouse may have a complete bundle.
        """
        if not self._may_have_gainers(changes, may_be_whole):
            return []
        # Compare what each order can get now with what it can get while the events are undone, then redo them.
        now = list(self._obtainable())
        undone = {warehouse: self._ledgers[warehouse].rewind(count) for warehouse, count in changes.items()}
        before = {entry.order_id: units for entry, units in self._obtainable()}
        for warehouse, events in undone.items():
            for event in events:
                self._ledgers[warehouse].propose(event)
        return [entry for entry, units in now if _exceeds(units, before.get(entry.order_id, {}))]

    def _entries_at(self, home: str) -> Iterator[Entry]:
        stock = self._ledgers[home].stock()
        for order_id, quantity in stock.backorders.items():
            claim = stock.claim_of(order_id)
            yield Entry(claim.since or BEFORE_ALL, order_id, self.sku, home, quantity, claim)

    def _has_whole_bundle(self, free: Mapping[str, Mapping[str, int]]) -> bool:
        """Return whether any warehouse has all parts of a waiting bundle. `free` is by SKU and warehouse."""
        return any(_count_whole(bundle, free, warehouse) for bundle in self.bundles() for warehouse in self._ledgers)

    def _has_limited_order(self, free: Mapping[str, int]) -> bool:
        """Return whether an order that only some warehouses may ship can use any of the free units."""
        return any(total.only_at for total in self._usable_totals(free))

    def _usable_totals(self, free: Mapping[str, int]) -> list[_Total]:
        """Return the total of each kind of waiting order that can use some of the free units."""
        totals = []
        for home, ledger in self._ledgers.items():
            for (only_at, _), quantity in ledger.demand.items():
                if quantity and any(free.get(warehouse) for warehouse in only_at or free):
                    totals.append(_Total(home, only_at, quantity))
        return totals

    def _left_for_order(
        self, entries: Iterable[Entry], free: Mapping[str, dict[str, int]], own_id: str | None, place: datetime | None
    ) -> dict[str, int]:
        """Return what the orders ahead leave. Without `own_id` the order is not queued, and would join at `place`."""
        for entry in self._reserve_in_turn(entries, free):
            is_own = entry.order_id == own_id and entry.sku == self.sku
            is_newer = not own_id and place is not None and entry.since > place
            if is_own or is_newer:
                break
        return free[self.sku]

    def _reserve_in_turn(self, entries: Iterable[Entry], free: Mapping[str, dict[str, int]]) -> Iterator[Entry]:
        """Yield each order's entries and then take its units out of `free`, until no unit of this SKU is left.

        While the caller looks at an entry, `free` therefore holds what the orders ahead of it have left.
        """
        begun = defaultdict[str, Counter[str]](Counter)
        for (_, order_id), group in groupby(entries, key=_sort_key):
            if not any(free[self.sku].values()):
                return
            order_entries = list(group)
            yield from order_entries
            _reserve_for_order(free, order_entries, begun[order_id])

    def _units_ahead(self, home: str, only_at: tuple[str, ...], order_id: str, place: datetime) -> int:
        """Add up the units of one kind that wait at `home` ahead of an order, until they need all the stock."""
        stock = self._ledgers[home].stock()
        all_stock = sum(self.unallocated().values())
        own_home = next((name for name, ledger in self._ledgers.items() if order_id in ledger.stock().backorders), home)
        is_queued_here = order_id in stock.backorders
        total = 0
        for other, quantity in stock.backorders.items():
            claim = stock.claim_of(other)
            is_newer = (claim.since or BEFORE_ALL, home) > (place, own_home)  # the warehouse's ID breaks a tie
            is_reached = other == order_id if is_queued_here else is_newer
            if is_reached or total >= all_stock:
                break
            if claim.only_at == only_at:
                total += quantity
        return total

    def _obtainable(self) -> Iterator[tuple[Entry, Mapping[str, int]]]:
        """Yield what each order can get: in total (under the key ""), or by warehouse if it waits for a bundle.

        An earlier bundle may take its units at another warehouse than `_reserve` assumes. The units by warehouse are
        therefore counted up to the order's quantity plus those `displaced` units, so that no gain is overlooked.
        """
        free = self.unallocated()
        displaced = 0
        for entry in self.entries():
            if not any(free.values()):
                return
            only_at = entry.claim.only_at
            limit = entry.quantity + displaced
            by_warehouse = {warehouse: min(free.get(warehouse, 0), limit) for warehouse in only_at or free}
            total = _reserve(free, entry.home, only_at, entry.quantity)
            if entry.claim.bundle and len(free) > 1:
                displaced += total
            if total:
                yield entry, by_warehouse if entry.claim.bundle else {"": total}

    def _may_have_gainers(self, changes: Mapping[str, int], may_be_whole: Callable[[Recipe, str], bool]) -> bool:
        """Check from the totals alone whether any order might gain. Filling a backorder normally frees nothing."""
        if not any(ledger.stock().backordered for ledger in self._ledgers.values()):
            return False
        free = self.unallocated()
        if not self._usable_totals(free):
            return False
        effects = {warehouse: ledger.effect(changes.get(warehouse, 0)) for warehouse, ledger in self._ledgers.items()}
        if any(effect.moved for effect in effects.values()):  # an order changed its place or its warehouses
            return True
        stocked = [warehouse for warehouse, effect in effects.items() if free[warehouse] or effect.had_stock]
        not_reduced = [warehouse for warehouse, effect in effects.items() if effect.freed >= 0]
        may_ship_bundle = any(may_be_whole(bundle, name) for bundle in self.bundles() for name in not_reduced)
        if len(stocked) > 1 and (self._has_limited_order(free) or may_ship_bundle):  # it matters where the units are
            return any(effect.freed > 0 for effect in effects.values())
        # Otherwise only the totals matter: an order gains if the queue lacked units and some were freed.
        was_short = any(effect.was_short for effect in effects.values())
        return was_short and sum(effect.freed for effect in effects.values()) > 0


_TICK = timedelta(microseconds=1)


def _sort_key(entry: Entry) -> tuple[datetime, str]:
    return entry.since, entry.order_id


def _merged_entries(queues: Iterable[BackorderQueue]) -> Iterator[Entry]:
    return merge(*(queue.entries() for queue in queues), key=_sort_key)


def _unallocated_by_sku(queues: Iterable[BackorderQueue]) -> dict[str, dict[str, int]]:
    return {queue.sku: queue.unallocated() for queue in queues}


def _count_whole(bundle: Recipe, free: Mapping[str, Mapping[str, int]], warehouse: str) -> int:
    """Return how many complete bundles the warehouse has."""
    return min(free.get(part.sku, {}).get(warehouse, 0) // part.quantity for part in bundle)


def _reserve_for_order(free: Mapping[str, dict[str, int]], entries: Sequence[Entry], begun: Counter[str]) -> None:
    """Take one order's units out of `free`, which is by SKU and warehouse: whole bundles first, then single units.

    After an edit, a bundle's parts can have different places. `begun` counts, by warehouse, the order's bundles of
    which it has reserved the earlier parts.
    """
    unreserved = {entry.sku: entry.quantity for entry in entries}
    for entry in entries:
        bundle = entry.claim.bundle
        parts = tuple(part for part in bundle if part.sku in unreserved)  # those that wait at this place
        if not parts:
            continue
        usable = entry.claim.only_at or free[entry.sku]
        for warehouse in (*begun, entry.home, *usable):
            missing = min(unreserved[part.sku] // part.quantity for part in parts)
            completable = min(begun[warehouse], _count_whole(parts, free, warehouse))
            count = min(missing, max(completable, _count_whole(bundle, free, warehouse)))
            if not count:
                continue
            if parts != bundle:
                begun[warehouse] = count
            for part in parts:
                free[part.sku][warehouse] -= count * part.quantity
                unreserved[part.sku] -= count * part.quantity
    for entry in entries:
        _reserve(free[entry.sku], entry.home, entry.claim.only_at, max(0, unreserved[entry.sku]))


def _left_by_totals(totals: Iterable[_Total], free: Mapping[str, int]) -> dict[str, int]:
    """Return the units, by warehouse, that are left once the `totals` have reserved theirs."""
    left = dict(free)
    for home, only_at, quantity in totals:
        _reserve(left, home, only_at, quantity)
    return left


def _reserve(free: dict[str, int], home: str, only_at: tuple[str, ...], quantity: int) -> int:
    """Take up to `quantity` units out of `free`, at `home` first, and return their number."""
    missing = quantity
    for warehouse in (home, *(only_at or free)):
        if taken := min(missing, free.get(warehouse, 0)):
            free[warehouse] -= taken
            missing -= taken
    return quantity - missing


def _exceeds(now: Mapping[str, int], before: Mapping[str, int]) -> bool:
    return any(units > before.get(source, 0) for source, units in now.items())
