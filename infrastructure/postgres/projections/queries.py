"""What the command line and the console ask of the read models. Everything is bounded: a limit and a keyset cursor."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from orderwright.application.projections import order_timeline
from orderwright.application.projections.envelope import of
from orderwright.application.projections.order_stages import STAGES
from orderwright.application.projections.order_summary import OrderSummary
from orderwright.application.projections.read_models import Decision, ListedOrder, OrderFilter, Rate, StockRow, Total
from orderwright.infrastructure.postgres.database import Connection, Database
from orderwright.infrastructure.postgres.event_rows import recorded
from orderwright.infrastructure.postgres.projections.order_list import statements
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")


@dataclass(frozen=True, slots=True)
class TimelineEntry:
    """One event of an order, in words."""

    order_id: str
    position: int
    at: datetime
    stream: str
    version: int
    type: str
    summary: str


def _stuck(order: OrderSummary) -> list[str]:
    """What a person has to look at in the order itself."""
    unpaid = ["sent, not paid"] if order.payment == "unpaid" and order.outcome is None else []
    return unpaid + [f"hold {reason}" for reason in order.holds if order.stage == "held"]


class ReadModelQueries:
    """Thread-safe; shares the pool that it is given."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def list_orders(
        self, wanted: OrderFilter | None = None, *, limit: int = 50, before: int | None = None
    ) -> list[OrderSummary]:
        """The newest first; `before` is the `placed_position` of the last one that was seen."""
        return [order.summary for order in self.page(wanted or OrderFilter(), limit=limit, before=before)]

    def page(
        self, wanted: OrderFilter, *, limit: int, before: int | None = None, stalled: bool = False
    ) -> list[ListedOrder]:
        """The same with what stops each of them. `stalled`: no order gets its plan, so whoever waits for one is stuck."""
        found: Sequence[Any] = ()
        with self._connection() as connection:
            for statement, arguments in statements(wanted, limit=limit, before=before, stalled=stalled):
                # planned anew each time: only what the planner sees can it look up in its statistics
                found = connection.execute(statement, arguments, binary=True, prepare=False).fetchall()
                if len(found) == limit:
                    break
        return [
            ListedOrder(order, _stuck(order) + stopped)
            for order, stopped in ((OrderSummary(*row[:-1]), row[-1]) for row in found)
        ]

    def get_order(self, order_id: str) -> OrderSummary | None:
        """The order, if the projection has seen it."""
        for row in self._rows("summaries", {"orders": [order_id]}):
            return OrderSummary(*row)
        return None

    def timeline(self, order_id: str, *, after: int = 0, limit: int = 1000) -> list[TimelineEntry]:
        """The events of an order after a position, the oldest first; from the events themselves, so it is never behind."""
        found = recorded(self._rows("timeline", {"order_id": order_id, "after": after, "limit": limit}))
        return [TimelineEntry(*row) for row in order_timeline.project(map(of, found))]

    def stock(
        self,
        *,
        sku: str | None = None,
        warehouse: str | None = None,
        after: tuple[str, str] | None = None,
        limit: int = 1000,
    ) -> list[StockRow]:
        """Stock by warehouse and SKU; `after` is the warehouse and SKU of the last row that was seen."""
        after_warehouse, after_sku = after or (None, None)
        arguments = {
            "sku": sku,
            "warehouse": warehouse,
            "after_warehouse": after_warehouse,
            "after_sku": after_sku,
            "limit": limit,
        }
        return [StockRow(*row) for row in self._rows("stock", arguments)]

    def picking(
        self, *, warehouse: str | None = None, after: tuple[int, int] = (0, 0), limit: int = 100
    ) -> list[tuple[str, int, int]]:
        """Order, number and place of parcels that a warehouse is to send; `after` is the place and number of the last one that was seen."""
        arguments = {
            "stages": [stage for stage in STAGES if stage not in {"closed", "cancelled"}],
            "warehouse": warehouse,
            "after": after[0],
            "after_number": after[1],
            "limit": limit,
        }
        return [(row[0], row[1], row[2]) for row in self._rows("picking", arguments)]

    def rates(self, minutes: int) -> list[Rate]:
        """What happened in each of the last minutes, the present one included; those without anything are left out."""
        return [Rate(*row) for row in self._rows("rates", {"minutes": minutes})]

    def decisions(self, limit: int) -> list[Decision]:
        """What people decided last, the newest first."""
        return [Decision(*row) for row in self._rows("decisions", {"limit": limit})]

    def counts(self) -> dict[str, int]:
        """Orders by stage: every stage, in the order of an order's way."""
        found: dict[str, int] = dict(self._rows("counts", {}))
        return {stage: found.get(stage, 0) for stage in STAGES}

    def totals(self) -> list[Total]:
        """Orders and money by status, outcome and currency; reads every order."""
        return [Total(*row) for row in self._rows("totals", {})]

    def _rows(self, name: str, arguments: dict[str, Any]) -> Sequence[Any]:
        with self._connection() as connection:
            return connection.execute(_SQL[name], arguments, binary=True).fetchall()

    @contextmanager
    def _connection(self) -> Iterator[Connection]:
        with self._database.connection() as connection:
            yield connection
