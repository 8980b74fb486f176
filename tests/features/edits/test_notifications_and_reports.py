"""What webhooks, emails, reports, packing slips and the customer export say about an edited order."""

import json
from contextlib import closing
from datetime import UTC, timedelta
from unittest.mock import Mock

import pytest

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.back_office.outgoing_webhooks.event_types import matching_types
from orderwright.application.back_office.outgoing_webhooks.message_builder import MessageBuilder
from orderwright.application.back_office.privacy.export import Export
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.returns import return_rows
from orderwright.application.back_office.reports.shipments import shipment_rows
from orderwright.application.back_office.shipping.pick_list import pick_list_entry
from orderwright.domain.outside import PaymentCaptured
from orderwright.domain.process.core.context import Context
from orderwright.domain.process.core.events import StepSucceeded
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.orders.notifications import begin_notify
from orderwright.domain.redaction import unredacted
from tests.kit.emails import render
from tests.kit.shop.shop import Shop

SWAP = [c.Swap(line=2, sku="big/pot", name="Big pot")]
LID = [c.NewLine(sku="lid", quantity=1, amount=700, line_id="L9")]
TOKEN = "tok_second"


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for sku in ("cup", "pot", "big/pot", "lid"):
            shop.receive(sku, 3)
        shop.submit(letters=("placed",))
        yield shop


def webhooks(shop, *patterns):
    page = shop.store.read_orders(["o1"])
    messages = MessageBuilder(shop.store, shop.store).build(page, matching_types(patterns), 0)
    return [(body["type"], body["data"]) for body in (json.loads(message.body) for message in messages)]


def emails(shop, language="en"):
    """Return the template and text of each email that was sent, as a retry would send it now."""
    events, result = [row.event for row in shop.store.read_orders(["o1"])], []
    for event in events:
        if isinstance(event, StepSucceeded) and event.step is Step.NOTIFY:
            key = JobKey(order_id="o1", step=event.step, part=event.part, ordinal=event.ordinal)
            request = begin_notify(shop.view("o1"), key, Context(now=shop.store.now())).request
            email = render(request.template, dict(request.facts), language=language, details=request.details)
            result.append((request.template, email.text.replace("\N{MULTIPLICATION SIGN}", "x")))
    return result


def skus(lines):
    return [line["sku"] for line in lines]


def test_webhooks_report_the_edit_both_payments_and_the_appended_lines(shop):
    shop.do(c.EditOrder("o1", swap=SWAP, add=LID, payment=TOKEN))
    shop.ship()
    shop.do(c.RefundOrder("o1"))
    data = dict(webhooks(shop, "order.*", "parcel.shipped"))
    assert sorted(data) == ["order.accepted", "order.closed", "order.edited", "parcel.shipped"]
    assert data["order.edited"] == {
        "order_id": "o1",
        "original_order_id": None,
        "actor": "program",
        "edit": 1,
        "removed": [{"line": 2, "line_id": None, "sku": "pot", "quantity": 1}],
        "added": [
            {"line": 3, "line_id": None, "sku": "big/pot", "quantity": 1},
            {"line": 4, "line_id": "L9", "sku": "lid", "quantity": 1},
        ],
        "total": 5199,
        "currency": "EUR",
    }
    assert skus(data["parcel.shipped"]["lines"]) == ["cup", "big/pot", "lid"]
    assert (data["order.accepted"]["total"], data["order.closed"]["outcome"]) == (4499, "delivered")
    for name in ("payment.captured", "payment.refunded"):
        payments = sorted((item["amount"], item["edit"], item["parcel"]) for _, item in webhooks(shop, name))
        assert payments == [(700, 1, None), (4499, None, 1)]


