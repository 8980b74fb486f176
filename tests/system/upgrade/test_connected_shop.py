"""Follow the upgrade guide's step for a shop that was connected under release 0.3.0."""

import json
import shlex
from contextlib import closing
from datetime import UTC, datetime, timedelta

from tests.kit.docs.page import Page
from tests.kit.program import Program
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.system.upgrade.releases import RELEASE_0_3_0, checkout_release

GUIDE = Page("docs/operations/upgrade.md")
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
        check = GUIDE.span("shops check").replace("NAME", "main --json")
        assert METHOD in run(new, check).out
        mapped = settings | {"shipping_methods": {METHOD: "pick-up"}}
        new.environment["ORDERWRIGHT_SHOPS"] = json.dumps({"main": mapped})
        assert METHOD not in run(new, check).out

        run(new, "stock count MAIN CUP 7")
        run(new, read_all_orders)
        assert shop.available("CUP") == 6  # the old sale is not deducted again, and one cup is ordered
        assert '"pick-up"' in run(new, f"orders show {order} --json").out
