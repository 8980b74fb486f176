"""Every address, and what a person must be allowed to do there. Whatever changes something is sent by a form."""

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
from orderwright.entrypoints.web.dashboard.request_context import Answer
from orderwright.entrypoints.web.dashboard.roles import Role

LOOK, OPERATE, ADMINISTER = Role


class Route(NamedTuple):
    """`view` gets a `Visit` and the parts of the address."""

    path: str
    name: str
    needs: Role
    view: Callable[..., Answer]
    method: str = "GET"


class Key(BaseConverter):
    """The key of an order, which may hold slashes."""

    regex = ".+"
    part_isolating = False


ROUTES = (
    Route("/orders", "orders", LOOK, order_list.listed),
    Route("/find", "find", OPERATE, order_list.find, "POST"),
    Route("/order/<key:order_id>", "order", LOOK, order_detail.shown),
    Route("/hold/<key:order_id>", "hold", OPERATE, order_actions.hold, "POST"),
    Route("/release/<key:order_id>", "release", OPERATE, order_actions.release, "POST"),
    Route("/cancel/<key:order_id>", "cancel", OPERATE, order_actions.cancel, "POST"),
    Route("/refund/<key:order_id>", "refund", OPERATE, order_actions.refund, "POST"),
    Route("/collect/<key:order_id>", "collect", OPERATE, order_actions.collect, "POST"),
    Route("/address/<key:order_id>", "address", OPERATE, order_actions.address, "POST"),
    Route("/parcel/<int:number>/<key:order_id>", "parcel", OPERATE, order_actions.parcel, "POST"),
    Route("/warehouse", "warehouse", LOOK, warehouse.listed),
    Route("/slips", "slips", OPERATE, warehouse.slips),
    Route("/slip/<int:number>/<key:order_id>", "slip", OPERATE, warehouse.slip),
    Route("/shipped/<int:number>/<key:order_id>", "shipped", OPERATE, warehouse.shipped, "POST"),
    Route("/short/<int:number>/<key:order_id>", "short", OPERATE, warehouse.short, "POST"),
    Route("/letters", "letters", LOOK, dead_letters.listed),
    Route("/letters", "all_letters", ADMINISTER, dlq_bulk.decide, "POST"),
    Route("/letter/<int:letter_id>", "letter", LOOK, dead_letters.shown),
    Route("/retry/<int:letter_id>", "retry", OPERATE, dead_letters.retry, "POST"),
    Route("/discard/<int:letter_id>", "discard", OPERATE, dead_letters.discard, "POST"),
    Route("/restore/<int:letter_id>", "restore", OPERATE, dead_letters.restore, "POST"),
    Route("/conclude/<int:letter_id>", "conclude", OPERATE, dead_letters.conclude, "POST"),
    Route("/pipeline", "pipeline", LOOK, pipeline.shown),
    Route("/stock", "stock", LOOK, stock.listed),
    Route("/settings", "settings", LOOK, admin.settings),
    Route("/people", "people", ADMINISTER, admin.people),
)
BY_NAME = {route.name: route for route in ROUTES}
FOR_ALL = ("home", "sign_in", "sign_out", "static")
"""What `app` answers itself, for whoever comes."""
MAP = Map(
    [
        Rule("/", endpoint="home", methods=["GET"]),
        Rule("/sign-in", endpoint="sign_in", methods=["GET", "POST"]),
        Rule("/sign-out", endpoint="sign_out", methods=["POST"]),
        Rule("/static/<name>", endpoint="static", methods=["GET"]),
        *(Rule(route.path, endpoint=route.name, methods=[route.method]) for route in ROUTES),
    ],
    converters={"key": Key},
    merge_slashes=False,
)
