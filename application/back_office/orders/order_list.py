"""Query filtered order lists and order totals from the read models.

The search finds orders by what customers tell support staff: a tracking number, or the numeric part of an order ID.

The beginning of an order ID and a parcel's reference, such as `WEB-2001/P1`, also match. A tracking number, name or
phone number still finds its order after it was replaced, but an email address does not.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple
from unicodedata import normalize
from urllib.parse import unquote

from orderwright.application.back_office.orders.order_people import order_people
from orderwright.application.pipeline.damaged_orders import DamagedOrder, omit
from orderwright.application.pipeline.order_views import readable, readable_views, view_of
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.application.pipeline.ports.health_queries import Stall
from orderwright.application.pipeline.ports.open_amounts import OpenAmount
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections import query_interface
from orderwright.application.support.files.text_files import strip_invisible
from orderwright.domain.errors import DamagedKey
from orderwright.domain.id_encoding import MAX_ID_LENGTH, decode_id, encode_id
from orderwright.domain.personal import normalize_email
from orderwright.domain.process import OrderView
from orderwright.domain.streams import order_stream

MAX_MATCHES = 200
MAX_TEXT_LENGTH = 1_000
_MIN_EMBEDDED_LENGTH = 8
"""A shorter word of a link or a sentence is unlikely to be a tracking number."""

PAGE = 500


class Matches(NamedTuple):
    """The encoded IDs of the matching orders. `is_complete` is false if there are more than `MAX_MATCHES` matches.

    `term` is a search text with the same result. It omits the words that matched nothing, which may be personal data.
    """

    order_ids: list[str]
    is_complete: bool
    term: str


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderListQuery:
    """Lists and counts orders.

    If the database login cannot read the customers' encryption keys, the store from `keys` returns placeholders and the
    store from `search_keys` raises an error.
    """

    models: query_interface.ReadModelRouter
    store: EventReader
    keys: Callable[[], KeyStore]
    search_keys: Callable[[], KeyStore]
    stall: Callable[[], Stall | None]  # returns why stock allocation has stalled, or None if it is running

    def find(
        self,
        criteria: query_interface.OrderFilter,
        *,
        limit: int = 50,
        before: int | None = None,
        at_least: int = 0,
        personal_data: bool = False,
    ) -> Iterator[query_interface.ListedOrder]:
        """Yield matching orders, newest first.

        `before` is a cursor: the `placed_position` of the last order seen. `at_least` is an event position that the
        read models must have reached. `personal_data` replaces pseudonyms with the shop's customer IDs.
        While stock allocation has stalled, the orders whose allocation is overdue count as stuck.
        """
        stalled = self.stall() is not None

        def next_page(models: query_interface.ReadModels) -> list[query_interface.ListedOrder]:
            return models.page(criteria, limit=min(limit, PAGE), before=before, stalled=stalled)

        needed_models = ["order_summary", "overview"] if criteria.sku else ["order_summary"]  # `overview` has the SKUs
        needed_models += ["attention", "stock_levels"] if criteria.stuck else []
        while limit:
            page = self.models.query(next_page, models=needed_models, at_least=at_least)
            customer_ids = self._customer_ids(page) if personal_data and page else {}
            for order in page:
                row = order.summary
                row.order_id = decode_id(row.order_id)
                row.customer_id = customer_ids.get(row.customer_id, row.customer_id)
                yield order
            if len(page) < PAGE:
                return
            limit -= len(page)
            before = page[-1].summary.placed_position

    def open_amounts(self, criteria: query_interface.OrderFilter) -> list[OpenAmount]:
        """Return the awaited money of all matching orders by currency. The filter `stuck` does not apply."""
        needed_models = ["order_summary", "overview"] if criteria.sku else ["order_summary"]
        return self.models.query(lambda models: models.open_amounts(criteria), models=needed_models)

    def views(self, order_ids: Iterable[str], *, only_contents: bool = False) -> dict[str, OrderView]:
        """Return the current state of listed orders by the shop's ID. It comes from their events, so it does not lag.

        With `only_contents`, a view has only what was ordered and cancelled, which is quicker to read.
        """
        ids = [encode_id(order_id) for order_id in order_ids]
        if only_contents:
            views = readable(self.store, ids, view_of, streams=map(order_stream, ids))
        else:
            views = readable_views(self.store, ids)
        return {decode_id(order_id): view for order_id, view in views.items()}

    def search(self, text: str) -> Matches:
        """Return the newest matches. The search reads indexes of the events, so it does not lag."""
        text = strip_invisible(normalize("NFKC", text[:MAX_TEXT_LENGTH])).strip()
        number = re.fullmatch(r"#?\s*([0-9]+)\.?", text)
        found = self.models.on_primary().search(
            number[1] if number else None, _tracking_numbers(text), limit=MAX_MATCHES + 1
        )
        numbered = self.by_shop_number(number[1] if number else text)
        if numbered and not number:
            return Matches(numbered[:MAX_MATCHES], len(numbered) <= MAX_MATCHES, text)
        found = [*((order_id, "") for order_id in numbered), *found]
        order_ids = list(dict.fromkeys(order_id for order_id, _ in found[:MAX_MATCHES]))
        term = number[1] if number else " ".join(sorted({tracking for _, tracking in found}))
        return Matches(order_ids, len(found) <= MAX_MATCHES, term)

    def by_shop_number(self, text: str) -> list[str]:
        """Return the orders that have this number in a connected shop, or these digits as all digits of that number.

        If there are any, an order with this ID comes first.
        """
        text = text.removeprefix("#")
        if not (text and text.isprintable() and len(text) <= MAX_ID_LENGTH):
            return []
        return self.models.on_primary().by_shop_number(text, encode_id(text), limit=MAX_MATCHES + 1)

    def shop_numbers(self, order_ids: Iterable[str]) -> dict[str, str]:
        """Return, by order ID, the numbers that connected shops show instead of these IDs."""
        encoded = {encode_id(order_id): order_id for order_id in order_ids}
        found = self.models.on_primary().shop_numbers(list(encoded)) if encoded else {}
        return {encoded[order_id]: number for order_id, number in found.items()}

    def customers_by_email(self, email: str) -> list[str]:
        """Return the pseudonyms that use this address, for `OrderFilter.customers`.

        The index keeps an address after its correction, so this omits the customers whose orders no longer have it.
        """
        keys = self.search_keys()
        owners = keys.owners_by_email(email)
        if not owners:
            return []
        orders = self.models.on_primary().page(query_interface.OrderFilter(customers=owners), limit=PAGE)
        had_it = set()
        has_it = {}  # by order; the latest version of its personal data decides
        for order_id, owner, person in order_people(self.store, keys, [order.summary.order_id for order in orders]):
            is_same = person is not None and normalize_email(person.email) == normalize_email(email)
            has_it[order_id] = owner if is_same else ""
            if is_same:
                had_it.add(owner)
        corrected = had_it.difference(has_it.values())
        return [owner for owner in owners if owner not in corrected]

    def customers_by_name(self, text: str, limit: int) -> list[str]:
        """Return the newest pseudonyms with this name, company or phone number, for `OrderFilter.customers`."""
        return self.search_keys().owners_by_name(text, limit)

    def counts(self) -> dict[str, int]:
        """Return the number of orders in each stage."""
        return self.models.on_primary().counts()

    def totals(self) -> list[query_interface.Total]:
        return self.models.on_primary().totals()

    def _customer_ids(self, page: Sequence[query_interface.ListedOrder]) -> dict[str, str]:
        """Return the shop's customer IDs by pseudonym. The orders of a damaged key keep their pseudonym."""
        owners = {order.summary.customer_id for order in page}
        while True:
            try:
                return self.keys().customer_ids(owners)
            except DamagedKey as error:
                owners.remove(error.owner)
                for order in page:
                    if order.summary.customer_id == error.owner:
                        omit(DamagedOrder(order.summary.order_id, str(error)))


def _tracking_numbers(text: str) -> list[str]:
    """Return the possible tracking numbers: the whole text, the part after a colon, and the long words of a link."""
    parts = [text.rpartition(":")[2], *re.split(r"[\s/?&=#:,;+]", unquote(text))]
    embedded = [word for word in map(_normalized, parts) if len(word) >= _MIN_EMBEDDED_LENGTH and not word.isalpha()]
    return sorted({_normalized(text), *embedded} - {""})


def _normalized(text: str) -> str:
    return "".join(filter(str.isalnum, text)).upper()