def test_a_second_payment_that_the_checkout_captured_is_reported_once(shop, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(
            shop.world.services.payments,
            "authorize",
            lambda request: PaymentCaptured(reference="paid", amount=request.amount),
        )
        shop.do(c.EditOrder("o1", add=LID, payment=TOKEN))
    shop.ship()
    assert [(item["amount"], item["edit"]) for _, item in webhooks(shop, "payment.*")] == [(700, 1), (4499, None)]


def test_a_declined_second_payment_refuses_the_edit_and_is_no_failed_order_payment(shop):
    shop.world.services.behave(soft_decline_share=1)
    shop.do(c.EditOrder("o1", add=LID, payment=TOKEN, notify=True))
    [_, (name, data)] = webhooks(shop, "*")
    assert (name, data["edit"], data["reason"]) == ("order.edit_refused", 1, "payment_failed")
    assert [template for template, _ in emails(shop)] == ["order_placed"]


def test_cancellations_after_an_edit_name_only_the_units_that_they_cancel(shop):
    shop.do(c.EditOrder("o1", swap=SWAP))
    shop.do(c.CancelOrder("o1", lines={3: 1}))
    shop.do(c.CancelOrder("o1"))
    cancellations = [(skus(data["lines"]), data["partial"]) for _, data in webhooks(shop, "order.cancelled")]
    assert cancellations == [(["big/pot"], True), (["cup"], False)]
    sent = dict(emails(shop))
    assert list(sent) == ["order_placed", "lines_cancelled", "order_cancelled"]
    assert ("1 x Big pot" in sent["lines_cancelled"], "Big pot" in sent["order_placed"]) == (True, False)
    assert "items:\n\n- 3 x cup: €10.00\n\n" in sent["order_cancelled"]
    assert "We will refund any payment" in sent["order_cancelled"]


def test_each_email_describes_its_own_edit(shop):
    shop.do(c.EditOrder("o1", swap=SWAP, notify=True))
    shop.do(c.EditOrder("o1", add=LID, payment=TOKEN, notify=True))
    shop.do(c.EditOrder("o1", remove={1: 3}, notify=True))
    same, higher, lower = (text for template, text in emails(shop) if template == "order_edited")
    assert "Removed:\n- 1 x pot: €30.00\n\nAdded:\n- 1 x Big pot: €30.00\n\nYour total stays" in same
    assert "€7.00 higher.\n\nYou paid €7.00 for this change in a separate payment." in higher
    assert ("€10.00 lower" in lower, "Removed" in higher, "Added" in lower, "paid" in lower) == (True, *[False] * 3)
    assert "7,00\xa0€ gesondert bezahlt" in emails(shop, "de")[2][1]


def test_the_packing_slip_and_the_reports_list_the_appended_lines(shop):
    shop.do(c.EditOrder("o1", swap=SWAP, add=LID, payment=TOKEN))
    entry = pick_list_entry(shop.view("o1"), 1, shop.world.key_store, ())
    assert [line[1:3] for line in entry.goods[1:]] == [("big/pot", "Big pot"), ("lid", "")]
    shop.ship()
    shop.take_back("o1", {4: 1})
    today = shop.store.now().date()
    period = Period(first=today - timedelta(1), last=today + timedelta(1), zone=UTC)
    shipped = [(row.line, row.sku, row.line_id) for row in shipment_rows(shop.store, period)]
    assert shipped == [(1, "cup", ""), (3, "big/pot", ""), (4, "lid", "L9")]
    refunded = list(return_rows(shop.store, period))[-1]
    assert (refunded.line_id, refunded.sku, refunded.refund) == ("L9", "lid", 7)


def test_the_customer_export_has_the_appended_lines_and_no_token(shop):
    shop.do(c.EditOrder("o1", swap=SWAP, add=LID, payment=TOKEN))
    orders, labels = Mock(store=shop.store, key_store=shop.world.key_store), Mock(form_keys=lambda _key: ())
    labels.by_key.side_effect = CommandRefused("no file")
    events = Export(orders=orders, dead_letters=Mock(), labels=labels)._order("o1")["events"]
    assert [skus(event["lines"]) for event in events if event["type"] == "OrderEdited"] == [["big/pot", "lid"]]
    assert TOKEN not in unredacted(events)
