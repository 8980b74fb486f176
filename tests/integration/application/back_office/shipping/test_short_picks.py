"""Test that reporting units missing from the shelf (a short pick) writes off their stock only once."""

import pytest

from orderwright.application.pipeline.commands.result import ConfirmationRequired
from orderwright.commands import AdjustStock, ReportShortPick
from orderwright.domain.process import Policy
from tests.kit.orders import CUPS
from tests.kit.shop.pipeline import drive


@pytest.fixture(autouse=True)
def three_cups_to_pick(shop):
    shop.receive("cup", 81)
    shop.place_lines("o1", CUPS)
    shop.worker(policy=Policy(sender="person"))
    drive(shop, lambda: "PickAccepted" in shop.event_types("o1"), wake_ready_jobs=True)


def report(shop, quantity=1, key="", **options):
    options.setdefault("confirm", "ShortPicked" not in shop.event_types("o1"))  # the first one empties a full shelf
    return shop.handler.execute(ReportShortPick("o1", lines={1: quantity}, **options), actor="ada", key=key)


def test_a_repeated_report_writes_off_nothing_more(shop):
    assert str(report(shop).effect) == "1 x cup, write off 79 x cup at north"
    for parcel in (None, 1):
        with pytest.raises(ConfirmationRequired):
            report(shop, parcel=parcel)
    assert shop.stock().on_hand == 2


@pytest.mark.parametrize("explicit", [{"confirm": True}, {"key": "second"}])
def test_a_second_shortage_can_be_reported_explicitly(shop, explicit):
    report(shop)
    assert report(shop, **explicit).applied
    assert shop.stock().on_hand == 1


def test_a_repeat_does_not_apply_to_the_replacement_parcel(shop):
    report(shop, 3)
    shop.receive("cup", 50)
    drive(shop, lambda: shop.event_types("o1").count("PickAccepted") == 2)
    with pytest.raises(ConfirmationRequired):
        report(shop, 3)
    assert shop.stock().on_hand == 50
    assert report(shop, 3, parcel=2, confirm=True).applied


def test_a_stock_adjustment_is_not_an_earlier_report(shop):
    shop.handler.execute(AdjustStock("north", "cup", -79, reason="counted"), actor="ada")
    assert report(shop).applied
