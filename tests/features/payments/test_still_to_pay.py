"""An order can wait for a transfer, and customers and staff learn what is still to pay. Orders cost EUR 43.90."""

import json
from contextlib import closing, nullcontext

import pytest

from orderwright import commands as c
from orderwright.application.back_office.api.order_response import build_order
from orderwright.application.back_office.reports.sales_journal import entries
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.application.pipeline.submission import parse_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process import Policy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.payments.amount_due import recordable_payment, still_to_pay
from orderwright.entrypoints.web.dashboard.display_text import payment_badge
from tests.kit.emails import mail_server_of, text_of
from tests.kit.orders import order_document
from tests.kit.shop.shop import Shop

CUPS = {"sku": "cup", "quantity": 3, "amount": 1000}
POT = {"sku": "pot", "quantity": 1, "amount": 3000}
INVOICE = {"settled": [{"by": "Invoice", "amount": 4390, "paid_later": True}]}
TRANSFER = {**INVOICE, "wait_for_payment": True}
CASH = {"settled": [{"by": "Cash on delivery", "amount": 4390}], "cash_on_delivery": 4390}


@pytest.fixture
def shop():
    with closing(Shop.with_backups(Policy(sender="person", letters=("placed",)))) as shop:
        shop.fill(cup=9, pot=1)
        yield shop


@pytest.fixture
def inbox(shop):
    with mail_server_of(shop) as server:
        yield server.messages


def place(shop, terms, lines=(CUPS, POT), **fields):
    shop.order(*lines, email="customer@example.com", payment=None, **terms, **fields)


def pay(shop, amount=4390):
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=amount))


def events(shop):
    return sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position)


def money(shop):
    return build_order(events(shop), lambda *_: "").balance


def email(inbox, subject):
    return [text_of(message) for message in inbox if subject in message["Subject"]][-1]


def test_a_waiting_order_keeps_its_stock_and_ships_after_the_whole_payment(shop, inbox):
    place(shop, TRANSFER)
    assert "Amount due: €43.90" in email(inbox, "Please pay")
    assert "Please pay by" in email(inbox, "Please pay")
    assert not order_items(shop.view("o1"))
    shop.submit("o2")
    assert shop.backorders("o2") == {2: 1}
    pay(shop, 4000)
    assert not shop.view("o1").fulfillments[1].picking
    assert money(shop).awaited == 390
    pay(shop, 390)
    shop.ship()
    assert shop.view("o1").order.closed == "delivered"
    assert "to pay" not in email(inbox, "on its way")


@pytest.mark.parametrize("paid", [0, 1000])
def test_the_deadline_frees_the_stock_and_only_a_recorded_payment_is_owed(shop, inbox, paid):
    place(shop, TRANSFER)
    shop.submit("o2")
    if paid:
        pay(shop, paid)
    shop.advance(days=3, minutes=1)
    assert shop.view("o1").order.closed == "cancelled"
    assert not shop.backorders("o2")
    assert (money(shop).awaited, money(shop).owed) == (0, paid)
    assert bool(shop.items()) == bool(paid)
    assert "payment in time" in email(inbox, "cancelled")


@pytest.mark.parametrize("first", [CUPS, CUPS | {"digital": True}, CUPS | {"sku": "lid"}])
def test_a_download_waits_for_the_transfer(shop, first):
    place(shop, TRANSFER, (first, POT | {"digital": True}))
    shop.fill(lid=3)
    assert shop.holds() == ["AWAITING_PAYMENT"]
    assert not shop.view("o1").handed_over()
    pay(shop)
    shop.ship()
    assert shop.view("o1").order.closed == "delivered"


def test_a_released_order_ships_and_still_awaits_the_money(shop):
    place(shop, TRANSFER, (CUPS, POT | {"digital": True}))
    shop.release(confirm=True)
    shop.ship()
    assert shop.view("o1").order.closed == "delivered"
    assert money(shop).awaited == 4390


@pytest.mark.parametrize(
    ("language", "words"), [("en", "Do not transfer"), ("de", "bei Erhalt"), ("fr", "pas de virement")]
)
def test_emails_before_the_shipment_ask_for_cash_on_delivery(shop, inbox, language, words):
    place(shop, CASH, language=language)
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], notify=True))
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    texts = [" ".join(text_of(message).split()) for message in inbox]
    assert [words in text and "still to pay" not in text for text in texts] == [True] * 3


def test_the_refusal_of_an_overpayment_names_both_amounts(shop):
    place(shop, INVOICE)
    with pytest.raises(CommandRefused, match=r"record at most EUR 43.90; .* the other EUR 6.10"):
        pay(shop, 5000)


