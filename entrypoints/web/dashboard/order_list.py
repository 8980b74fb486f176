"""The list of orders: the filters of `orderwright orders list` are in its address."""

from typing import Any

from orderwright.application.projections.read_models import OrderFilter
from orderwright.application.queries.labels import format_money
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import HoldReason
from orderwright.entrypoints.web.dashboard.forms import key
from orderwright.entrypoints.web.dashboard.labels import FULFILLMENTS, PAYMENTS, STAGES
from orderwright.entrypoints.web.dashboard.request_context import Done, Page, RequestContext

SHOWN = 50
CUSTOMERS = 40
"""Of one address: a guest has a pseudonym for each order."""
LONGEST_EMAIL = 320
FILTERS = {"stage": STAGES, "payment": PAYMENTS, "fulfillment": FULFILLMENTS, "hold": HoldReason}
_POSITION = 18


def listed(visit: RequestContext) -> Page:
    """The newest first, with what keeps each of them from moving."""
    wanted: dict[str, Any] = {name: _one_of(visit, name) for name in FILTERS}
    asked = {**wanted, **{name: visit.asked(name) for name in ("begins", "article", "customer", "stuck")}}
    if asked["begins"]:
        wanted["prefix"] = keys.encode_id(asked["begins"][: keys.LONGEST])
    if asked["article"]:
        wanted["article"] = key(asked["article"], "article")
    if asked["customer"]:
        wanted["customers"] = asked["customer"].split(",")
    wanted["stuck"] = asked["stuck"] is not None
    queries = visit.desk.runtime.queries
    found = list(queries.orders.find(OrderFilter(**wanted), limit=SHOWN, before=_before(visit)))
    rows = [(order.summary, order.stuck, format_money(order.summary.total, order.summary.currency)) for order in found]
    kept = {name: value for name, value in asked.items() if value}
    following = {**kept, "before": found[-1].summary.placed_position} if len(found) == SHOWN else None
    data = {"rows": rows, "asked": asked, "filters": FILTERS, "following": following}
    return Page("orders.html", {**data, "behind_s": queries.pipeline.behind_s()})


def find(visit: RequestContext) -> Done:
    """The orders of whoever ordered with an e-mail address. Only pseudonyms get into the address of the page, and so into logs.

    To ask is to learn who is a customer, so it is recorded.
    """
    email = visit.request.form.get("email", "").strip()
    if not email or len(email) > LONGEST_EMAIL:
        raise CommandRefused("write the whole address", field="email")
    visit.desk.users.note_openings(visit.visitor.by, ["orders by e-mail address"])
    found = visit.desk.runtime.queries.orders.customers_by_email(email)[:CUSTOMERS]
    if not found:
        return Done("Nobody has ordered with this address.", "orders")
    return Done("These were ordered with this address.", "orders", {"customer": ",".join(found)})


def _one_of(visit: RequestContext, name: str) -> str | None:
    value = visit.asked(name)
    if value is not None and value not in [str(one) for one in FILTERS[name]]:
        raise CommandRefused(f"there is no {name} {value[:40]!a}")
    return value


def _before(visit: RequestContext) -> int | None:
    before = visit.asked("before")
    return int(before) if before and before.isascii() and before.isdecimal() and len(before) <= _POSITION else None
