"""Fixtures that connect the in-process pipeline to a fake shop of each platform."""

from contextlib import ExitStack

import pytest

from orderwright.entrypoints.testing.fixtures import orderwright_template  # noqa: F401
from tests.servers.shopify import FakeShopify
from tests.servers.woocommerce import FakeWooCommerce
from tests.shops.connected_shop import ConnectedShop

FAKES = {"woocommerce": FakeWooCommerce, "shopify": FakeShopify}


@pytest.fixture(scope="session")
def orderwright_server(postgres_server):
    return postgres_server.dsn


@pytest.fixture(params=FAKES)
def platform(request):
    return request.param


@pytest.fixture
def connect(platform, orderwright_server, orderwright_template, tmp_path):  # noqa: F811
    """Return a factory for a shop that sells 20 cups and 20 packs of tea, as the warehouse has them."""
    with ExitStack() as stack:

        def build(*, start=True, settings=None, live=False, **options):
            fake = FAKES[platform](live=live)
            stack.callback(fake.close)
            shop = ConnectedShop(fake, orderwright_server, orderwright_template, stack)
            shop.open({"data_dir": tmp_path, **(settings or {})}, options)
            for sku, price in (("CUP", 995), ("TEA", 499)):
                fake.add_product(sku, price=price, stock=20)
                shop.pipeline.receive_stock(sku, 20)
            if start:
                shop.sync(since=shop.start)
            return shop

        yield build