@pytest.mark.parametrize("paid", [0, 1000])
def test_a_bad_debt_is_written_off_as_the_manual_describes(shop, inbox, paid):
    place(shop, INVOICE)
    shop.ship()
    if paid:
        pay(shop, paid)
    for how in ("again", "written_off"):
        with pytest.raises(CommandRefused, match="To write off a bad debt, refund that amount"):
            shop.do(c.CollectPayment("o1", how=how))
    sent = len(inbox)
    shop.do(c.RefundOrder("o1", amount=4390 - paid, outside_gateway=True, reason="other", note="Bad debt"))
    assert (money(shop).awaited, money(shop).owed, shop.items(), len(inbox)) == (0, 0, [], sent)
    assert sum(entry.amounts.total for _, _, entry in entries("o1", events(shop))) == paid


def test_a_lowered_invoice_raises_no_question_while_it_is_listed_as_unpaid(shop):
    place(shop, INVOICE)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=400))
    assert (money(shop).awaited, shop.items()) == (3990, [])
    pay(shop, 4390)
    assert money(shop).owed == 400


def test_a_partial_write_off_does_not_answer_the_question_about_a_later_refund(shop):
    place(shop, INVOICE)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=400, outside_gateway=True, reason="other"))
    shop.do(c.RefundOrder("o1", amount=3990))
    assert shop.items() == ["invoice-4390"]


def test_a_program_can_still_answer_the_question_after_a_write_off(shop):
    place(shop, INVOICE)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=4390, outside_gateway=True, reason="other"))
    assert shop.do(c.DismissItem("o1", item="invoice-4390", note="Not paid")).applied


def test_staff_learn_which_replacement_collects_the_cash(shop):
    shop.fill(pot=1)
    place(shop, CASH)
    shop.ship(outcome="returned")
    result = shop.do(c.ResolveParcel("o1", resolution="replace", replacement_id="r1"))
    assert result.notice == "order r1 collects EUR 43.90 on delivery"
    for how in ("again", "elsewhere", "written_off"):
        with pytest.raises(CommandRefused, match="replacement order r1"):
            shop.do(c.CollectPayment("o1", how=how))


def test_a_payment_token_does_not_end_the_wait(shop):
    place(shop, TRANSFER)
    with pytest.raises(CommandRefused, match="record"):
        shop.do(c.ChangePaymentToken("o1", token="tok_other"))


def test_a_partial_cancellation_lowers_the_amount_and_keeps_the_hold(shop, inbox):
    place(shop, TRANSFER)
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    assert shop.holds() == ["AWAITING_PAYMENT"]
    assert "€13.90 is still to pay" in email(inbox, "cancelled")
    assert "refund" not in email(inbox, "cancelled")


def test_a_preorder_asks_for_the_transfer_on_its_release_date(shop):
    place(shop, TRANSFER, not_before=f"{shop.store.now().year + 1}-12-31")
    assert not shop.holds()
    shop.advance(seconds=(shop.view("o1").placed.not_before - shop.store.now()).total_seconds() + 1)
    assert shop.holds() == ["AWAITING_PAYMENT"]


def test_a_restore_that_lost_the_transfer_does_not_cancel_the_order(shop):
    place(shop, TRANSFER)
    backup = shop.back_up()
    pay(shop)
    shop.restore(backup)
    assert "may have paid" in shop.recover()["o1"][1]
    assert not still_to_pay(shop.view("o1"))
    shop.advance(days=4)
    assert not shop.view("o1").order.cancelled


@pytest.mark.parametrize("terms", [INVOICE, CASH])
def test_the_badge_shows_paid_only_after_the_money_has_arrived(shop, inbox, terms):
    place(shop, terms)
    assert ("€43.90 is still to pay" if terms is INVOICE else "Please pay €43.90") in text_of(inbox[0])
    assert payment_badge(fold_order(events(shop)))[0] == "awaiting payment"
    shop.ship()
    if terms is INVOICE:
        assert fold_order(events(shop)).awaited == 4390
        pay(shop)
    assert payment_badge(fold_order(events(shop)))[0] == "paid"


def payment(shop, order_id="o1"):
    """Return the public status, `paid`, `due` and `awaited`, once the order list's row agrees with them."""
    history = sorted(shop.store.read_orders([order_id]), key=lambda recorded: recorded.position)
    order, row = build_order(history, lambda *_: ""), fold_order(history)
    assert (row.payment, row.paid, row.awaited) == (order.payment_status, order.balance.paid, order.balance.awaited)
    assert order.balance.paid == order.captured + order.balance.paid_elsewhere
    return order.payment_status, order.balance.paid, order.balance.due, order.balance.awaited


