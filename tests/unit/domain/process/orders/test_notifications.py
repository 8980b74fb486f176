"""Test optional customer emails. Enabling them affects only orders that are placed afterwards."""

from msgspec.structs import replace

from orderwright.domain import outside
from tests.kit.domain.example_order import CUPS_NORTH, make_shop, restock
from tests.kit.domain.simulation import Pipeline
from tests.kit.orders import an_order


def sent_emails(shop: Pipeline) -> list[tuple[str, dict[str, str]]]:
    return [
        (request.template, dict(request.facts))
        for request in shop.services.requests
        if isinstance(request, outside.NotifyCustomer)
    ]


def test_placed_and_delayed_emails_are_sent_when_enabled() -> None:
    shop = make_shop(cups=0)
    shop.place(replace(an_order(), placed_at=shop.now, letters=("placed", "delayed")))
    shop.run_until_idle()
    restock(shop, CUPS_NORTH, 3)
    emails = sent_emails(shop)
    assert [name for name, _ in emails] == ["order_placed", "order_delayed", "parcel_shipped", "parcel_shipped"]
    assert emails[0][1] == {"lines": "3 x cup, 1 x pot", "amount": "4499", "currency": "EUR"}
    assert emails[1][1] == {"lines": "3 x cup"}


def test_optional_emails_are_off_by_default() -> None:
    shop = make_shop(cups=0)
    shop.place(replace(an_order(), placed_at=shop.now))
    shop.run_until_idle()
    assert [name for name, _ in sent_emails(shop)] == ["parcel_shipped"]
