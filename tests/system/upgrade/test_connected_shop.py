"""Run the upgrade steps for a shop that was connected under release 0.3.0."""

import json
import shlex
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from tests.kit.program import Program
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import RELEASE_0_3_0, checkout_release

pytestmark = pytest.mark.night

METHOD = "Collect from our workshop"


def run(program, command):
    result = program.call(*shlex.split(command))
    assert result.code == 0, (command, result)
    return result


def test_the_check_lists_a_method_to_map_and_a_count_covers_earlier_counter_sales(empty_database, tmp_path):
    with closing(FakeWooCommerce(live=True)) as shop:
        shop.add_product("CUP", stock=10)
        settings = shop.settings() | {"publish_stock": True}
        environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_SHOPS": json.dumps({"main": settings})}
        read_all_orders = f"shops sync main --since {datetime.now(UTC) - timedelta(days=1):%F}"
        old = checkout_release(RELEASE_0_3_0, tmp_path / "old", environment)
        for command in ("migrate up", "stock receive MAIN CUP 10 --delivery D-1", read_all_orders):
            run(old, command)
        shop.sell_at_counter({"CUP": 3})
        run(old, "shops sync main")
        assert shop.available("CUP") == 10  # 0.3.0 offers the sold cups again

        new = Program(tmp_path, environment)
        run(new, "migrate up")
        order = shop.checkout({"CUP": 1})
        shop.change_shipping_method(order, METHOD)
        check = "shops check main --json"
        assert METHOD in run(new, check).out
        mapped = settings | {"shipping_methods": {METHOD: "pick-up"}}
        new.environment["ORDERWRIGHT_SHOPS"] = json.dumps({"main": mapped})
        assert METHOD not in run(new, check).out

        run(new, "stock count MAIN CUP 7")
        run(new, read_all_orders)
        assert shop.available("CUP") == 6  # the old sale is not deducted again, and one cup is ordered
        assert '"pick-up"' in run(new, f"orders show {order} --json").out


def test_a_sync_holds_the_orders_whose_changes_0_3_0_ignored(empty_database, simulator, tmp_path):
    with closing(FakeWooCommerce(live=True)) as shop:
        shop.add_product("CUP", stock=10)
        shop.add_product("TEA", stock=10)
        environment = {
            "DATABASE_URL": empty_database,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings()}),
        }
        old = checkout_release(RELEASE_0_3_0, tmp_path / "old", environment)
        new = Program(tmp_path, environment)
        orders = {name: shop.checkout({"CUP": 1, "TEA": 1}) for name in ("note", "amount", "units", "unchanged")}
        run(old, "migrate up")
        run(old, f"shops sync main --since {datetime.now(UTC) - timedelta(days=1):%F}")
        shop.change_note(orders["note"], "Leave it at the back door")
        shop.refund(orders["amount"], {"TEA": 1}, with_quantities=False)
        shop.refund(orders["units"], {"TEA": 1})
        shop.advance(60)  # the connector reads an order again if its change is only seconds old
        run(old, "shops sync main")

        def conflicts():
            shown = {name: run(new, f"orders show {order} --json").json() for name, order in orders.items()}
            return [name for name, order in shown.items() for item in order["attention"] if "conflict" in item["item"]]

        run(new, "migrate up")
        assert conflicts() == []
        sync = f"shops sync main --since {datetime.now(UTC):%F}"
        for _ in range(2):
            run(new, sync)
            assert conflicts() == ["amount"]
        assert "TextsChanged" in run(new, f"orders show {orders['note']} --json").out

        run(new, f"orders cancel {orders['amount']} --line 2:1 --reason customer")
        with new.running("worker"):
            await_that(lambda: "LinesCancelled" in run(new, f"orders show {orders['amount']} --json").out, within_s=60)
        run(new, "shops sync main")
        items = run(new, f"orders show {orders['amount']} --json").json()["attention"]
        assert "money_owed" not in {item["kind"] for item in items}  # the earlier refund has repaid the unit
