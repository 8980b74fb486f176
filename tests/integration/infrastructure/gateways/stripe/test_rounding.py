"""Test rounding of captures and refunds in currencies where Stripe requires multiples of the minor unit."""

import pytest

from orderwright.application.back_office.payments.refund_commands import RefundOrder
from orderwright.application.pipeline.intake.accept import Intake
from orderwright.domain.errors import CommandRefused
from tests.kit.intake_fakes import order
from tests.kit.shop.pipeline import drive


@pytest.mark.parametrize(("currency", "shares"), [("KWD", [3330, 3330, 3340]), ("MGA", [33, 33, 34])])
def test_shares_are_rounded_and_add_up_to_the_total(stripe_shop, stripe_account, currency, shares):
    shop = stripe_shop
    stripe_account.behave(multicapture=True)
    payment = stripe_account.paid(sum(shares), currency=currency.lower())
    lines = [{"sku": "jug", "quantity": 3, "amount": 10_000}]
    submission = order("a", currency=currency, lines=lines, shipping=0, total=10_000, payment={"token": payment})
    Intake(shop.store, shop.send_wakeups, shop.policy).accept([submission])
    for count in (1, 2, 3):
        shop.receive("jug", 1)
        drive(shop, lambda count=count: shop.event_types("a").count("Captured") == count)
        assert stripe_account.get(f"payment_intents/{payment}")["amount_received"] == sum(shares[:count])
    with pytest.raises(CommandRefused, match="only multiples of"):
        shop.handler.execute(RefundOrder("a", amount=15), actor="ada")
    for count in (1, 2, 3):
        shop.handler.execute(RefundOrder("a", lines={1: 1}), actor="ada", key=str(count))
        drive(shop, lambda count=count: shop.view("a").payment.refunds[count].is_done())
        assert sum(refund["amount"] for refund in stripe_account.all("refund")) == sum(shares[:count])
