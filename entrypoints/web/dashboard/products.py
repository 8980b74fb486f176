"""Products in the dashboard's forms: their names, suggestions while the user types, and the check for unknown SKUs."""

from dataclasses import replace

import orjson
from werkzeug import Response

from orderwright.application.back_office.orders.order_detail import OrderDetail
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import RequestContext, Route

MAX_SUGGESTIONS = 10
_ACCEPTED = "accepted:"


def suggestions(context: RequestContext) -> Response:
    """Return the products whose SKU or name matches the parameter `text`, as JSON."""
    text = context.query_param("text")
    products = context.runtime.queries.products.suggest(text, MAX_SUGGESTIONS) if text else []
    return Response(orjson.dumps([product._asdict() for product in products]), mimetype="application/json")


def with_names(context: RequestContext, order: OrderDetail) -> OrderDetail:
    """Return the order with product names for the lines that have none."""
    [view] = context.runtime.queries.products.named([order.view])
    return replace(order, view=view)


def require_known_skus(context: RequestContext) -> None:
    """Refuse a form with an unknown SKU, unless the user has accepted exactly that spelling as a new one.

    The macro `sku` pairs each field NAME with a field `accepted:NAME`. A program that omits it gets no check.
    """
    form = context.request.form
    for key, accepted in form.items():
        if key.startswith(_ACCEPTED):
            sku = form.get(key.removeprefix(_ACCEPTED), "").strip()
            if sku != accepted and unknown_sku(context, sku):
                raise CommandRefused("correct the unknown SKU, or mark it as new")


def require_name(context: RequestContext, order_id: str, sku_field: str, name_field: str) -> None:
    """Ask for the name of a product that the shop's product data lacks, unless the order's lines have no names either.

    As with `require_known_skus`, a program that omits the field `accepted:NAME` gets no check.
    """
    form = context.request.form
    sku = form.get(sku_field, "").strip()
    if not sku or form.get(name_field, "").strip() or _ACCEPTED + sku_field not in form:
        return
    products = context.runtime.queries.products
    view = context.order_view(order_id)
    own = {decode_id(line.sku) for line in view.placed.lines_by_number().values() if line.name}
    if not own or sku in own or products.catalog_names([encode_id(sku)]):
        return
    reason = f"{sku} has no name yet; enter the name for emails and the packing slip"
    if other := products.names([sku], view.placed.language).get(sku):
        reason += f'. Another order calls it "{other}"; leave out any text of that customer'
    raise CommandRefused(reason, field=name_field)


def unknown_sku(context: RequestContext, text: str) -> str:
    """Return the message for an unknown SKU, or "". An empty or malformed field is left to the view."""
    try:
        sku = validate_id(text)
    except CommandRefused:
        return ""
    return context.runtime.queries.products.unknown([sku]).get(sku, "")


ROUTES = (Route("/products", "products", Role.LOOK, suggestions),)
