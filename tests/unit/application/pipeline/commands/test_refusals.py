"""A refused command changes nothing and names the field at fault, which the API returns and the dashboard marks."""

from contextlib import closing
from datetime import UTC, date, datetime

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.bundles import CUP, sets
from tests.kit.shop.shop import Shop

LID = [c.NewLine(sku="lid", quantity=1, amount=700)]
TRANSFER = {"destination": "south", "delivery": "t1"}


@pytest.fixture(scope="module")
def shop():
    """`open` is on the pick list and `shipped` is delivered, each with two sets and a cup. `t1` is in transit."""
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=15, pot=4, lid=1)
        shop.order(sets(2), CUP, order_id="shipped")
        shop.ship("shipped")
        shop.order(sets(2), CUP, order_id="open")
        shop.do(c.TransferStock("north", "cup", 2, **TRANSFER))
        shop.do(c.ExpectStock("north", "cup", 2, delivery="po", date=shop.store.now().date()))
        yield shop


def edit(**changes):
    return lambda: c.EditOrder("open", **changes)


def refund(**changes):
    return lambda: c.RefundOrder("shipped", **changes)


@pytest.mark.parametrize(
    ("build", "field", "reason"),
    [
        (edit(), None, "name at least one line"),
        (edit(add=LID, payment="tok", paid_by="Cash"), "paid_by", "either a payment token or who collected"),
        (edit(remove={1: 2, 2: 1}), "remove", "cancel the order instead"),
        (edit(remove={2: 1}, paid_by="Cash"), "payment", "omit the second payment"),
        (edit(add=LID), "payment", "costs EUR 7.00 more"),
        (edit(add=["lid"]), "add", "must contain NewLine objects"),
        (edit(add=[c.NewLine(sku="lid", quantity=0, amount=0)]), "add.quantity", "0"),
        (edit(add=[c.NewLine(sku="lid", quantity=1, amount=-1)]), "add.amount", "from 0 to .*, not -1"),
        (edit(add=[c.NewLine(sku="lid", quantity=1, amount=5, tax=6)]), "add.tax", "from 0 to 5, not 6"),
        (edit(swap=[c.Swap(line=2, sku="lid", tax=1)]), "swap.tax", "from 0 to 0, not 1"),
        (edit(swap=[c.Swap(line=2, sku="cup")]), "swap", "line 2 already has this SKU"),
        (edit(remove={9: 1}), None, "there is no line 9; the order has lines 1 to 4"),
        (edit(remove={3: 1}), None, "edit the bundle's line 1 instead"),
        (edit(remove={2: 2}), None, "line 2 has 1 unit"),
        (lambda: c.CancelOrder("open", lines={2: 2}), "line", "line 2"),
        (refund(lines={1: 3}), "lines", "line 1 has 2 complete bundle"),
        (lambda: c.CancelOrder("open", lines={3: 1}), "lines", "component of the bundle set"),
        (refund(amount=100, shipping=True), "amount", "not both"),
        (refund(amount=10**6), "amount", "EUR 115.90"),
        (refund(lines={9: 1}), "lines", "there is no line 9"),
        (refund(lines={2: 2}), "lines", "cannot refund 2 unit.s.: order line 2 has 1 paid"),
        (lambda: c.RecordRefundBounced("shipped", reference="re_1"), "reference", "no refund with this reference"),
        (lambda: c.WithdrawRefund("shipped", number=1), "refund", "there is no refund 1"),
        (lambda: c.AdjustStock("north", "cup", -9, reason="broken"), "quantity", "cannot remove 9 unit.s.: only 8"),
        (lambda: c.CountStock("north", "cup", 1, at=datetime(2026, 1, 1)), "at", "needs a time zone"),  # noqa: DTZ001
        (lambda: c.CountStock("north", "cup", 1, at=datetime(2000, 1, 1, tzinfo=UTC)), "at", "31 days ago"),
        (lambda: c.TransferStock("north", "cup", 0, destination="south", delivery="t2"), "quantity", "at least 1"),
        (lambda: c.CountStock("north", "cup", 800), "confirm", "unusually large"),
        (lambda: c.TransferStock("north", "cup", 1, destination="north", delivery="t2"), "destination", "must differ"),
        (lambda: c.TransferStock("north", "cup", 4, destination="south", delivery="t2"), "quantity", "and 3 of them"),
        (lambda: c.ExpectStock("south", "cup", 3, delivery="t1"), "quantity", "transfer of 2 unit.s. from north"),
        (lambda: c.ExpectStock("north", "cup", 3, delivery="new"), "date", "needs a date"),
        (lambda: c.ExpectStock("north", "cup", 3, delivery="po", date=date(2999, 1, 1)), "date", "check the year"),
        (lambda: c.ExpectStock("north", "cup", 3, delivery="po", date=datetime.now(UTC)), "date", "without a time"),
        (lambda: c.CancelIncomingStock("south", "cup", delivery="t1"), "lost", "2 x cup are in transit from north"),
        (lambda: c.CancelIncomingStock("north", "cup", delivery="po", lost=True), "lost", "comes from a supplier"),
        (lambda: c.CancelIncomingStock("north", "cup", delivery="t9"), None, "north never expected cup"),
    ],
)
def test_a_refusal_names_its_field_and_its_reason(shop, build, field, reason):
    head = shop.store.head()
    with pytest.raises(CommandRefused, match=reason) as refusal:
        shop.do(build())
    assert (refusal.value.field, shop.store.head()) == (field, head)


def test_a_count_that_is_older_than_the_last_one_names_its_time_as_the_field():
    with closing(Shop()) as shop:
        shop.fill(cup=5)
        earlier = shop.store.now()
        shop.advance(hours=1)
        shop.do(c.CountStock("north", "cup", 4))
        with pytest.raises(CommandRefused, match="a later count") as refusal:
            shop.do(c.CountStock("north", "cup", 3, at=earlier))
        assert (refusal.value.field, shop.stock().on_hand) == ("at", 4)