@pytest.mark.parametrize("terms", [INVOICE, TRANSFER, CASH])
def test_only_received_money_is_paid(shop, terms):
    place(shop, terms)
    assert payment(shop) == ("awaiting_payment", 0, 4390, 4390)
    pay(shop, 2000)
    assert payment(shop) == ("partially_paid", 2000, 2390, 2390)
    pay(shop, 2390)
    assert payment(shop) == ("paid", 4390, 0, 0)


def test_a_gift_card_pays_a_part_of_an_invoiced_order(shop):
    place(shop, {"settled": [{"by": "Gift card", "amount": 390}, {**INVOICE["settled"][0], "amount": 4000}]})
    assert payment(shop) == ("partially_paid", 390, 4000, 4000)


def test_an_invoice_is_due_beside_the_share_of_a_card(shop):
    shop.order(CUPS, POT, settled=[{**INVOICE["settled"][0], "amount": 4000}])
    assert payment(shop) == ("awaiting_payment", 0, 4390, 4000)
    shop.ship()
    assert payment(shop) == ("partially_paid", 390, 4000, 4000)


@pytest.mark.parametrize(("paid", "status"), [(0, "voided"), (2000, "partially_paid"), (4390, "paid")])
def test_a_cancelled_invoice_is_paid_only_if_all_of_it_arrived(shop, paid, status):
    place(shop, INVOICE)
    if paid:
        pay(shop, paid)
    shop.do(c.CancelOrder("o1"))
    assert payment(shop) == (status, paid, 0, 0)


def test_a_reduced_invoice_is_paid_once_the_rest_has_arrived(shop):
    place(shop, INVOICE)
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    pay(shop, 1390)
    assert payment(shop) == ("paid", 1390, 0, 0)


def test_an_unpaid_invoice_whose_goods_came_back_is_voided(shop):
    place(shop, INVOICE)
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=4390))
    assert payment(shop) == ("voided", 0, 0, 0)


def test_the_original_order_awaits_the_cash_that_a_replacement_collects(shop):
    place(shop, CASH)
    shop.fill(pot=1)
    shop.ship(outcome=None)
    shop.do(c.ResolveParcel("o1", parcel=1, problem="lost", resolution="replace", replacement_id="again"))
    assert payment(shop) == ("awaiting_payment", 0, 4390, 4390)
    assert payment(shop, "again") == ("paid", 0, 0, 0)


@pytest.mark.parametrize(
    ("language", "words"), [("en", "Please pay €43.90"), ("de", "Sie 43,90"), ("fr", "régler 43,90")]
)
def test_the_shipping_email_asks_for_the_cash_even_for_a_gift(shop, inbox, language, words):
    place(shop, CASH, language=language, gift_message="Enjoy")
    shop.ship(outcome=None)
    assert words in text_of(inbox[-1])


def test_the_shipping_email_of_a_gift_omits_the_invoice(shop, inbox):
    place(shop, INVOICE, gift_message="Enjoy")
    shop.ship()
    assert "€" not in email(inbox, "on its way")


def test_goods_that_an_edit_adds_to_the_cash_are_not_called_paid(shop, inbox):
    place(shop, CASH)
    shop.do(
        c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=700)], paid_by="Cash on delivery", notify=True)
    )
    assert "Please pay €50.90" in text_of(inbox[-1])
    assert "You paid" not in text_of(inbox[-1])
    shop.ship(outcome=None)
    assert "Please pay €50.90" in text_of(inbox[-1])


def test_the_return_of_unpaid_goods_announces_no_refund(shop, inbox):
    place(shop, INVOICE)
    shop.ship()
    shop.take_back("o1", {2: 1})
    assert not [message for message in inbox if "refund" in message["Subject"].lower()]
    assert fold_order(events(shop)).awaited == 1390


@pytest.mark.parametrize("is_refused", [True, False])
def test_a_replacement_is_called_free_only_if_the_cash_was_collected(shop, inbox, is_refused):
    shop.fill(pot=1)
    place(shop, CASH)
    shop.ship(outcome="returned" if is_refused else "delivered")
    shop.do(c.ResolveParcel("o1", problem=None if is_refused else "damaged", resolution="replace", replacement_id="r1"))
    shop.ship("r1", outcome=None)
    assert ("free of charge" in email(inbox, "replacement")) is not is_refused
    assert ("Please pay €43.90" in email(inbox, "replacement")) is is_refused
    assert ("Please pay €43.90" in email(inbox, "r1")) is is_refused


