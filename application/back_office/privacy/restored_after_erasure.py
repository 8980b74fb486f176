"""Find the erased personal data that a database restore, or a resubmission after one, has brought back."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path

from orderwright.application.back_office.privacy.dead_letter_search import Part, messages, select
from orderwright.application.back_office.privacy.erasure import Eraser, ErasurePlan
from orderwright.application.back_office.privacy.erasure_log import Entry, order_fingerprint
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.personal import KeyRow

_WORDS = (re.compile(r'"([^"]{4,})"'), re.compile(r"([\w.+@-]{3,}\w)"))


@dataclass(frozen=True, slots=True, kw_only=True)
class RepeatedErasures:
    """What repeating the logged erasures removed, or would remove in a dry run. Order IDs are those of the shop.

    Attributes:
        log_file: The path of the erasure log.
        log_exists: False if there is no such file. Then it is unknown whether any erasure must be repeated.
        logged: The number of erasures in the log.
        customers: The number of customer keys.
        orders: The number of orders that these keys decrypt.
        dead_letters: The number of dead letters.
        links: The number of other people's keys that were linked to an erased email address.
        unfinished_orders: The erased orders that are open, or have an open return, a refund in progress or money owed.
        kept_orders: Orders that are not erased although the log may cover them. Their key also encrypts an order that
            was placed after the erasure, or an entry of an earlier release does not identify them with certainty.
        has_plain_text: True if the database contains unencrypted orders, which cannot be erased yet.
    """

    log_file: Path
    log_exists: bool
    logged: int = 0
    customers: int = 0
    orders: int = 0
    dead_letters: int = 0
    links: int = 0
    unfinished_orders: tuple[str, ...] = ()
    kept_orders: tuple[str, ...] = ()
    has_plain_text: bool = False

    def warnings(self) -> Iterator[str]:
        """Yield a message for each reason why erased data may still be readable."""
        if not self.logged:
            yield (
                f"the erasure log {self.log_file} {'is empty' if self.log_exists else 'does not exist'}, so no erasure "
                "was repeated; if you have ever erased a customer, put the log there or set `erasure_log_file`, then "
                "run `orderwright customers erase --again`"
            )
        if self.kept_orders:
            yield (
                "these orders were not erased, because their customer also ordered after the erasure or the log does "
                f"not identify the customer with certainty: {', '.join(self.kept_orders)}; check them, and erase the "
                "customer with `orderwright customers erase`"
            )
        if self.has_plain_text:
            yield (
                "unencrypted orders cannot be erased; run `orderwright customers encrypt`, then `orderwright customers "
                "erase --again`"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class _RepeatPlan(ErasurePlan):
    unfinished: tuple[str, ...]
    kept: tuple[str, ...]


def repeat_erasures(eraser: Eraser, *, dry_run: bool) -> RepeatedErasures:
    """Erase again whatever the erasure log covers, even if an order is unfinished."""
    log = eraser.erasure_log
    if not (entries := list(log.entries())):
        return RepeatedErasures(log_file=log.path, log_exists=log.path.exists())
    planner = _Planner(eraser, entries)
    plan = planner.plan()
    if not (dry_run or plan.is_empty()):
        plan, _ = eraser.execute(plan, planner.plan)
    return RepeatedErasures(
        log_file=log.path,
        log_exists=True,
        logged=len(entries),
        customers=len(plan.owners),
        orders=plan.orders,
        dead_letters=len(plan.messages),
        links=len(plan.mislinked),
        unfinished_orders=tuple(map(decode_id, plan.unfinished)),
        kept_orders=tuple(map(decode_id, plan.kept)),
        has_plain_text=eraser.links.has_plain_text(),
    )


class _Planner:
    """Compares the database with the log. Each mapping holds the time of the latest erasure, by owner or hash.

    Entries of earlier releases list neither orders nor messages, and hash customer IDs and order IDs alike. The planner
    tells the two apart by the orders of the entry's owners.
    """

    def __init__(self, eraser: Eraser, entries: Collection[Entry]) -> None:
        self._eraser = eraser
        self._owners = _latest((owner, entry.at) for entry in entries for owner in entry.owners)
        self._orders = _latest((value, entry.at) for entry in entries for value in entry.orders or ())
        self._messages = _latest((value, entry.at) for entry in entries for value in entry.messages)
        self._mislinked = {owner for entry in entries for owner in entry.mislinked}
        old = [entry for entry in entries if entry.orders is None]
        old_owners = {owner for entry in old for owner in entry.owners}
        known = {row.owner for row in self._rows(old_owners)}
        order_ids = eraser.orders.index.of(known)
        own_orders = {value for name in order_ids for value in eraser.erasure_log.hashes_of(decode_id(name))}
        lost = [entry for entry in old if entry.owners and known.isdisjoint(entry.owners)]
        self._old = _latest((value, entry.at) for entry in old for value in entry.hashes)
        self._old_lost = _latest((value, entry.at) for entry in lost for value in entry.hashes)
        self._old_people = {value: at for value, at in self._old.items() if value not in own_orders}
        self._old_orders = {value: at for value, at in self._old.items() if value in own_orders} | self._old_lost

    def plan(self, only: Collection[str] | None = None) -> _RepeatPlan:
        """Plan to destroy each key of an erased customer, unless it also encrypts an order from after the erasure."""
        eraser = self._eraser
        erased_at, doubtful = self._erased_owners()
        covered, in_use = defaultdict[str, list[str]](list), set()
        for order in eraser.orders.of(erased_at):
            if order.placed_at <= erased_at[order.owner] or self._find(self._orders, order_fingerprint(order)):
                covered[order.owner].append(order.order_id)
            else:
                in_use.add(order.owner)
        owners = tuple(owner for owner in erased_at if owner not in in_use and (only is None or owner in only))
        order_ids = [order_id for owner in owners for order_id in covered.pop(owner, ())]
        matches = (
            select(record, partial(self._was_erased, record.first_died_at)) for record in messages(eraser.dead_letters)
        )
        activity = eraser.orders.activity(order_ids, include_unpaid=True)  # a payment needs no personal data
        return _RepeatPlan(
            owners=owners,
            orders=len(order_ids),
            messages=tuple(filter(None, matches)),
            mislinked=tuple(link.owner for link in eraser.links.stale(self._rows(self._mislinked))),
            unfinished=tuple(order.order_id for order in activity if order.blockers),
            kept=(*(order_id for kept in covered.values() for order_id in kept), *doubtful),
        )

    def _erased_owners(self) -> tuple[dict[str, datetime], list[str]]:
        """Return the erasure time of each readable key that the log covers, and the orders that it only may cover."""
        erased_at = {row.owner: self._owners[row.owner] for row in self._rows(self._owners) if row.wrapped}
        doubtful = []
        for order in self._eraser.orders.all():
            at = self._find(self._orders, order_fingerprint(order))
            if at is None and self._old_lost:
                customer_id = order.person.customer_id
                at = self._find(self._old_lost, order.person.email, customer_id if "@" in customer_id else "")
                at = at if at and order.placed_at <= at else None
                named_at = self._find(self._old_lost, customer_id or decode_id(order.order_id))
                if named_at and (not customer_id or order.placed_at <= named_at):
                    doubtful.append((order.owner, order.order_id))  # a customer ID may equal another person's order ID
            if at and order.owner:
                erased_at[order.owner] = max(at, erased_at.get(order.owner, at))
        return erased_at, [order_id for owner, order_id in doubtful if owner not in erased_at]

    def _was_erased(self, received_at: datetime, part: Part) -> bool:
        if self._find(self._messages, part.digest()):
            return True
        if not self._old:
            return False
        times = [self._find(self._old_people, part.customer_id, part.email)]
        if not part.customer_id:
            times.append(self._find(self._old_orders, part.order_id))
        if not (part.names_a_person or part.order_id):  # earlier releases erased every message with such a word
            words = (word for pattern in _WORDS for word in pattern.findall(part.searchable_text()))
            times.append(self._find(self._old, *words))
        return any(at and received_at <= at for at in times)

    def _find(self, times: Mapping[str, datetime], *texts: str) -> datetime | None:
        """Return the time of the latest erasure that recorded one of these values."""
        hashes = (value for text in texts if text for value in self._eraser.erasure_log.hashes_of(text))
        return max((times[value] for value in hashes if value in times), default=None)

    def _rows(self, owners: Iterable[str]) -> Iterator[KeyRow]:
        return (row for batch in batches(owners, 1_000) for row in self._eraser.keys.read(batch).values())


def _latest(pairs: Iterable[tuple[str, datetime]]) -> dict[str, datetime]:
    times: dict[str, datetime] = {}
    for name, at in pairs:
        times[name] = max(at, times.get(name, at))
    return times
