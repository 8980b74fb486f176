"""Dashboard URL routes and the role that each requires. All changes use POST."""

from collections.abc import Callable
from typing import NamedTuple

from werkzeug.routing import BaseConverter, Map, Rule

from orderwright.entrypoints.web.dashboard import (
    admin,
    dead_letters,
    dlq_bulk,
    order_actions,
    order_detail,
    order_list,
    pipeline,
    stock,
    warehouse,
)
from orderwright.entrypoints.web.dashboard.request_context import ViewResult
from orderwright.entrypoints.web.dashboard.roles import Role

LOOK, OPERATE, ADMINISTER = Role


class Route(NamedTuple):
    """A route. `view` receives a `RequestContext` and the path parameters."""

    path: str
    name: str
    required_role: Role
    view: Callable[..., ViewResult]
    method: str = "GET"


class OrderIdConverter(BaseConverter):
    """Matches an order ID, which may contain slashes."""

    regex = ".+"
    part_isolating = False


ROUTES = (
    Route("/orders", "orders", LOOK, order_list.index),
    Route("/find", "find", OPERATE, order_list.find, "POST"),
    Route("/order/<key:order_id>", "order", LOOK, order_detail.show),
    Route("/hold/<key:order_id>", "hold", OPERATE, order_actions.hold, "POST"),
    Route("/release/<key:order_id>", "release", OPERATE, order_actions.release, "POST"),
    Route("/cancel/<key:order_id>", "cancel", OPERATE, order_actions.cancel, "POST"),
    Route("/refund/<key:order_id>", "refund", OPERATE, order_actions.refund, "POST"),
    Route("/collect/<key:order_id>", "collect", OPERATE, order_actions.collect, "POST"),
    Route("/address/<key:order_id>", "address", OPERATE, order_actions.address, "POST"),
    Route("/parcel/<int:number>/<key:order_id>", "parcel", OPERATE, order_actions.parcel, "POST"),
    Route("/warehouse", "warehouse", LOOK, warehouse.index),
    Route("/slips", "slips", OPERATE, warehouse.slips),
    Route("/slip/<int:number>/<key:order_id>", "slip", OPERATE, warehouse.slip),
    Route("/shipped/<int:number>/<key:order_id>", "shipped", OPERATE, warehouse.shipped, "POST"),
    Route("/short/<int:number>/<key:order_id>", "short", OPERATE, warehouse.short, "POST"),
    Route("/dead-letters", "dead_letters", LOOK, dead_letters.index),
    Route("/dead-letters", "dead_letters_bulk", ADMINISTER, dlq_bulk.process_batch, "POST"),
    Route("/dead-letter/<int:letter_id>", "dead_letter", LOOK, dead_letters.show),
    Route("/retry/<int:letter_id>", "retry", OPERATE, dead_letters.retry, "POST"),
    Route("/discard/<int:letter_id>", "discard", OPERATE, dead_letters.discard, "POST"),
    Route("/restore/<int:letter_id>", "restore", OPERATE, dead_letters.restore, "POST"),
    Route("/resolve/<int:letter_id>", "resolve", OPERATE, dead_letters.resolve, "POST"),
    Route("/pipeline", "pipeline", LOOK, pipeline.show),
    Route("/stock", "stock", LOOK, stock.index),
    Route("/settings", "settings", LOOK, admin.settings),
    Route("/users", "users", ADMINISTER, admin.users_and_audit_log),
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