@pytest.mark.parametrize(
    ("terms", "reason"),
    [
        (TRANSFER | {"settled": [{"by": "Transfer", "amount": 4390}]}, "needs a part"),
        (TRANSFER | {"settled": [{"by": "Transfer", "amount": 1, "paid_later": True}]}, "cover the total"),
        (TRANSFER | {"cash_on_delivery": 1}, "cannot be combined"),
        (CASH | {"settled": [{"by": "A", "amount": 1, "paid_later": True}, {"by": "B", "amount": 4389}]}, "the parts"),
    ],
)
def test_contradictory_payment_terms_are_refused(terms, reason):
    with pytest.raises(CommandRefused, match=reason):
        parse_order(json.dumps(order_document("o1", CUPS, POT, shipping=390, **terms)).encode())


@pytest.mark.parametrize(
    ("marked", "unmarked", "cash", "is_ambiguous"),
    [
        (("Invoice", 3000), ("Carrier", 1390), 1390, True),
        (("Invoice", 2195), ("Carrier", 2195), 2195, True),
        (("Invoice", 3000), ("Shop", 1390), 1000, True),
        (("Carrier", 1390), ("Gift card", 3000), 1390, False),
        (("Cash on delivery", 2195), ("Gift card", 2195), 2195, False),
    ],
)
def test_cash_on_delivery_must_not_be_an_unmarked_part_beside_an_invoice(marked, unmarked, cash, is_ambiguous):
    settled = [{"by": marked[0], "amount": marked[1], "paid_later": True}, {"by": unmarked[0], "amount": unmarked[1]}]
    document = order_document("o1", CUPS, POT, shipping=390, settled=settled, cash_on_delivery=cash)
    with pytest.raises(CommandRefused, match="its own part") if is_ambiguous else nullcontext():
        parse_order(json.dumps(document).encode())


def test_the_customer_of_an_unpaid_import_is_not_asked_for_money_that_the_shop_may_have(shop, inbox):
    place(shop, {"settled": [{"by": "Shop (unpaid at import)", "amount": 4390}]})
    shop.ship()
    assert "to pay" not in email(inbox, "on its way")
    pay(shop, 4000)
    assert still_to_pay(shop.view("o1")) == 390


def test_an_equal_installment_after_the_deadline_is_owed_too(shop):
    place(shop, TRANSFER)
    pay(shop, 1000)
    shop.advance(days=4)
    assert recordable_payment(shop.view("o1"))
    for _ in range(2):
        pay(shop, 1000)
        assert money(shop).owed == 2000


@pytest.mark.parametrize("paid", [0, 4000])
def test_waiving_the_rest_of_a_transfer_ships_the_order_unless_nothing_was_paid(shop, paid):
    place(shop, TRANSFER)
    if paid:
        pay(shop, paid)
    shop.do(c.RefundOrder("o1", amount=4390 - paid))
    assert bool(shop.holds()) == (not paid)


@pytest.mark.parametrize("is_store_credit", [True, False])
def test_the_email_about_a_repayment_mentions_no_bank_statement(shop, inbox, is_store_credit):
    place(shop, INVOICE)
    pay(shop)
    shop.do(c.RefundOrder("o1", amount=500, outside_gateway=is_store_credit))
    shop.do(c.SettleMoneyOwed("o1", item="outside-500", note="repaid"))
    assert "statement" not in email(inbox, "refund")
    assert "questions about this refund" in email(inbox, "refund")


@pytest.mark.parametrize("name", ["Cash on delivery", "COD"])
def test_an_edit_that_names_cash_on_delivery_is_collected_or_refused(shop, name):
    cups = {"sku": "cup", "quantity": 4, "amount": 4000}
    add = [c.NewLine(sku="cup", quantity=1, amount=1000)]
    shop.order(cups, payment=None, **CASH)
    with pytest.raises(CommandRefused, match="no parcel can collect"):
        shop.do(c.EditOrder("o1", add=add, paid_by=f"Transfer instead of {name}"))
    shop.do(c.EditOrder("o1", add=add, paid_by=name))
    assert shop.view("o1").placed.cash_on_delivery == 5390
    shop.order(cups, order_id="o2")
    with pytest.raises(CommandRefused, match="no parcel can collect"):
        shop.do(c.EditOrder("o2", add=add, paid_by=name))
