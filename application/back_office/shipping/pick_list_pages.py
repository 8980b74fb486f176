"""Sort, filter and page the whole pick list.

No read model can hold every filter value, because personalization is encrypted. Each process therefore keeps the sort
and filter values of the listed parcels in memory, without any text, and reloads an order only when it has changed. The
parcels of the requested page are always read from the event store.
"""

import re
import sys
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from operator import attrgetter
from typing import Literal, NamedTuple, get_args

from orderwright.application.back_office.shipping.pick_list import (
    ParcelToPull,
    PickListEntry,
    PickListQuery,
    is_listed,
    packing_entry,
    pick_list_entry,
)
from orderwright.application.pipeline.damaged_orders import omitting_damaged_key
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.fulfillment import Document, Fulfillment
from orderwright.domain.order.events import Service
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.parcel_state import Stage, parcel_state

PAGE_SIZE = 100
SORT_KEYS = ("placed", "due", "order", "service", "units", "warehouse")
STAGES: tuple[Stage, ...] = get_args(Stage)
_ORDERS_PER_READ = 500

Packing = Literal["", "packed", "changed"]


@dataclass(frozen=True, slots=True, kw_only=True)
class PickListFilter:
    """The parcels to list. None matches every parcel. `sku` matches an item or a bundle, regardless of case."""

    warehouse: str | None = None
    service: str | None = None
    sku: str | None = None
    personalized: bool | None = None
    packed: bool | None = None
    due_before: datetime | None = None
    unprinted: Document | None = None


class ListedParcel(NamedTuple):
    entry: PickListEntry
    packing: Packing
    needs_label: bool


class PickListPage(NamedTuple):
    """One page. `total` counts the matching parcels on all pages, and `number` starts at 1.

    `stage` is that of the page's parcels, or None if it is not limited to one. `by_stage` and `unprinted` count the
    parcels of all stages that match the filter. `to_correct` counts the warehouse's parcels that need correction,
    whatever the other filters are.
    """

    parcels: Sequence[ListedParcel]
    total: int
    number: int
    pages: int
    views: Mapping[str, OrderView]  # the parcels' orders, by encoded ID
    stage: Stage | None
    by_stage: Counter[Stage]
    unprinted: Counter[tuple[Stage, Document]]
    to_correct: int


class _Keys(NamedTuple):
    """The values by which a parcel is sorted and filtered."""

    order_id: str
    number: int
    order: str
    due: float
    service: str
    units: int
    warehouse: str
    skus: frozenset[str]
    personalized: bool
    packed: bool
    unprinted: Sequence[Document]
    stage: Stage

    def matches(self, wanted: PickListFilter) -> bool:
        return (
            wanted.warehouse in {None, self.warehouse}
            and wanted.service in {None, self.service}
            and wanted.personalized in {None, self.personalized}
            and wanted.packed in {None, self.packed}
            and wanted.unprinted in {None, *self.unprinted}
            and (wanted.due_before is None or 0 < self.due < wanted.due_before.timestamp())
            and (wanted.sku is None or wanted.sku.casefold() in self.skus)
        )


