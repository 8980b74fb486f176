"""Following the stock of a large catalog costs no requests while nothing changes."""

import pytest

from tests.kit.shop.connected import STAFF

LISTING = 2  # WooCommerce lists the orders and the trash, and Shopify the orders and the fulfillment orders


@pytest.mark.parametrize("products", [300, pytest.param(10_000, marks=pytest.mark.night)])
def test_a_pass_without_changes_makes_no_more_requests_than_without_the_setting(connect, products):
    def requests_of_a_pass():
        shop.advance(120)
        before = shop.fake.request_count
        assert shop.sync() == []
        return shop.fake.request_count - before

    shop = connect(settings=STAFF, start=False, publish_stock=True, follow_stock=True)
    for number in range(products - 2):
        shop.fake.add_product(f"P{number}", stock=None if number % 4 == 0 else number % 9)
    assert len(shop.sync(since=shop.start)) == products - 2
    following = requests_of_a_pass()
    shop.open(shop.values, shop.options | {"follow_stock": False})
    requests_of_a_pass()  # a new process may first log in
    publishing = requests_of_a_pass()
    print(f"requests with {products} products: {following} with follow_stock, {publishing} without")  # noqa: T201
    assert following <= publishing <= products // 99 + 1 + LISTING
