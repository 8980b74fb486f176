"""The shop connector's queries find the orders that the projector has not read."""

from contextlib import closing

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.shops import PostgresShops
from tests.kit.domain.example_order import make_shop, place
from tests.kit.event_histories import store_events
from tests.kit.orders import an_order


def test_the_unshipped_orders_include_unprojected_orders_unless_they_are_closed(database):
    shop = make_shop()
    place(shop)
    shop.run_until_idle()
    store_events(database, [*shop.appended, ("order-o2", an_order(order_id="o2"))])
    with closing(Database(database, size=1)) as pool:
        assert PostgresShops(pool).unshipped_orders() == ["o2"]
