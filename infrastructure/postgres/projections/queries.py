"""Queries that the CLI and the dashboard run against the read models.

Queries for lists return a limited number of rows at a time and use keyset pagination.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import date, datetime
from typing import Any

from msgspec import json

from orderwright.application.pipeline.damaged_orders import omit_set_aside
from orderwright.application.pipeline.ports.open_amounts import OpenAmount
from orderwright.application.pipeline.projections import query_interface
from orderwright.application.pipeline.projections.order_stages import OPEN_STAGES, STAGES
from orderwright.application.pipeline.projections.order_summary import OrderSummary
from orderwright.application.pipeline.settings.startup_settings import PARCEL_OVERDUE_AFTER_S
from orderwright.domain.process.core.job_meanings import FIRST_LABEL_CHECK
from orderwright.domain.process.stock.promise_dates import Arrival, Place, Queued, Supplies, Supply
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.streams import parse_stream
from orderwright.domain.text import Part, Text
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.projections.attention_rows import AttentionRowQueries
from orderwright.infrastructure.postgres.projections.order_list import (
    count_backordered,
    period_totals,
    read_open_amounts,
    statements,
)
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")
_PRODUCTS = load("products")
_SHOPS = load("shops")
_SEARCH = load("order_list")["search"]


class ReadModelQueries:
    """Runs queries on a shared connection pool. Thread-safe. `supplied` are the SKUs of untracked warehouses."""

    def __init__(
        self, database: Database, supplied: Iterable[str] = (), overdue_after_s: float = PARCEL_OVERDUE_AFTER_S
    ) -> None:
        self._database = database
        self._overdue_after_s = overdue_after_s
        self._supplied = {"supplied": list(supplied)}
        self.attention = AttentionRowQueries(database, self._supplied["supplied"], overdue_after_s)

    def page(
        self, criteria: query_interface.OrderFilter, *, limit: int, before: int | None = None, stalled: bool = False
    ) -> list[query_interface.ListedOrder]:
        """Return orders with their blocking reasons. If planning is `stalled`, unplanned orders count as stuck."""
        self._omit_set_aside("order_summary")
        rows: Sequence[Any] = ()
        with self._database.connection() as connection:
            for statement, arguments in statements(connection, criteria, limit=limit, before=before, stalled=stalled):
                # Not prepared: the planner needs the parameter values to use its statistics.
                rows = connection.execute(
                    statement,
                    {
                        **arguments,
                        **self._supplied,
                        "overdue_after_s": self._overdue_after_s,
                        "first_label_check": FIRST_LABEL_CHECK,
                    },
                    binary=True,
                    prepare=False,
                ).fetchall()
                if len(rows) == limit:
                    break
        return [
            query_interface.ListedOrder(OrderSummary(*row[:-1]), [_problem(item) for item in row[-1]]) for row in rows
        ]

    def search(self, number: str | None, tracking: Sequence[str], *, limit: int) -> list[tuple[str, str]]:
        """Return (order ID, matched tracking number or "") for each matching event, newest first.

        `number` is the numeric part of an order ID. The `tracking` numbers have only uppercase letters and digits.
        """
        arguments = {"number": number, "tracking": list(tracking), "limit": limit}
        rows = self._database.rows(_SEARCH, arguments, prepare=False)
        return [(parse_stream(stream)[1], matched) for stream, matched in rows]

    def by_shop_number(self, text: str, order_id: str, *, limit: int) -> list[str]:
        """Return the orders whose number in a connected shop matches. If there are any, `order_id` precedes them."""
        arguments = {"text": text, "order": order_id, "limit": limit}
        return [found for (found,) in self._database.rows(_SHOPS["by_number"], arguments, prepare=False)]

    def shop_numbers(self, order_ids: Sequence[str]) -> dict[str, str]:
        """Return the numbers that connected shops have given these orders."""
        return dict(self._database.rows(_SHOPS["numbers"], {"orders": list(order_ids)}, prepare=False))

    def match_sku_and_prefix(self, encoded: str) -> tuple[bool, bool]:
        """Return whether any order has this SKU, and whether any order ID starts with this text."""
        [(has_sku, has_prefix)] = self._rows("match_sku_and_prefix", {"text": encoded})
        return has_sku, has_prefix

    def period_totals(self, start: datetime, end: datetime) -> list[query_interface.PeriodTotal]:
        """Return the totals of the orders placed in a period, starting with the currency that has most orders."""
        self._omit_set_aside("order_summary")
        with self._database.connection() as connection:
            rows = connection.execute(*period_totals(connection, start, end), prepare=False)
            return [query_interface.PeriodTotal(*row) for row in rows]

    def open_amounts(self, criteria: query_interface.OrderFilter) -> list[OpenAmount]:
        """Return the awaited money of the matching orders, starting with the currency that has most orders."""
        with self._database.connection() as connection:
            return read_open_amounts(connection, criteria)

    def count_backordered(self) -> int:
        """Return the number of orders that have backordered units."""
        [(count,)] = self._database.rows(*count_backordered(), prepare=False)
        return int(count)

    def get_order(self, order_id: str) -> OrderSummary | None:
        """Return the order's summary, or None if it has not been projected yet."""
        rows = self._rows("summaries", {"orders": [order_id]})
        return OrderSummary(*rows[0]) if rows else None

    def stock(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        after: tuple[str, str] | None = None,
        limit: int = 1000,
    ) -> list[query_interface.StockRow]:
        """Return stock levels. `after` is the last (warehouse, SKU) of the previous page."""
        after_warehouse, after_sku = after or (None, None)
        arguments = {
            "sku": sku,
            "skus": skus,
            "warehouse": warehouse,
            "after_warehouse": after_warehouse,
            "after_sku": after_sku,
            "limit": limit,
        }
        return [query_interface.StockRow(*row) for row in self._rows("stock", arguments)]

    def deliveries(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        delivery: str | None = None,
        after: tuple[str, str, str] | None = None,
        limit: int = 1000,
    ) -> list[query_interface.DeliveryRow]:
        """Return incoming deliveries. `after` is the last (warehouse, SKU, delivery) of the previous page."""
        cursor = dict(zip(("after_warehouse", "after_sku", "after_delivery"), after or ("", "", ""), strict=True))
        arguments = {"sku": sku, "skus": skus, "warehouse": warehouse, "delivery": delivery, "limit": limit, **cursor}
        with self._database.connection() as connection:  # not prepared, because the filters determine the best index
            rows = connection.execute(_SQL["deliveries"], arguments, binary=True, prepare=False)
            return [query_interface.DeliveryRow(*row) for row in rows]

    def products(self, skus: Sequence[str], language: str) -> list[tuple[str, str, int | None]]:
        """Return (SKU, name or "", available units or None) for each known SKU. A name may be from an order."""
        return self._product_rows("known", skus=list(skus), language=language)

    def similar_skus(self, sku: str, spellings: Sequence[str], *, limit: int) -> list[str]:
        """Return the known SKUs among `spellings`, and those that sort next to `sku`. Case does not matter."""
        return [row[0] for row in self._product_rows("similar", sku=sku, spellings=list(spellings), limit=limit)]

    def skus_named(self, words: Mapping[str, str], *, limit: int) -> list[str]:
        """Return the SKUs whose name contains all words, in any case. `words` has a regular expression for each.

        LIKE is three to five times as fast as the expression, but the database lowercases only ASCII letters.
        """
        ascii_words = ["%" + re.sub(r"([\\%_])", r"\\\1", word.lower()) + "%" for word in words if word.isascii()]
        patterns = [pattern for word, pattern in words.items() if not word.isascii()]
        return [row[0] for row in self._product_rows("named", ascii_words=ascii_words, patterns=patterns, limit=limit)]

    def supplies(self, skus: Collection[str], order_ids: Collection[str]) -> Supplies:
        """Return the stock, queue and dated deliveries of these SKUs, with the places of these orders."""
        supplies: dict[str, dict[str, Supply]] = {}
        rows = self._rows("supplies", {"skus": list(skus), "orders": list(order_ids)})
        for sku, warehouse, unallocated, queued, arrivals, places in rows:
            supplies.setdefault(sku, {})[warehouse] = Supply(
                unallocated=unallocated,
                queued=Queued(*queued),
                arrivals=[Arrival(date.fromisoformat(day), *rest) for day, *rest in arrivals or ()],
                places={order_id: Place(Queued(*ahead), own) for order_id, (*ahead, own) in (places or {}).items()},
            )
        return supplies

    def picking(
        self, *, warehouse: str | None = None, after: tuple[int, int] = (0, 0), limit: int = 100, ready: bool = False
    ) -> list[tuple[str, int, int]]:
        """Return (order ID, parcel number, position) for parcels that await shipment or, with `ready`, pickup.

        `after` is the last (position, parcel number) of the previous page.
        """
        self._omit_set_aside("order_summary")
        arguments = {
            "stages": list(OPEN_STAGES),
            "warehouse": warehouse,
            "ready": ready,
            "after": after[0],
            "after_number": after[1],
            "limit": limit,
        }
        return [(row[0], row[1], row[2]) for row in self._rows("picking", arguments)]

    def returns(self, status: str | None, *, before: int | None, limit: int) -> list[tuple[str, int, int]]:
        """List (order ID, return number, position of the latest status change), newest first."""
        self._omit_set_aside("overview")
        statuses = [str(status)] if status else list(map(str, ReturnStatus))
        return list(self._rows("returns", {"statuses": statuses, "before": before, "limit": limit}))

    def rates(self, minutes: int) -> list[query_interface.Rate]:
        """Return counts per minute, including the current minute and omitting minutes without activity."""
        return [query_interface.Rate(*row) for row in self._rows("rates", {"minutes": minutes})]

    def decisions(self, limit: int) -> list[query_interface.Decision]:
        """Return the audit log, newest first."""
        self._omit_set_aside("overview")
        return [query_interface.Decision(*row) for row in self._rows("decisions", {"limit": limit})]

    def counts(self) -> dict[str, int]:
        """Return the order count of every stage, in pipeline order."""
        self._omit_set_aside("order_summary")
        rows: dict[str, int] = dict(self._rows("counts", {}))
        return {stage: rows.get(stage, 0) for stage in STAGES}

    def totals(self) -> list[query_interface.Total]:
        """Return order counts and amounts by status, outcome and currency. Scans all orders."""
        self._omit_set_aside("order_summary")
        return [query_interface.Total(*row) for row in self._rows("totals", {})]

    def _omit_set_aside(self, model: str) -> None:
        """Name every order that the read model has set aside, because a filter cannot tell whether it would match."""
        omit_set_aside(lambda: (order_id for (order_id,) in self._rows(f"set_aside_in_{model}", {})))

    def _product_rows(self, name: str, **arguments: object) -> list[Any]:
        # Not prepared, because a cached plan becomes slow as the tables grow.
        return self._database.rows(_PRODUCTS[name], arguments, prepare=False)

    def _rows(self, name: str, arguments: dict[str, Any]) -> Sequence[Any]:
        return self._database.rows(_SQL[name], arguments, binary=True)


def _problem(fields: Sequence[str]) -> query_interface.Problem:
    kind, tag, step, name, parts, part, ordinal = fields
    text = Text(*json.decode(parts, type=list[Part])) if parts else tag
    return query_interface.Problem(kind, text, step, name, int(part), int(ordinal))
