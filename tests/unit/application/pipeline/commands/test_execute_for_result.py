"""The result that the handler returns when it has to decide more than once."""

from contextlib import closing
from types import SimpleNamespace

from orderwright.application.back_office.orders.commands import HoldOrder
from tests.kit.shop.shop import STAFF_SHIP, Shop


def test_the_result_after_a_version_conflict_is_that_of_the_stored_decision():
    with closing(Shop(STAFF_SHIP, ["north"])) as shop:
        shop.submit()
        command = HoldOrder("o1", name="ours")

        def decide(view, context):
            if not view.order.holds:
                shop.handler.execute(HoldOrder("o1", name="concurrent"), actor="staff")
            return SimpleNamespace(changes=command.decide(view, context), earlier_holds=len(view.order.holds))

        result = shop.handler.execute_for_result(command, decide, actor="staff", dry_run=False)

        assert result.earlier_holds == 1
        assert len(shop.handler.load_order("o1").view.order.holds) == 2
