"""The simulator's ledger: compatibility with earlier releases, and the transaction list."""

import sqlite3
from contextlib import closing
from datetime import timedelta

from orderwright.domain.outside import PaymentAuthorized, PaymentCaptured, PaymentRefunded
from orderwright.infrastructure.gateways.payment_ledger import fetch_ledger_pages
from orderwright.infrastructure.gateways.router import GatewayRouter
from tests.kit.contracts.gateways import authorization, capture, refund
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.servers.simulator import Simulator

NEWER_TABLES = ("refunds", "stand_downs", "boxes", "pick_plans", "picks")
"""Tables that the first release did not have."""


def test_ledger_of_the_first_release_is_upgraded(simulator: Simulator) -> None:
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        captured = pay(gateways)
    simulator.stop()
    with closing(sqlite3.connect(simulator.ledger)) as ledger:
        for table in NEWER_TABLES:
            ledger.execute(f"DROP TABLE {table}")
    simulator.restart()
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        assert isinstance(gateways.payments.refund(refund(captured, "o-1:refund", 300)), PaymentRefunded)
    assert simulator.summary()["refunded"] == {"EUR": 300}


def test_transaction_list_includes_every_payment_operation(simulator: Simulator) -> None:
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        gateways.payments.refund(refund(pay(gateways), "o-1:refund", 300))
    movements = [movement for page in fetch_ledger_pages(simulator.url, deadline_s=10) for movement in page]
    assert [(movement.operation, movement.key, movement.amount.amount) for movement in movements] == [
        ("authorize", "o-1:auth:1", 1000),
        ("capture", "o-1:cap", 1000),
        ("refund", "o-1:refund", 300),
    ]
    for since, expected in ((movements[0].at, movements), (movements[-1].at + timedelta(seconds=1), [])):
        pages = fetch_ledger_pages(simulator.url, deadline_s=10, since=since)
        assert [movement for page in pages for movement in page] == expected


def pay(gateways: GatewayRouter) -> tuple[str, str]:
    """Authorize and capture a payment, and return both references."""
    authorized = gateways.payments.authorize(authorization("o-1"))
    assert isinstance(authorized, PaymentAuthorized)
    captured = gateways.payments.capture(capture(authorized.reference, "o-1:cap", 1000))
    assert isinstance(captured, PaymentCaptured)
    return authorized.reference, captured.reference
