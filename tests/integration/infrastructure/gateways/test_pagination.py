"""A provider's list that never ends is an error, and never counts as complete."""

import json
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from itertools import cycle, islice
from types import SimpleNamespace

import pytest

from orderwright import adapters
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.user_calls.adapter_proxy import AdapterProxy
from orderwright.domain.errors import Incident, Transient
from orderwright.infrastructure.gateways.custom_providers import describe
from orderwright.infrastructure.gateways.easypost import client as easypost
from orderwright.infrastructure.gateways.easypost.label_history import ShipmentLinker
from orderwright.infrastructure.gateways.in_memory_shipment_ids import MemoryShipments
from orderwright.infrastructure.gateways.payment_ledger import fetch_ledger_pages
from orderwright.infrastructure.gateways.stripe import client as stripe
from orderwright.infrastructure.gateways.stripe.objects import Page, Refund
from orderwright.infrastructure.shops.platform import ShopContext
from orderwright.infrastructure.shops.shopify import client as shopify
from orderwright.infrastructure.shops.woocommerce import client as woocommerce
from tests.kit.servers.scripted_server import http_response, scripted_server

NOW = datetime.now(UTC)
ENDLESS = "does not end|announced another page"
PROVIDER = adapters.Provider(name="acme", service="payment", build=id, checkout_prefixes=(), listing=lambda own: own)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def serve(stack, *pages):
    """Return the URL of a server that repeats these pages. It stops answering after 50 requests."""
    bodies = islice(cycle(pages), 50)

    def script(peer):
        for body in bodies:
            peer.read_request()
            peer.send(http_response(json.dumps(body).encode(), more="date: Wed, 30 Dec 2026 08:00:00 GMT\r\n"))

    return stack.enter_context(scripted_server(script)).url


def custom_listing(pages):
    adapter = SimpleNamespace(pages=lambda *_: pages, changed_pages=lambda *_: pages)
    return describe("payment", f"{__name__}:PROVIDER").listing(AdapterProxy(adapter))


def payment(reference):
    amounts = {"currency": "EUR", "capturable": 0, "captured": 0, "refunded": 0}
    return adapters.ProviderPayment(reference=reference, order_id="", disputed=False, at=NOW, **amounts)


def test_a_ledger_whose_cursors_form_a_cycle_fails(stack):
    url = serve(stack, {"movements": [], "next": "a"}, {"movements": [], "next": "b"})
    with pytest.raises(Transient, match=ENDLESS):
        list(fetch_ledger_pages(url, deadline_s=5))


@pytest.mark.parametrize("size", [0, 1])
def test_a_stripe_list_that_always_has_more_fails(stack, size):
    refund = {"id": "re_1", "object": "refund", "amount": 1, "currency": "eur", "status": "succeeded", "created": 1}
    url = serve(stack, {"object": "list", "data": [refund] * size, "has_more": True})
    client = stack.enter_context(closing(stripe.Client("sk_test_1", base_url=url, threads=1, deadline_s=5)))
    with pytest.raises(Transient, match=ENDLESS):
        list(client.list("refunds", Page[Refund], {}))


@pytest.mark.parametrize("size", [0, 1])
def test_an_easypost_list_that_always_has_more_fails(stack, monkeypatch, size):
    monkeypatch.setattr("orderwright.infrastructure.gateways.easypost.label_history.RETRY_DELAYS_S", ())
    url = serve(
        stack,
        {"shipments": [{"id": "shp_1", "postage_label": None, "created_at": NOW.isoformat()}] * size, "has_more": True},
    )
    client = stack.enter_context(closing(easypost.Client("EZTK" + "1" * 54, base_url=url, connections=1, timeout_s=5)))
    linker = ShipmentLinker(client, MemoryShipments())
    with pytest.raises(Transient, match=ENDLESS):
        list(linker.link_all(NOW))
    with pytest.raises(Transient, match=ENDLESS):
        any(linker.link_next_page(NOW, NOW) for _ in range(10))


def test_a_woocommerce_list_that_ignores_the_offset_fails(stack):
    url = serve(stack, [{"id": number} for number in range(1, 101)])
    settings = ShopSettings(platform="woocommerce", url=url, key="key", secret="secret")
    with pytest.raises(Transient, match=ENDLESS):
        list(woocommerce.Client(ShopContext("main", settings, stack)).all("/orders"))


def test_a_shopify_list_whose_cursors_form_a_cycle_fails(stack):
    pages = [{"nodes": [1], "pageInfo": {"hasNextPage": True, "endCursor": cursor}} for cursor in "ab"]
    url = serve(stack, *[{"data": {"orders": page}} for page in pages])
    client = shopify.Client(ShopContext("main", ShopSettings(platform="shopify", url=url, token="token"), stack))
    with pytest.raises(Transient, match=ENDLESS):
        list(client.pages("query", int, "", str))


@pytest.mark.parametrize("page", [[], [payment("pay_1")]], ids=["empty", "repeated"])
def test_an_endless_custom_listing_fails(page):
    listing = custom_listing([page] * 20_000)
    for pages in (listing.pages(None), listing.changed_pages(NOW, ())):
        with pytest.raises(Transient, match=ENDLESS):
            list(pages)


def test_a_long_custom_listing_may_have_empty_pages():
    pages = [page for number in range(11_000) for page in ([], [payment(str(number))])]
    assert list(custom_listing(pages).pages(None)) == pages


def test_a_wrong_payment_in_a_custom_listing_is_named():
    with pytest.raises(Incident, match=r"\.pages returned .*\[0\]\.reference must be str, not int"):
        list(custom_listing([[payment(7)]]).pages(None))
