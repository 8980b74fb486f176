"""Builds the SQL query that lists the orders matching a set of filters.

By default, PostgreSQL's query planner may scan all orders from newest to oldest, which is slow if only old orders
match. This module therefore writes the query so that PostgreSQL uses the index of the most selective filter. See
`queries/order_list.sql`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Any

from psycopg.sql import SQL, Composable, Composed, Literal

from orderwright.application.pipeline.ports.open_amounts import OpenAmount
from orderwright.application.pipeline.projections.order_stages import FULFILLMENTS, OPEN_STAGES, PAYMENTS, STAGES
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.queries import load

COMMON_PREFIX_THRESHOLD = 20_000
"""If more order IDs than this match a prefix, the newest orders are searched first."""
RECENT_SCAN_LIMIT = 10_000
"""The number of newest orders that such a search scans."""

_FRAGMENTS: Mapping[str, SQL] = {name: SQL(text.decode()) for name, text in load("order_list").items()}
_ATTENTION = {name: SQL(text.decode()) for name, text in load("attention").items()}
_LIVE_ITEMS: Mapping[str, Composable] = {
    **{name: _ATTENTION[name] for name in ("order_items", "unknown_skus", "needed_transfers", "late_parcels")},
    "job_items": _FRAGMENTS["job_items"].format(**_ATTENTION),
}
_CONDITIONS: Mapping[str, SQL] = {
    "before": SQL("s.placed_position < %(before)s"),
    "oldest": SQL("s.placed_position >= %(oldest)s"),
    "placed_from": SQL("s.placed_at >= %(placed_from)s"),
    "placed_before": SQL("s.placed_at < %(placed_before)s"),
    "stage": SQL("s.stage = %(stage)s"),
    "payment": SQL("s.payment = %(payment)s"),
    "fulfillment": SQL("s.fulfillment = %(fulfillment)s"),
    "hold": SQL("s.holds <> '{}' AND %(hold)s = ANY (s.holds)"),
    "prefix": SQL("s.order_id >= %(prefix)s AND s.order_id < %(prefix)s || '~'"),  # '~' sorts after any ID character
    "customers": SQL("s.customer_id = ANY (%(customers)s::text[])"),
    "order_ids": SQL("s.order_id = ANY (%(order_ids)s::text[])"),
    "backordered": SQL("s.units_backordered > 0 AND s.outcome IS NULL"),
    "awaits_payment": SQL("s.awaited > 0"),
    "decline_code": SQL("s.decline_code = %(decline_code)s"),
    "channel": SQL("s.channel = %(channel)s"),
    "tag": SQL("s.tags <> '{}' AND s.tags @> ARRAY[%(tag)s::text]"),
    "revenue_in": SQL("s.currency = %(revenue_in)s AND s.fulfillment <> 'cancelled'"),
    "sku": SQL(  # a lookup per order avoids a join with all orders for the SKU
        "(SELECT true FROM order_articles_v1 a WHERE a.sku = %(sku)s AND a.placed_position = s.placed_position)"
    ),
}
_OWN_INDEXES = {"hold", "awaits_payment", "decline_code", "channel", "tag"}
_STATUSES: Mapping[str, Sequence[str]] = {"payment": PAYMENTS, "fulfillment": FULFILLMENTS, "stage": STAGES}
_BACKORDERED_STATUSES = {**_STATUSES, "fulfillment": ("backordered", "partial"), "stage": OPEN_STAGES}

Statement = tuple[Composed, Mapping[str, Any]]


def statements(
    connection: Connection, criteria: OrderFilter, *, limit: int, before: int | None, stalled: bool
) -> Iterator[Statement]:
    """Yield (statement, arguments) pairs. A second pair is the fallback if the first does not fill a page."""
    parameters = _parameters(connection, criteria, before)
    filters = {name: parameters[name] for name in _CONDITIONS if parameters[name] is not None}
    arguments = {
        **parameters,
        "limit": limit,
        "stalled": stalled,
        "many": COMMON_PREFIX_THRESHOLD,
        "looked_through": RECENT_SCAN_LIMIT,
    }
    for subqueries in _access_paths(filters, is_stuck=criteria.stuck):
        yield _FRAGMENTS["page"].format(ways=SQL("\nUNION\n").join(subqueries), **_LIVE_ITEMS), arguments


def period_totals(connection: Connection, start: datetime, end: datetime) -> Statement:
    """Return the statement that sums the orders of a period by currency."""
    conditions = _all_of({"oldest", "before", "placed_from", "placed_before"})
    parameters = _parameters(connection, OrderFilter(placed_from=start, placed_before=end), None)
    return _FRAGMENTS["period_totals"].format(conditions=conditions), parameters


def read_open_amounts(connection: Connection, criteria: OrderFilter) -> list[OpenAmount]:
    """Sum the awaited money of the matching orders by currency. The filter `stuck` does not apply."""
    parameters = _parameters(connection, criteria, None) | {"awaits_payment": True}
    statement = _subquery("open_amounts", {name for name in _CONDITIONS if parameters[name] is not None})
    return [OpenAmount(*row) for row in connection.execute(statement, parameters, prepare=False)]


def count_backordered() -> Statement:
    """Return the statement that counts the orders of the `backordered` filter."""
    return _subquery("count_in_stages", {"backordered"}), {"stages": list(OPEN_STAGES)}


def _parameters(connection: Connection, criteria: OrderFilter, before: int | None) -> dict[str, Any]:
    """Return the filter values, with None for unused filters, and the positions that bound the period."""
    parameters = {
        **asdict(criteria),
        "backordered": criteria.backordered or None,
        "awaits_payment": criteria.awaits_payment or None,
        "before": before,
        "oldest": None,
    }
    if criteria.placed_from or criteria.placed_before:
        [(oldest, newest)] = connection.execute(_FRAGMENTS["period_positions"], parameters, prepare=False)
        parameters |= {"oldest": oldest, "before": newest + 1 if before is None else min(before, newest + 1)}
    return parameters


def _access_paths(filters: Mapping[str, Any], *, is_stuck: bool) -> Iterator[Sequence[Composed]]:
    if is_stuck:
        yield (
            _subquery("with_order_items", filters, **_LIVE_ITEMS),
            _subquery("with_live_items", filters, **_LIVE_ITEMS),
        )
    elif narrowest := next((name for name in ("order_ids", "customers") if name in filters), None):
        yield (_subquery("few", filters.keys() - {narrowest}, narrow=_CONDITIONS[narrowest]),)
    elif "sku" in filters:
        yield (_subquery("by_sku", filters.keys() - {"sku"}),)
    elif "prefix" in filters:
        narrow = _all_of({"prefix", "oldest", "before"} if "oldest" in filters else {"prefix"})
        yield (_subquery("latest", filters, narrow=narrow),)
        yield (_subquery("few", filters.keys() - {"prefix"}, narrow=narrow),)
    elif filters.keys() & {*_STATUSES, "backordered"} and not filters.keys() & _OWN_INDEXES:
        yield (_by_status(filters),)
    else:
        yield (_subquery("newest", filters),)


def _by_status(filters: Mapping[str, Any]) -> Composed:
    """Build a subquery on the status index."""
    possible = _BACKORDERED_STATUSES if "backordered" in filters else _STATUSES
    statuses = {
        name: Literal([value for value in values if filters.get(name, value) == value])
        for name, values in possible.items()
    }
    return _subquery("by_status", filters.keys() - _STATUSES, **statuses)


def _subquery(name: str, conditions: Iterable[str], **parts: Composable) -> Composed:
    return _FRAGMENTS[name].format(conditions=_all_of(conditions), **parts)


def _all_of(conditions: Iterable[str]) -> Composed:
    return SQL(" AND ").join([_CONDITIONS[key] for key in _CONDITIONS if key in conditions] or [SQL("true")])