class PickListPages:
    """Thread-safe. `order_versions` maps order IDs to values that change with each projected event."""

    def __init__(self, query: PickListQuery, order_versions: Callable[[Sequence[str]], Mapping[str, str]]) -> None:
        self._query = query
        self._order_versions = order_versions
        self._lock = threading.Lock()
        self._listed: Sequence[tuple[str, int]] = ()
        self._versions: dict[str, str] = {}
        self._keys: dict[str, dict[int, _Keys]] = {}

    def page(
        self,
        wanted: PickListFilter,
        *,
        stages: Sequence[Stage] = (),
        sort: str = "",
        descending: bool = False,
        number: int = 1,
        reveal: bool = False,
    ) -> PickListPage:
        """Return a page, or the last one if `number` is too high.

        With `stages`, list only the first of them that has a matching parcel.
        Without `sort`, and among equal sort values, express parcels come first, and then the oldest.
        """
        with self._lock:
            listed = self._refresh()
            views: dict[str, OrderView] = {}
            while True:  # reading a page can show that the read model lags, which changes what is on the page
                known = self._known(listed)
                in_any_stage = [keys for keys in known if keys.matches(wanted)]
                by_stage = Counter(keys.stage for keys in in_any_stage)
                stage = next((stage for stage in stages if by_stage[stage]), None)
                matches = [keys for keys in in_any_stage if keys.stage == stage or not stages]
                if sort != "placed":
                    matches.sort(key=lambda keys: keys.service != Service.EXPRESS)
                if sort not in {"", "placed"}:
                    matches.sort(key=attrgetter(sort), reverse=descending)
                elif descending:
                    matches.reverse()
                pages = max(1, -(-len(matches) // PAGE_SIZE))
                current = max(1, min(number, pages))
                shown = matches[(current - 1) * PAGE_SIZE : current * PAGE_SIZE]
                if not (unread := list({keys.order_id for keys in shown} - views.keys())):
                    break
                views |= {view.order_id: view for view in self._load(unread)}
        views = {view.order_id: view for view in self._query.products.named(list(views.values()))}
        parcels = [self._parcel(views[keys.order_id], keys.number, reveal=reveal) for keys in shown]
        return PickListPage(
            parcels=parcels,
            total=len(matches),
            number=current,
            pages=pages,
            views=views,
            stage=stage,
            by_stage=by_stage,
            unprinted=Counter((keys.stage, document) for keys in in_any_stage for document in keys.unprinted),
            to_correct=sum(
                keys.stage == "needs_correction" and wanted.warehouse in {None, keys.warehouse} for keys in known
            ),
        )

    def counts(self, *filters: PickListFilter) -> list[int]:
        """Return the number of parcels that match each filter."""
        with self._lock:
            known = self._known(self._refresh())
        return [sum(keys.matches(wanted) for keys in known) for wanted in filters]

    def to_pull(self, *, warehouse: str | None = None) -> list[ParcelToPull]:
        """Return the printed parcels that must not ship, including those that a page has hidden."""
        with self._lock:
            hidden = [order_id for order_id, parcel in self._listed if parcel not in self._keys[order_id]]
        return self._query.to_pull(warehouse=warehouse, hidden=hidden)

    def _refresh(self) -> list[tuple[str, int]]:
        """Reload the orders that changed, and return the read model's parcels, oldest first."""
        listed = [(order_id, number) for order_id, number, _ in self._query.models.picking(limit=sys.maxsize)]
        versions = self._order_versions(list({order_id for order_id, _ in listed}))
        changed = [order_id for order_id in versions if versions[order_id] != self._versions.get(order_id)]
        damaged = set(changed).difference(view.order_id for view in self._load(changed))
        self._versions = {order_id: version for order_id, version in versions.items() if order_id not in damaged}
        self._listed = listed
        self._keys = defaultdict(dict, {order_id: self._keys[order_id] for order_id in versions})
        return listed

    def _known(self, listed: Sequence[tuple[str, int]]) -> list[_Keys]:
        """Return the keys of the read model's parcels that are still on the pick list."""
        return [keys for order_id, parcel in listed if (keys := self._keys[order_id].get(parcel))]

    def _load(self, order_ids: Sequence[str]) -> Iterator[OrderView]:
        """Read these orders, and store the sort and filter values of their listed parcels.

        A damaged order has neither values nor a version, so every request reads it again, and names it.
        """
        for batch in batches(order_ids, _ORDERS_PER_READ):
            views = readable_views(self._query.store, batch)
            self._query.keys().fetch(view.placed.person.owner for view in views.values())
            for order_id in batch:
                version = self._versions.pop(order_id, "")
                self._keys[order_id] = {}
                if view := views.get(order_id):
                    with omitting_damaged_key(order_id):
                        self._keys[order_id] = {
                            n: self._keys_of(view, n) for n in view.fulfillments if is_listed(view, n)
                        }
                        self._versions[order_id] = version
                        yield view

    def _keys_of(self, view: OrderView, number: int) -> _Keys:
        entry = pick_list_entry(view, number, self._query.keys())
        return _Keys(
            order_id=view.order_id,
            number=number,
            order=_natural_key(entry.order_id),
            due=entry.due.timestamp() if entry.due else 0,
            service=entry.service,
            units=sum(item.quantity for item in entry.goods),
            warehouse=entry.warehouse,
            skus=frozenset(
                map(str.casefold, [item.sku for item in entry.goods] + [item.sku for item in entry.bundles])
            ),
            personalized=bool(entry.texts or entry.gift_message),
            packed=packing(view.fulfillments[number]) == "packed",
            unprinted=entry.unprinted,
            stage=parcel_state(view, number).stage,
        )

    def _parcel(self, view: OrderView, number: int, *, reveal: bool) -> ListedParcel:
        state = view.fulfillments[number]
        entry = packing_entry(view, number, self._query.keys(), reveal=reveal)
        return ListedParcel(entry, packing(state), state.needs_label())


def packing(parcel: Fulfillment) -> Packing:
    """Return whether an unshipped parcel is packed, or has `changed` since it was packed."""
    if parcel.needs_repacking():
        return "changed"
    return "packed" if parcel.packed and not parcel.has_left() else ""


def _natural_key(text: str) -> str:
    """Return a key that sorts WEB-9 before WEB-10."""
    return re.sub("[0-9]+", lambda digits: digits[0].zfill(20), text.casefold())
