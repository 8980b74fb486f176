"""A restart looks like a disk snapshot, so a worker looks up the calls of an order whose keys may have expired."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from orderwright.domain.errors import LookupNotOffered
from orderwright.domain.outside import AuthorizePayment, BuyLabel, CapturePayment
from orderwright.infrastructure.gateways.router import GatewayRouter
from tests.kit.orders import an_order
from tests.kit.shop.pipeline import drive, order_placed_request


def ship_an_order_from_before_the_restart(shop, *, age):
    """Return whether the worker looked up each attempt to authorize, buy a label and capture."""
    [(started_at,)] = shop.store.sql("SELECT pg_postmaster_start_time()")
    shop.receive("cup")
    shop.receive("pot")
    clock = SimpleNamespace(now=lambda: started_at - age)
    shop.store.append([order_placed_request(an_order(order_id="waiting"), clock, shop.policy)])
    shop.worker()
    drive(shop, lambda: shop.closed("waiting"), wake_ready_jobs=True)
    kinds = (AuthorizePayment, BuyLabel, CapturePayment)
    return [inquired for kind in kinds for _, inquired in shop.world.requests(kind)]


def test_a_recent_order_needs_no_lookup(shop):
    assert ship_an_order_from_before_the_restart(shop, age=timedelta(hours=1)) == [False] * 3


def test_each_call_of_an_old_order_starts_with_a_lookup(shop):
    assert ship_an_order_from_before_the_restart(shop, age=timedelta(days=2)) == [True] * 3


@pytest.mark.parametrize(
    "error", [AttributeError(name="inquire"), NotImplementedError(), LookupNotOffered("status 501")], ids=repr
)
def test_an_old_order_ships_through_services_without_lookups(shop, monkeypatch, error):
    def inquire(_self, request):
        if isinstance(request, AuthorizePayment | BuyLabel | CapturePayment):
            raise error

    monkeypatch.setattr(GatewayRouter, "inquire", inquire)
    assert ship_an_order_from_before_the_restart(shop, age=timedelta(days=2)) == [True, False] * 3
