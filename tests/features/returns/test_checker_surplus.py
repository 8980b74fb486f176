"""The checker accepts correct histories of parcels that left unplanned or were corrected, and detects wrong ones."""

import re
from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.order import Order, ShippingPolicy
from orderwright.domain.process.shipping import departures
from tests.kit.checker.completion import every_order_ends_once
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.mutable_evidence import MutableEvidence
from tests.kit.shop.shop import Shop


def sent_after_cancellation(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1", reason="customer"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))


def charged(shop):
    sent_after_cancellation(shop)
    shop.do(c.CollectPayment("o1"))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))


def taken_back(shop):
    sent_after_cancellation(shop)
    shop.take_back("o1", {1: 3, 2: 1}, resolution="none")


def sold_again(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1", reason="customer"))
    shop.submit("o2")
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))


def missed_by_a_count(shop):
    shop.submit()
    shop.receive("pot", 1, "south")
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1", lines={1: 3, 2: 1}))


def completed_later(shop):
    shop.submit(policy=ShippingPolicy.COMPLETE)
    shop.do(c.AdjustStock("north", "cup", -1, reason="count"))
    shop.do(c.ReceiveStock("north", "cup", 1, delivery="late"))
    shop.ship()


def corrected(shop):
    shop.submit()
    shop.ship()
    shop.do(c.ShipParcel("o1", tracking="T2", correct=True))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost", correct=True))


def without(kind, stream):
    return lambda run: run.remove_event(run.event(kind, stream))


def changed(kind, stream, **data):
    return lambda run: run.event(kind, stream)["data"].update(data)


def repeated(kind, stream):
    return lambda run: run.insert_event(run.event(kind, stream), after=run.last_event())


def picked_while_incomplete(run):
    run.insert_event(run.event("PickStarted", "o1+1"), after=run.event("AssignmentReduced", "o1"))


def picked_while_surplus_is_owed(run):
    run.insert_event(run.event("PickStarted", "o1+2"), after=run.event("SentAnyway", "o1+1"))


def findings(shop, evidence):
    ends = every_order_ends_once(Evidence({**evidence.tables, "step_runs": []}))
    return shop.violations(evidence) + [f"K8 {text}" for _, text in ends if "has no job" not in text]


@pytest.fixture
def stocked():
    with closing(Shop()) as shop:
        shop.receive("cup", 3)
        shop.receive("pot", 1)
        yield shop


@pytest.mark.parametrize(
    ("history", "corrupt", "finding"),
    [
        (sent_after_cancellation, without("StockShipped", "cup"), "K13 deducts 0 .* 3 left"),
        (sent_after_cancellation, repeated("StockShipped", "cup"), "K13 deducts 6 .* 3 left"),
        (sent_after_cancellation, repeated("SentAnyway", "o1+1"), "K15 SentAnyway .* too many"),
        (sold_again, without("CheckRequested", "o1+1"), "K13 deducts 0"),
        (sold_again, changed("StockReceived", "cup", quantity=4), "K13 had 1 unallocated"),
        (charged, without("SentAnyway", "o1+1"), "K15 ShipmentAccepted .* too many"),
        (charged, without("AssignmentExtended", "o1"), "K8 .* after it was closed: .*Captured"),
        (charged, without("AssignmentExtended", "o1"), "K12 ShipmentAccepted .* not in the plan"),
        (charged, changed("OutcomeCorrected", "o1", outcome="undelivered"), "K12 .* expected delivered"),
        (charged, without("Voided", "o1"), "K7 AuthorizationStarted .* while authorized"),
        (taken_back, changed("ReturnRequested", "o1", unbilled=False), "K42 returned"),
        (taken_back, changed("ReturnSettled", "o1", resolution="replace"), "K42 unbilled: .* compensates"),
        (taken_back, without("SentAnyway", "o1+1"), "K42 unbilled: .* too many"),
        (missed_by_a_count, changed("AssignmentExtended", "o1", stood_down=[]), "K15 1 more of line 2"),
        (missed_by_a_count, picked_while_surplus_is_owed, "K41 .* have already left"),
        (completed_later, picked_while_incomplete, "K41 .* missing units"),
        (completed_later, without("UnitsRestored", "o1+1"), "K13 .* a second time"),
        (corrected, without("DeliveryWithdrawn", "o1+1"), "K7 has two delivery results"),
        (corrected, without("Undelivered", "o1+1"), "K7 DeliveryWithdrawn does not replace"),
    ],
)
def test_a_corruption_is_detected(stocked, history, corrupt, finding):
    history(stocked)
    assert findings(stocked, stocked.evidence()) == []
    run = MutableEvidence(stocked.evidence())
    corrupt(run)
    assert any(re.match(finding, text) for text in findings(stocked, run.evidence()))


