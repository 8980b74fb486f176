"""The customer's latest email has the amount that is still to pay. Orders cost EUR 43.90."""

from contextlib import closing
from unittest.mock import patch

import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.emails import order_emails
from orderwright.application.back_office.payments.refund_commands import WithdrawRefund
from orderwright.domain.errors import Poison
from orderwright.domain.outside import Refused
from orderwright.domain.process import Policy
from orderwright.domain.process.core.context import Context
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.orders.notifications import begin_notify
from orderwright.entrypoints.web.dashboard.confirmation import describe
from tests.kit.emails import mail_server_of, text_of
from tests.kit.shop.shop import Shop

LINES = ({"sku": "cup", "quantity": 2, "amount": 1000}, {"sku": "pot", "quantity": 1, "amount": 3000})
INVOICE = [{"by": "Invoice", "amount": 4390, "paid_later": True}]
GOODWILL = c.RefundOrder("o1", amount=400)


@pytest.fixture
def shop():
    with closing(Shop.with_backups(Policy(sender="person"))) as shop:
        yield shop


@pytest.fixture
def inbox(shop):
    with mail_server_of(shop) as server:
        yield server.messages


def place(shop, **fields):
    shop.fill(cup=9, pot=9)
    shop.order(*LINES, email="customer@example.com", payment=None, **{"settled": INVOICE, **fields})


def payment(amount):
    return c.CollectPayment("o1", how="elsewhere", amount=amount)


def test_goodwill_and_its_withdrawal_state_the_new_amount_to_the_customer_and_to_staff(shop, inbox):
    place(shop)
    shop.ship()
    assert describe(shop.do(GOODWILL).effect, "") == "Lower the price, which leaves EUR 39.90 to pay"
    assert "€39.90 is still to pay" in text_of(inbox[-1])
    assert str(shop.do(WithdrawRefund("o1", number=1)).effect) == "withdraw EUR 4.00, leave EUR 43.90 to pay"
    assert "€43.90 is still to pay" in text_of(inbox[-1])
    assert [email.can_resend for email in order_emails(shop.view("o1"))] == [True, False, True]


