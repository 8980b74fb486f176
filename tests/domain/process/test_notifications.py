"""Letters that a shop may want beside those that every customer gets: said when the order is placed, so no older order gets one late."""

from msgspec.structs import replace

from orderwright.domain import outside
from tests.domain.examples import an_order
from tests.domain.process.test_corrections import CUPS_NORTH, a_shop, bring_later
from tests.domain.simulation import Pipeline


def letters(shop: Pipeline) -> list[tuple[str, dict[str, str]]]:
    return [(one.template, dict(one.facts)) for one in shop.world.acted if isinstance(one, outside.NotifyCustomer)]


def test_a_customer_hears_that_his_order_is_there_and_that_a_part_comes_later() -> None:
    shop = a_shop(cups=0)
    shop.place(replace(an_order(), placed_at=shop.now, letters=("placed", "delayed")))
    shop.settle()
    bring_later(shop, CUPS_NORTH, 3)
    told = letters(shop)
    assert [name for name, _ in told] == ["order_placed", "order_delayed", "parcel_shipped", "parcel_shipped"]
    assert told[0][1] == {"lines": "3 x cup, 1 x pot", "amount": "4499", "currency": "EUR"}
    assert told[1][1] == {"lines": "3 x cup"}


def test_nobody_is_told_what_his_shop_does_not_want_to_say() -> None:
    shop = a_shop(cups=0)
    shop.place(replace(an_order(), placed_at=shop.now))
    shop.settle()
    assert [name for name, _ in letters(shop)] == ["parcel_shipped"]