@pytest.mark.parametrize(
    ("history", "owner", "name", "finding"),
    [
        (sent_after_cancellation, departures, "_deduct_unplanned", "K13 deducts 0"),
        (completed_later, Order, "is_incomplete", "K41 is still picked"),
    ],
)
def test_a_seeded_bug_is_detected(stocked, monkeypatch, history, owner, name, finding):
    monkeypatch.setattr(owner, name, lambda *_: ())
    history(stocked)
    assert any(text.startswith(finding) for text in findings(stocked, stocked.evidence()))


def test_schema_1_of_sent_anyway_deducts_no_stock(stocked):
    sent_after_cancellation(stocked)
    run = MutableEvidence(stocked.evidence())
    sent = run.event("SentAnyway", "o1+1")
    sent["schema"] = 1
    del sent["data"]["units"]
    assert any(text.startswith("K13 deducts 3") for text in findings(stocked, run.evidence()))
    run.tables["events"] = [row for row in run.tables["events"] if row["position"] <= sent["position"]]
    assert findings(stocked, run.evidence()) == []


def test_cancelled_surplus_can_be_charged_while_the_order_has_a_backorder(stocked):
    stocked.submit()
    stocked.do(c.CancelOrder("o1", reason="customer", lines={2: 1}))
    stocked.do(c.ReportShortPick("o1", lines={1: 1}))
    stocked.do(c.ShipParcel("o1", parcel=1, tracking="T1", lines={1: 2, 2: 1}))
    assert stocked.view("o1").order.backorders

    stocked.do(c.CollectPayment("o1"))

    assert (sum(stocked.amounts("captures")), findings(stocked, stocked.evidence())) == (666 + 499 + 3000, [])


def test_a_report_that_names_only_a_carrier_records_it_and_can_be_repeated(stocked):
    stocked.submit()
    report = c.ShipParcel("o1", parcel=1, carrier="van")
    stocked.do(report, key="first")

    assert stocked.view("o1").fulfillments[1].carrier == "van"
    assert (stocked.do(report, key="first").status, stocked.do(report).status) == ("duplicate", "no_change")
    assert findings(stocked, stocked.evidence()) == []


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_goods_that_left_before_the_risk_check_of_a_new_address_are_charged_without_it(stocked, is_cancelled):
    stocked.submit()
    stocked.do(c.HoldOrder("o1"))
    stocked.do(
        c.ChangeAddress("o1", address=c.Address(name="Test Customer", street="2 Road", city="Oslo", country="NO"))
    )
    if is_cancelled:
        stocked.do(c.CancelOrder("o1", lines={2: 1}))
    else:
        stocked.reject_captures()
    stocked.do(c.ShipParcel("o1", parcel=1, tracking="T1", lines={1: 3, 2: 1}, confirm=True))
    stocked.do(c.ReleaseOrder("o1", reason="OTHER"))
    stocked.do(c.CollectPayment("o1"))
    view = stocked.view("o1")
    assert (view.order.risk, view.payment.authorizations > 1) == (None, True)
    assert stocked.violations() == []
