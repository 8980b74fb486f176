"""The dashboard's search box.

A search term may be a customer's name or email address. The search form therefore uses POST, and only a term that
matched an ID or a tracking number appears in a URL.
"""

from contextlib import suppress
from dataclasses import replace

from orderwright.application.back_office.orders.order_list import MAX_TEXT_LENGTH
from orderwright.application.back_office.shipping.parcel_references import parse_reference
from orderwright.application.pipeline.order_views import order_exists
from orderwright.application.pipeline.queries.audit_log import EMAIL_SEARCH, NAME_SEARCH
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route

MAX_PSEUDONYMS = 40
"""Limit per search, because the URL lists them. A guest has a separate pseudonym for each order."""
MAX_EMAIL_LENGTH = 320


def search(context: RequestContext) -> Redirect:
    """Try the text as a barcode, an order ID, a parcel's reference, a number, a SKU, an ID prefix, and a customer."""
    text = context.request.form.get("search", "").strip()
    if not text:
        return Redirect("", "orders")
    if found := _exact_match(context, text) or _other_match(context, text):
        return found
    if context.has_role(Role.OPERATE):
        found = _by_email(context, text) if "@" in text else _by_name(context, text)
        return found or _not_found(
            "No order ID, tracking number or SKU matches your search, and no customer has this name."
        )
    if "@" in text:
        return _not_found("Searching by email address requires the operate role.")
    return _not_found("No order ID, tracking number or SKU matches your search.")


def find(context: RequestContext) -> Redirect:
    """Find orders by email address only."""
    return _by_email(context, context.request.form.get("email", "").strip())


def find_name(context: RequestContext) -> Redirect:
    """Find orders by the customer's name only, which can also be a SKU or the beginning of an order ID."""
    return _by_name(context, context.request.form.get("name", "").strip()) or _not_found("No customer has this name.")


def matching_lists(context: RequestContext, text: str) -> dict[str, Redirect]:
    """Return the lists that match the text as a SKU or an order ID prefix, by title."""
    queries, lists = context.runtime.queries, {}
    for spelling, encoded in _spellings(text).items():
        has_orders, is_prefix = queries.orders.models.on_primary().match_sku_and_prefix(encoded)
        if has_orders:
            lists[f"Orders with the SKU {spelling}"] = Redirect("", "orders", {"sku": spelling})
        if is_prefix:
            lists[f"Order IDs that start with {spelling}"] = Redirect("", "orders", {"id_prefix": spelling})
        if not has_orders and queries.stock.levels(sku=encoded, limit=1):
            lists[f"Stock of the SKU {spelling}"] = Redirect("", "stock", {"sku": spelling})
    return lists


def _exact_match(context: RequestContext, text: str) -> Redirect | None:
    queries = context.runtime.queries
    if parcel := queries.pick_list.scan(text):
        return Redirect("", "parcel_page", {"order_id": parcel[0], "number": parcel[1]})
    if len(queries.orders.by_shop_number(text)) > 1:  # one order's ID can be another order's number in the shop
        return None
    for spelling, encoded in _spellings(text).items():
        if order_exists(queries.event_log, encoded):
            return Redirect("", "order", {"order_id": spelling})
    return _referenced_parcel(context, text)


def _referenced_parcel(context: RequestContext, text: str) -> Redirect | None:
    """Find the parcel of a reference from the address export, such as `WEB-2001/P1`."""
    for spelling in _spellings(text):
        if reference := parse_reference(spelling):
            with suppress(CommandRefused):  # there is no such parcel
                parcel = context.runtime.queries.pick_list.parcel(parse_id(reference.order_id), reference.number)
                return Redirect("", "parcel_page", {"order_id": parcel.order_id, "number": parcel.parcel})
    return None


def _other_match(context: RequestContext, text: str) -> Redirect | None:
    """Open an order only if nothing else matches. Otherwise the user chooses from a list."""
    lists = list(matching_lists(context, text).values())
    if "@" not in text and (matches := context.runtime.queries.orders.search(text)).order_ids:
        if lists or len(matches.order_ids) > 1 or not matches.is_complete:
            return Redirect("", "orders", {"number": matches.term})
        return Redirect("", "order", {"order_id": decode_id(matches.order_ids[0])})
    if lists and "@" not in text and context.has_role(Role.OPERATE):
        return replace(lists[0], values={**lists[0].values, "term": text})  # the page offers `find_name`
    return lists[0] if lists else None


def _spellings(text: str) -> dict[str, str]:
    """Return the IDs that the user may mean, with their encoded forms."""
    spellings = {}
    for spelling in (text, text.upper(), text.removeprefix("#")):
        with suppress(CommandRefused):  # not a valid ID
            spellings[spelling] = parse_id(spelling)
    return spellings


def _by_email(context: RequestContext, email: str) -> Redirect:
    """The result reveals who is a customer, so the search is recorded in the access log."""
    if not email or len(email) > MAX_EMAIL_LENGTH:
        raise CommandRefused("must be a complete email address", field="email")
    context.runtime.web_users().log_data_access(context.user.actor, [EMAIL_SEARCH])
    pseudonyms = context.runtime.queries.orders.customers_by_email(email)[:MAX_PSEUDONYMS]
    if not pseudonyms:
        return _not_found("No orders found for this email address.")
    return Redirect("Showing orders for this email address.", "orders", {"customer": ",".join(pseudonyms)})


def _by_name(context: RequestContext, text: str) -> Redirect | None:
    """Log the search without its text. The result shows names, because staff must tell the matches apart."""
    context.runtime.web_users().log_data_access(context.user.actor, [NAME_SEARCH])
    pseudonyms = context.runtime.queries.orders.customers_by_name(text[:MAX_TEXT_LENGTH], MAX_PSEUDONYMS + 1)
    if not pseudonyms:
        return None
    values = {"customer": ",".join(pseudonyms[:MAX_PSEUDONYMS]), "reveal": None if context.shows_personal_data() else 1}
    if len(pseudonyms) > MAX_PSEUDONYMS:
        message = f"Only the newest {MAX_PSEUDONYMS} matching customers are listed. Try the full name or email address."
        return Redirect(message, "orders", values, is_warning=True)
    return Redirect("Showing the orders of customers with this name.", "orders", values)


def _not_found(message: str) -> Redirect:
    return Redirect(message, "search_help", is_warning=True)


ROUTES = (
    Route("/search", "search", Role.LOOK, search, "POST"),
    Route("/search-help", "search_help", Role.LOOK, lambda _context: Page("search.html")),
    Route("/find", "find", Role.OPERATE, find, "POST"),
    Route("/find-name", "find_name", Role.OPERATE, find_name, "POST"),
)
