"""A new price for the same SKU keeps the proportion of tax that the shop stated."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders import edit_order
from tests.kit.reports import sales
from tests.kit.shop.shop import Shop

BOOK = {"sku": "book", "quantity": 1, "amount": 2140}
TAXED_BOOK = BOOK | {"tax": 140}


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(book=2, cup=2, pot=1)
        yield shop


def price_cut(**fields):
    return c.EditOrder("o1", swap=[c.Swap(**{"line": 1, "sku": "book", "amount": 1605} | fields)])


@pytest.mark.parametrize(
    ("line", "order", "swap", "expected"),
    [
        (TAXED_BOOK, {}, {}, (105, 0)),
        (BOOK, {"tax_in_total": 140}, {}, (105, 0)),
        (BOOK | {"amount": 2000}, {"tax": 140}, {}, (105, 0)),
        (TAXED_BOOK | {"sku": "set"}, {}, {"sku": "set"}, (105, 0)),
        (TAXED_BOOK | {"quantity": 2}, {}, {"quantity": 1, "amount": 535}, (105, 0)),
        (TAXED_BOOK, {}, {"tax": 256}, (256, 0)),
        (TAXED_BOOK, {}, {"sku": "cup"}, (None, 1605)),
        (BOOK, {}, {}, (None, 1605)),
    ],
)
def test_the_sales_report_has_the_tax_of_the_new_price(shop, line, order, swap, expected):
    shop.order(line, shipping=0, total=2140, **order)
    shop.do(price_cut(**swap))
    shop.ship()
    assert sales(shop.store, "tax tax_unknown_for") == [expected]


def test_a_second_price_cut_scales_the_tax_again(shop):
    shop.order(TAXED_BOOK, shipping=0, total=2140)
    shop.do(price_cut(), key="first")
    shop.do(price_cut(line=2, amount=1070))
    assert shop.do(price_cut(), key="first").status == "duplicate"
    shop.ship()
    assert sales(shop.store, "tax tax_unknown_for") == [(70, 0)]


def test_an_edit_that_was_stored_without_tax_keeps_its_sales_entry_and_its_key(shop, monkeypatch):
    shop.order(TAXED_BOOK, shipping=0, total=2140)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(edit_order, "_with_scaled_tax", lambda _view, swap: swap)
        shop.do(price_cut(), key="first")
    assert shop.do(price_cut(), key="first").status == "duplicate"
    shop.ship()
    assert sales(shop.store, "tax tax_unknown_for") == [(None, 1605)]
