"""What people look at: orders, stock, read models."""

from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from orderwright.application.settings.model import Settings
from orderwright.domain.amounts import money
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.values import Money
from orderwright.entrypoints.bootstrap.storage import Storage

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from orderwright.application.ports.store import RecordedEvent
    from orderwright.application.projections.order_summary import OrderSummary
    from orderwright.entrypoints.bootstrap.replica_routing import ReplicaRouter
    from orderwright.infrastructure.postgres.projections.queries import ListedOrder, ReadModelQueries, StockRow

PAGE = 500


class Views:
    """What answers questions, which hold the inner forms of keys, with keys as people write them; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened
        self._reading: ReplicaRouter | None = None

    def queries(self) -> "ReadModelQueries":
        """What the read models answer on the primary."""
        return self._read().on_primary()

    def _read(self) -> "ReplicaRouter":
        """The read models, on the replica if there is one that keeps up."""
        from orderwright.entrypoints.bootstrap.replica_routing import ReplicaRouter

        if self._reading is None:
            self._reading = ReplicaRouter(self._settings, self._storage.migrated(), self._opened)
        return self._reading

    def orders(
        self,
        wanted: "Mapping[str, Any]",
        *,
        limit: int = 50,
        at_least: int = 0,
        before: int | None = None,
        stalled: bool = False,
        named: bool = True,
    ) -> "Iterator[ListedOrder]":
        """The newest first, read page by page. `wanted`: an `OrderFilter`; `before`: a `placed_position`; `stalled`: no order gets its plan.

        Customers have the shop's keys if they are to be `named`, else their pseudonyms.
        """
        from orderwright.infrastructure.postgres.projections.order_list import OrderFilter

        def question(queries: "ReadModelQueries") -> "list[ListedOrder]":
            return queries.page(OrderFilter(**wanted), limit=min(limit, PAGE), before=before, stalled=stalled)

        models = ["order_summary", "overview"] if wanted.get("article") else ["order_summary"]
        while limit:
            page = self._read().ask(question, models=models, at_least=at_least)
            customers = [order.summary.customer_id for order in page if named]
            names = self._storage.readers_safe().names(customers) if customers else {}
            for order in page:
                row = order.summary
                row.order_id, row.customer_id = decode_id(row.order_id), names.get(row.customer_id, row.customer_id)
                yield order
            if len(page) < PAGE:
                return
            limit -= len(page)
            before = page[-1].summary.placed_position

    def stock(self, *, sku: str | None, warehouse: str | None, at_least: int = 0) -> "list[StockRow]":
        """What is where."""

        def question(queries: "ReadModelQueries") -> "list[StockRow]":
            return queries.stock(sku=sku, warehouse=warehouse, limit=100_000)

        found = self._read().ask(question, models=["stock_levels"], at_least=at_least)
        return [replace(row, sku=decode_id(row.sku)) for row in found]

    def replica_lag(self) -> tuple[bool, float | None] | None:
        """Whether what `replica_url` names is a standby, and how many seconds it is behind; None if it names nothing."""
        from orderwright.infrastructure.postgres import replica

        dsn = self._read().replica
        return None if dsn is None else replica.state(dsn)

    def order(self, order_id: str) -> "tuple[OrderSummary, Sequence[RecordedEvent]]":
        """One order's status and events, from the events themselves. Raises `CommandRefused` if there is none."""
        from orderwright.application.projections.order_summary import fold_order

        events = self._storage.store().read_orders([order_id])
        if not events:
            raise CommandRefused(f"there is no order {decode_id(order_id)}")
        summary = fold_order(events)
        names = self._storage.readers_safe().names([summary.customer_id])
        summary.order_id, summary.customer_id = (
            decode_id(summary.order_id),
            names.get(summary.customer_id, summary.customer_id),
        )
        return summary, events

    def data(self, event: object) -> dict[str, Any]:
        """What an event holds, with keys as people write them and what is sealed in it opened."""
        from orderwright.application.queries.event_view import shown

        return shown(event, self._storage.readers_safe())

    @staticmethod
    def words(event: object) -> str:
        """One line about an event."""
        from orderwright.application.projections.order_timeline import words

        return words(event)

    @staticmethod
    def money(amount: int, currency: str) -> str:
        """An amount as people write it."""
        return money(Money(amount=amount, currency=currency))
