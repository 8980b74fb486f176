"""Test an order with a mixed payment that is cancelled in full after a refund by amount."""

from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.payments.scenario import run


def test_staff_are_not_asked_about_the_refund_because_everything_goes_back():
    scenario = run("automatic gift_card: submit; refund 2000; cancel", finish=False)
    keys = {item.key for item in order_items(scenario.shop.view("o1"))}
    assert keys & {"outside-1200", "cancelled-1"} == {"outside-1200"}