def test_each_email_about_a_return_states_the_amount(shop, inbox):
    place(shop)
    shop.ship()
    shop.do(c.CreateReturn("o1", lines={2: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True))
    assert all("€43.90 is still to pay" in text_of(message) for message in inbox)
    assert shop.do(c.SettleReturn("o1", number=1, resolution="refund")).effect.still_to_pay.amount == 1390
    assert "€13.90 is still to pay" in text_of(inbox[-1])


@pytest.mark.parametrize(("language", "text"), [("en", "Nothing is left"), ("de", "nichts mehr"), ("fr", "reste rien")])
def test_a_claim_for_everything_says_that_nothing_is_left_to_pay(shop, inbox, language, text):
    place(shop, language=language)
    shop.ship(outcome="lost")
    shop.do(c.ResolveParcel("o1", resolution="refund", shipping=True))
    assert text in text_of(inbox[-1])


@pytest.mark.parametrize("fields", [{}, {"gift_message": "Enjoy"}])
@pytest.mark.parametrize(
    "command",
    [
        payment(3000),
        c.CancelOrder("o1", lines={2: 1}),
        c.EditOrder("o1", remove={2: 1}, notify=True),
        c.EditOrder("o1", remove={2: 1}),
    ],
)
def test_a_change_before_shipping_sends_one_email(shop, inbox, command, fields):
    place(shop, **fields)
    shop.do(command)
    [message] = inbox
    assert "€13.90 is still to pay" in text_of(message)


def test_the_notice_about_cash_on_delivery_asks_for_no_transfer(shop, inbox):
    place(shop, settled=[{"by": "Cash", "amount": 4390}], cash_on_delivery=4390)
    shop.do(payment(3000))
    assert "Please pay €13.90 when you receive" in text_of(inbox[-1])
    assert "quote" not in text_of(inbox[-1])


@pytest.mark.parametrize("has_shipped", [False, True])
def test_a_part_of_the_cash_gets_a_notice_unless_it_may_be_the_carriers_payout(shop, inbox, has_shipped):
    place(shop, settled=[{"by": "Cash", "amount": 4390}], cash_on_delivery=4390)
    if has_shipped:
        shop.do(c.ShipParcel("o1", tracking="1Z999"))
    shop.do(payment(4000))
    [message] = inbox
    assert ("Please pay €3.90" in text_of(message)) != has_shipped


def test_a_partly_paid_transfer_keeps_its_deadline(shop, inbox):
    place(shop, wait_for_payment=True)
    shop.do(payment(3000))
    assert all(text in text_of(inbox[-1]) for text in ("€13.90 is still to pay", "Please pay by"))


@pytest.mark.parametrize("waits", [False, True])
def test_a_notice_acknowledges_all_partial_payments_and_asks_for_the_rest(shop, inbox, waits):
    place(shop, wait_for_payment=waits)
    shop.do(payment(1000))
    shop.do(payment(2000))
    text = text_of(inbox[-1])
    assert "We have received €30.00" in text
    assert "The remaining €13.90 is still to pay" in text
    assert "already paid" not in text
    assert "We owe" not in text
    assert ("Please pay by" in text) == waits


def test_a_return_beyond_the_open_amount_states_what_the_shop_owes(shop, inbox):
    place(shop)
    shop.ship()
    shop.do(payment(1890))
    shop.do(c.CreateReturn("o1", lines={2: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True))
    shop.do(c.SettleReturn("o1", number=1, resolution="refund"))
    assert all(text in text_of(inbox[-1]) for text in ("received €18.90", "Nothing is left", "We owe you €5.00"))


def test_a_full_payment_sends_no_email_and_drops_an_unsent_notice(shop, inbox):
    place(shop)
    with shop.delaying("o1"):
        shop.do(payment(3000))
        shop.do(payment(1390))
    assert not inbox


def test_a_refund_that_an_earlier_release_stored_sends_no_email(shop, inbox):
    place(shop)
    shop.ship()
    with patch("orderwright.application.pipeline.commands.consequences.prepare_notice", return_value=()):
        shop.do(GOODWILL)
    shop.do(c.DismissItem("o1", item="invoice-400", note="not paid"))
    assert len(inbox) == 1


def test_a_notice_after_a_restore_is_no_duplicate_of_a_lost_one(shop):
    place(shop)
    shop.ship()
    backup = shop.back_up()
    with mail_server_of(shop) as first:
        shop.do(GOODWILL)
    shop.restore(backup)
    shop.recover()
    with mail_server_of(shop) as second:
        shop.do(payment(3000))
    assert first.messages[-1]["Message-ID"] != second.messages[-1]["Message-ID"]


@pytest.mark.parametrize(("letters", "statuses"), [((), ["sent"]), (("amount_changed",), ["sent", "sent"])])
def test_a_custom_mail_service_gets_notices_and_can_ask_for_one_after_a_cancellation(letters, statuses):
    with closing(Shop.with_backups(Policy(sender="person", letters=letters))) as shop:
        place(shop)
        shop.do(payment(400))
        shop.do(c.CancelOrder("o1", lines={2: 1}))
        emails = order_emails(shop.view("o1"))
        assert [email.status for email in emails if email.description == "new amount to pay"] == statuses
        assert not shop.items()


def test_a_notice_that_was_recorded_as_not_enabled_is_not_sent_later(shop):
    place(shop)
    with patch.object(shop.router.mail, "notify", return_value=Refused(code="not_enabled")):
        shop.do(payment(400))
    shop.restart()
    shop.ship()
    assert [row["template"] for row in shop.ledger("mails")] == ["parcel_shipped"]
    assert not shop.items()


def test_an_unknown_template_fails_instead_of_sending_another_email(shop):
    place(shop)
    with pytest.raises(Poison, match="has no content"):
        begin_notify(shop.view("o1"), JobKey("o1", Step.NOTIFY, 0, 999), Context(now=shop.clock.now))


def test_a_transfer_that_is_partly_paid_before_its_hold_gets_its_deadline(shop, inbox):
    with shop.delaying("o1"):
        place(shop, wait_for_payment=True)
        shop.do(payment(3000))
    assert all(text in text_of(inbox[-1]) for text in ("€13.90", "Please pay by"))


@pytest.mark.parametrize("letters", [(), ("amount_changed",)])
@pytest.mark.parametrize("fields", [{}, {"cash_on_delivery": 4390}, {"wait_for_payment": True}])
@pytest.mark.parametrize("edit", [{"remove": {2: 1}}, {"add": [c.NewLine(sku="cup", quantity=1, amount=500)]}])
def test_an_edit_with_notify_off_sends_no_email(letters, fields, edit):
    with closing(Shop(Policy(sender="person", letters=letters))) as shop:
        place(shop, **fields)
        earlier = len(order_emails(shop.view("o1")))
        shop.do(c.EditOrder("o1", **edit, notify=False))
        assert shop.view("o1").order.edits[0].applied_at
        assert len(order_emails(shop.view("o1"))) == earlier


def test_an_edit_that_raises_the_invoice_sends_one_email_by_default(shop, inbox):
    place(shop)
    add = c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=2000)])
    assert [shop.do(add, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    [message] = inbox
    assert "€63.90 is still to pay" in text_of(message)


@pytest.mark.parametrize(
    ("edit", "amount_emails"), [({"swap": [c.Swap(line=1, sku="pot")]}, True), ({"remove": {2: 1}}, False)]
)
def test_an_edit_sends_no_email_by_default_if_the_amount_stays_or_the_notices_are_off(shop, edit, amount_emails):
    place(shop)
    shop.restart(amount_emails=amount_emails)
    shop.do(c.EditOrder("o1", **edit))
    assert shop.view("o1").order.edits[0].applied_at
    assert not order_emails(shop.view("o1"))


def test_a_shop_can_turn_off_the_notices_of_its_open_orders(shop):
    place(shop)
    shop.restart(amount_emails=False)
    shop.do(payment(400))
    shop.ship()
    shop.do(GOODWILL)
    shop.restart(amount_emails=True)
    assert not shop.view("o1").process.amount_notices


def test_an_accepted_deduction_corrects_the_request_for_the_rest(shop, inbox):
    place(shop)
    shop.ship()
    shop.do(payment(4302))
    shop.do(c.RefundOrder("o1", amount=88, outside_gateway=True, reason="goodwill"))
    assert "Nothing is left" in text_of(inbox[-1])
    assert not shop.items()
