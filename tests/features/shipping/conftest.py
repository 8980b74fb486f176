"""The fixture `open_shop`, whose shops must satisfy the independent checker and reconciliation."""

import pytest

from tests.kit.shop.shop import Shop


@pytest.fixture
def open_shop():
    shops = []

    def open_shop(*entries, **settings):
        shops.append(Shop.with_warehouses(*entries, **settings))
        return shops[-1]

    yield open_shop
    for shop in shops:
        shop.close()
        assert shop.violations() == []
