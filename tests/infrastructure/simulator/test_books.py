"""The simulator's books: those of former releases open, and the statement shows every movement of money."""

import sqlite3
from contextlib import closing

from orderwright.domain.outside import PaymentAuthorized, PaymentCaptured, PaymentRefunded
from orderwright.infrastructure.gateways.http import http_world
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.gateways.statement import pages_over_http
from tests.contracts.gateways import authorization, capture, refund
from tests.servers.simulator import Simulator

YOUNGER = ("refunds", "stand_downs", "picks")
"""Tables that the first release did not have."""


def test_books_of_the_first_release_open_and_go_on(simulator: Simulator) -> None:
    with closing(http_world(simulator.url, threads=1, deadline_s=10)) as world:
        captured = pay(world)
    simulator.stop()
    with closing(sqlite3.connect(simulator.ledger)) as books:
        for table in YOUNGER:
            books.execute(f"DROP TABLE {table}")
    simulator.restart()
    with closing(http_world(simulator.url, threads=1, deadline_s=10)) as world:
        assert isinstance(world.payments.refund(refund(captured, "o-1:refund", 300)), PaymentRefunded)
    assert simulator.summary()["refunded"] == {"EUR": 300}


def test_the_statement_shows_every_movement(simulator: Simulator) -> None:
    with closing(http_world(simulator.url, threads=1, deadline_s=10)) as world:
        world.payments.refund(refund(pay(world), "o-1:refund", 300))
    moved = [movement for page in pages_over_http(simulator.url, deadline_s=10) for movement in page]
    assert [(one.operation, one.key, one.amount.amount) for one in moved] == [
        ("authorize", "o-1:auth:1", 1000),
        ("capture", "o-1:cap", 1000),
        ("refund", "o-1:refund", 300),
    ]


def pay(world: GatewayRouter) -> tuple[str, str]:
    """The references of an authorization and of its capture."""
    held = world.payments.authorize(authorization("o-1"))
    assert isinstance(held, PaymentAuthorized)
    taken = world.payments.capture(capture(held.reference, "o-1:cap", 1000))
    assert isinstance(taken, PaymentCaptured)
    return held.reference, taken.reference
