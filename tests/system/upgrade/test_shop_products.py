"""Continue with the products, stock and open orders that release 0.6.0 stored for a shop with `follow_stock`."""

import json
import shlex
from contextlib import ExitStack, closing

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.intake.outcomes import AlreadyKnown
from tests.kit.fixtures.shops import FAKES
from tests.kit.orders import order_document
from tests.kit.program import Program
from tests.kit.shop.connected import STAFF, ConnectedShop
from tests.kit.shop.stock_history import follow, on_hand
from tests.system.upgrade.releases import RELEASE_0_6_0, RELEASE_0_7_0, checkout_release

pytestmark = pytest.mark.night
OPTIONS = {"follow_stock": True, "publish_stock": True}


class OlderShop(ConnectedShop):
    """An earlier release works on the database until `upgrade`."""

    def __init__(self, fake, server, folder, stack, release=RELEASE_0_6_0):
        super().__init__(fake, server, "template0", stack)
        self.folder = folder
        shops = json.dumps({"main": fake.settings() | OPTIONS})
        self.environment = {"DATABASE_URL": self.url, "ORDERWRIGHT_SHOPS": shops}
        self.release = checkout_release(release, folder / "old", self.environment)
        assert self.release.call("migrate", "up").code == 0

    def sync_before_upgrade(self):
        return self.release.call(*shlex.split(f"shops sync main --since {self.start:%F}"))

    def upgrade(self):
        assert Program(self.folder, self.environment).call("migrate", "up").code == 0
        self.open({"data_dir": self.folder, **STAFF}, OPTIONS)
        self.advance(90_000)  # the connector reads every open order again


@pytest.fixture
def shop(request, postgres_server, tmp_path):
    with closing(FAKES[request.param](live=True)) as fake, ExitStack() as stack:
        yield OlderShop(fake, postgres_server.dsn, tmp_path, stack)


@pytest.mark.parametrize("shop", ["woocommerce"], indirect=True)
def test_the_parent_takes_over_from_its_variations_and_each_unit_counts_once(shop):
    fake = shop.fake
    fake.add_product("SHIRT", stock=30)
    for name in ("SHIRT-S", "SHIRT-M"):
        fake.add_variant(name, stock=None)
    fake.set_sku("SHIRT-S", "")
    paid = fake.checkout({"SHIRT-S": 2, "SHIRT-M": 1})
    unpaid = fake.checkout({"SHIRT-S": 4}, paid=False)
    cancelled = fake.checkout({"SHIRT-M": 5})
    sold = fake.sell_at_counter({"SHIRT-M": 1})
    assert shop.sync_before_upgrade().code == 0
    unread = fake.checkout({"SHIRT-S": 3})

    shop.upgrade()
    follow(shop)
    assert (fake.available("SHIRT"), shop.problems()) == (14, [])
    assert shop.unshipped(paid) == {f"main~{fake.product_id('SHIRT-S')}": 2, "SHIRT-M": 1}
    assert shop.unshipped(unread) == {"SHIRT": 3}
    fake.pay(unpaid)
    fake.cancel(cancelled)
    fake.return_at_counter(sold, {"SHIRT-M": 1})
    follow(shop)
    for order in (paid, unpaid, unread):
        shop.ship(order, tracking=f"T{order}")
    follow(shop)
    assert (on_hand(shop, "SHIRT"), fake.available("SHIRT")) == ([20], 20)
    assert on_hand(shop, "SHIRT-M") == [0]
    assert {item.kind for item in shop.items()} - {"parcel_check"} == {"money_owed", "stock_check"}


@pytest.mark.parametrize("shop", FAKES, indirect=True)
def test_a_product_that_was_split_ships_its_orders_and_stays_split_until_a_count(shop):
    shop.fake.add_product("CUP", stock=20)
    order = shop.fake.checkout({"CUP": 3})
    assert shop.sync_before_upgrade().code == 0
    shop.fake.recreate_product("CUP", old_name="OLD", stock=17, is_deleted=True)
    shop.sync_before_upgrade()
    sku = f"CUP~{shop.fake.product_id('CUP')}"

    shop.upgrade()
    follow(shop)
    [problem] = {entry.detail for entry in follow(shop) if entry.action == "problem"}
    assert f"ship the open orders for CUP, and then count all of them as {sku} and none as CUP" in problem
    assert (on_hand(shop, "CUP", sku), shop.problems(order)) == ([20, 17], [])
    shop.ship(order, tracking="T1")
    for counted, units in ((sku, 17), ("CUP", 0)):
        shop.pipeline.client.execute(c.CountStock("MAIN", counted, units, confirm=True))
    follow(shop)
    assert (on_hand(shop, "CUP", sku), shop.fake.available("CUP"), shop.problems()) == ([0, 17], 17, [])


def test_an_open_order_for_a_variation_stays_a_duplicate_and_leads_to_a_count(postgres_server, tmp_path):
    with closing(FAKES["woocommerce"](live=True)) as fake, ExitStack() as stack:
        shop = OlderShop(fake, postgres_server.dsn, tmp_path, stack, release=RELEASE_0_7_0)
        fake.add_product("SHIRT", stock=30)
        fake.add_variant("SHIRT-M", stock=None)
        in_shop = fake.checkout({"SHIRT-M": 1})
        assert shop.sync_before_upgrade().code == 0
        order = order_document("old", {"sku": "SHIRT-M", "quantity": 2, "amount": 2000})
        (tmp_path / "order.json").write_text(json.dumps(order), encoding="utf-8")
        assert shop.release.call("submit", str(tmp_path / "order.json")).code == 0

        shop.upgrade()
        follow(shop)
        client = shop.pipeline.client
        assert isinstance(client.submit(order), AlreadyKnown)
        client.submit(order | {"order_id": "new"})
        shop.ship(in_shop, tracking="T1")
        shop.work()
        for order_id in ("old", "new"):
            client.execute(c.ShipParcel(order_id, tracking=order_id))
        shop.work()
        follow(shop)
        [item] = shop.items()
        assert (item.kind, on_hand(shop, "SHIRT")) == ("stock_check", [27])
        client.execute(c.CountStock(item.actions[0].warehouse, "SHIRT", 25))
        follow(shop)
        assert (fake.available("SHIRT"), shop.problems()) == (25, [])
