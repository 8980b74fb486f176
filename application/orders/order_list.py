"""Query filtered order lists and order totals from the read models."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from orderwright.application.orders.order_search import Matches, search_orders
from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.health_queries import Stall
from orderwright.application.projections import query_interface
from orderwright.domain.id_encoding import decode_id

PAGE = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderListQuery:
    """Lists and counts orders.

    If the database login cannot read the customers' encryption keys, the store from `keys` returns placeholders and the
    store from `search_keys` raises an error.
    """

    models: query_interface.ReadModelRouter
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
            pseudonyms = [order.summary.customer_id for order in page]
            customer_ids = self.keys().customer_ids(pseudonyms) if personal_data and page else {}
            for order in page:
                row = order.summary
                row.order_id = decode_id(row.order_id)
                row.customer_id = customer_ids.get(row.customer_id, row.customer_id)
                yield order
            if len(page) < PAGE:
                return
            limit -= len(page)
            before = page[-1].summary.placed_position

    def search(self, text: str) -> Matches:
        """Return the orders with this tracking number, or with this number in their ID."""
        return search_orders(self.models.on_primary(), text)

    def customers_by_email(self, email: str) -> list[str]:
        """Return the pseudonyms that used this address, for `OrderFilter.customers`."""
        return self.search_keys().owners_by_email(email)

    def customers_by_name(self, text: str, limit: int) -> list[str]:
        """Return the newest pseudonyms with this name, for `OrderFilter.customers`."""
        return self.search_keys().owners_by_name(text, limit)

    def counts(self) -> dict[str, int]:
        """Return the number of orders in each stage."""
        return self.models.on_primary().counts()

    def totals(self) -> list[query_interface.Total]:
        return self.models.on_primary().totals()
