"""Join the routes that each feature declares, and build the map from URLs to route names."""

from werkzeug.routing import BaseConverter, Map, Rule

from orderwright.entrypoints.web.dashboard import (
    carrier_portal,
    custom_steps,
    customer_contact,
    customer_link,
    dead_letters,
    departure_answers,
    incoming_stock,
    needs_attention,
    order_edit,
    order_list,
    order_texts,
    orders,
    outgoing_webhooks,
    overdue_parcels,
    packing,
    payment_corrections,
    pipeline_overview,
    products,
    record_payments,
    refunds,
    reports,
    reservations,
    returns,
    search,
    settings_and_users,
    shipping,
    shop_orders,
    stock,
    stock_history,
)


class OrderIdConverter(BaseConverter):
    """Matches an order ID, which may contain slashes."""

    regex = ".+"
    part_isolating = False


ROUTES = (
    *needs_attention.ROUTES,
    *overdue_parcels.ROUTES,
    *departure_answers.ROUTES,
    *order_list.ROUTES,
    *record_payments.ROUTES,
    *payment_corrections.ROUTES,
    *search.ROUTES,
    *orders.ROUTES,
    *refunds.ROUTES,
    *order_edit.ROUTES,
    *shop_orders.ROUTES,
    *customer_contact.ROUTES,
    *order_texts.ROUTES,
    *customer_link.ROUTES,
    *shipping.ROUTES,
    *carrier_portal.ROUTES,
    *packing.ROUTES,
    *returns.ROUTES,
    *custom_steps.ROUTES,
    *dead_letters.ROUTES,
    *pipeline_overview.ROUTES,
    *products.ROUTES,
    *stock.ROUTES,
    *stock_history.ROUTES,
    *incoming_stock.ROUTES,
    *reservations.ROUTES,
    *reports.ROUTES,
    *outgoing_webhooks.ROUTES,
    *settings_and_users.ROUTES,
)
BY_NAME = {route.name: route for route in ROUTES}
PUBLIC_ROUTES = ("home", "sign_in", "sign_out", "static")
"""Routes that need no authentication."""
URL_MAP = Map(
    [
        Rule("/", endpoint="home", methods=["GET"]),
        Rule("/sign-in", endpoint="sign_in", methods=["GET", "POST"]),
        Rule("/sign-out", endpoint="sign_out", methods=["POST"]),
        Rule("/static/<name>", endpoint="static", methods=["GET"]),
        *(Rule(route.path, endpoint=route.name, methods=[route.method]) for route in ROUTES),
    ],
    converters={"key": OrderIdConverter},
    merge_slashes=False,
)
