"""Which orders are listed, and by which index they are found.

The planner knows how many orders have a status, and not that all of them may be old; so what narrows the list most decides the way, and
the rest is looked up in the rows that it leads to. The statements are in `queries/order_list.sql`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict
from typing import Any

from psycopg.sql import SQL, Composable, Composed, Literal

from orderwright.application.projections.order_stages import FULFILLMENTS, OPEN, PAYMENTS, STAGES
from orderwright.application.projections.read_models import OrderFilter
from orderwright.infrastructure.postgres.queries import load

MANY = 20_000
"""Where more orders than that have a number that begins like this, a page of them may be among the newest."""
LOOKED_THROUGH = 10_000
"""So many of the newest are looked through for them."""


_FRAGMENTS: Mapping[str, SQL] = {name: SQL(text.decode()) for name, text in load("order_list").items()}
_CONDITIONS: Mapping[str, SQL] = {
    "before": SQL("s.placed_position < %(before)s"),
    "stage": SQL("s.stage = %(stage)s"),
    "payment": SQL("s.payment = %(payment)s"),
    "fulfillment": SQL("s.fulfillment = %(fulfillment)s"),
    "hold": SQL("s.holds <> '{}' AND %(hold)s = ANY (s.holds)"),
    "prefix": SQL("s.order_id >= %(prefix)s AND s.order_id < %(prefix)s || '~'"),  # greater than any sign of a key
    "customers": SQL("s.customer_id = ANY (%(customers)s::text[])"),
    "article": SQL(  # looked up for each order, and not joined with all that have it
        "(SELECT true FROM order_articles_v1 a WHERE a.sku = %(article)s AND a.placed_position = s.placed_position)"
    ),
}
_STATUSES: Mapping[str, Sequence[str]] = {"payment": PAYMENTS, "fulfillment": FULFILLMENTS, "stage": STAGES}

Statement = tuple[Composed, Mapping[str, Any]]


def statements(wanted: OrderFilter, *, limit: int, before: int | None, stalled: bool) -> Iterator[Statement]:
    """The list with its arguments. Where there is a second one, it counts if the first does not fill a page."""
    asked = {**asdict(wanted), "before": before}
    given = {name: asked[name] for name in _CONDITIONS if asked[name] is not None}
    arguments = {**asked, "limit": limit, "stalled": stalled, "many": MANY, "looked_through": LOOKED_THROUGH}
    for ways in _ways(given, is_stuck=wanted.stuck):
        yield (
            _FRAGMENTS["page"].format(ways=SQL("\nUNION\n").join(ways), is_stopped=_FRAGMENTS["is_stopped"]),
            arguments,
        )


def _ways(given: Mapping[str, Any], *, is_stuck: bool) -> Iterator[Sequence[Composed]]:
    if is_stuck:
        held, unpaid = _by_status(given, stage=["held"]), _by_status(given, stage=OPEN, payment=["unpaid"])
        yield held, unpaid, _way("stopped", given, is_stopped=_FRAGMENTS["is_stopped"])
    elif "customers" in given:
        yield (_way("few", given.keys() - {"customers"}, narrow=_CONDITIONS["customers"]),)
    elif "article" in given:
        yield (_way("by_article", given.keys() - {"article"}),)
    elif "prefix" in given:
        yield (_way("latest", given, narrow=_CONDITIONS["prefix"]),)
        yield (_way("few", given.keys() - {"prefix"}, narrow=_CONDITIONS["prefix"]),)
    elif given.keys() & _STATUSES and "hold" not in given:
        yield (_by_status(given),)
    else:
        yield (_way("newest", given),)


def _by_status(given: Mapping[str, Any], **possible: Sequence[str]) -> Composed:
    """`possible`: which statuses an order may have, where not all of them."""
    some = {
        name: Literal([value for value in possible.get(name, values) if given.get(name, value) == value])
        for name, values in _STATUSES.items()
    }
    return _way("by_status", given.keys() - _STATUSES, **some)


def _way(name: str, conditions: Iterable[str], **parts: Composable) -> Composed:
    wanted = [_CONDITIONS[one] for one in _CONDITIONS if one in conditions]
    return _FRAGMENTS[name].format(conditions=SQL(" AND ").join(wanted or [SQL("true")]), **parts)
