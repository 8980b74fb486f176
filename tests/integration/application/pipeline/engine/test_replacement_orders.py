"""Test on PostgreSQL that an order's event and its effect on a replacement or an original order are stored together."""

from dataclasses import replace

import pytest

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.application.pipeline.engine import replacement_order_holds
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.outside import (
    DisputeState,
    ParcelStatus,
    PaymentState,
    PaymentStates,
    ReadPayments,
    TrackParcel,
)
from orderwright.domain.process import Policy
from orderwright.domain.process.accounts.balance import balance
from tests.kit.orders import an_order, eur
from tests.kit.shop.faulty_stores import AFTER, BEFORE
from tests.kit.shop.pipeline import drive


@pytest.mark.parametrize("fault", [BEFORE, AFTER, "conflict"])
def test_a_dispute_is_never_stored_without_the_hold(shop, monkeypatch, fault):
    shop.policy = Policy(sync_payments=True)
    shop.handler = replace(shop.handler, policy=shop.policy)
    shop.receive("cup", 3)  # so that the replacement is backordered
    shop.receive("pot", 1)
    shop.place("o1")
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    shop.handler.execute(c.ResolveParcel("o1", problem="damaged", resolution="replace"), actor="staff")
    call, read, faults = shop.world.call, replacement_order_holds.read_replacements, [fault]

    def report_dispute(request, **options):
        if not isinstance(request, ReadPayments):
            return call(request, **options)
        dispute = DisputeState(reference="dp_1", amount=eur(4499), reason="fraudulent", lost=None)
        state = PaymentState(reference=request.references[0], captured=eur(4499), capturable=0, disputes=(dispute,))
        return PaymentStates(states={state.reference: state})

    def read_then_fail(store, view):
        replacements = read(store, view)
        if faults == ["conflict"]:
            shop.handler.execute(c.HoldOrder("o1-R1"), actor="staff")
        else:
            shop.store.faults.queued["transaction"] += faults
        faults.clear()
        return replacements

    def is_disputed():
        disputed = shop.view("o1").payment.has_open_dispute()
        assert disputed == ("PAYMENT_REVIEW" in shop.view("o1-R1").order.holds)
        return disputed

    monkeypatch.setattr(shop.world, "call", report_dispute)
    monkeypatch.setattr(replacement_order_holds, "read_replacements", read_then_fail)
    shop.handler.execute(SyncPayment("o1"), actor="staff")
    drive(shop, is_disputed)
    assert not shop.store.dead_letters()


@pytest.mark.parametrize("is_changed_concurrently", [False, True])
def test_a_tracked_delivery_is_never_stored_without_the_payment_of_the_original(
    shop, monkeypatch, is_changed_concurrently
):
    call, read = shop.world.call, replacement_order_holds.read_originals
    fates = ["lost"]
    reported = []
    refunds = [c.RefundOrder("o1", amount=130)] * is_changed_concurrently

    def report_fate(request, **options):
        if isinstance(request, TrackParcel):
            reported.append(fates[-1])
            return ParcelStatus(status=fates[-1], at=shop.store.now())
        return call(request, **options)

    def read_then_refund(store, view):
        with_originals = read(store, view)
        if refunds and "delivered" in reported:
            shop.handler.execute(refunds.pop(), actor="staff")
        return with_originals

    def is_delivered():
        delivered = any(parcel.delivered for parcel in shop.view("o1-R1").fulfillments.values())
        money = balance(shop.view("o1"))
        assert (money.paid, money.due) == ((total, 0) if delivered else (0, total))
        return delivered

    monkeypatch.setattr(shop.world, "call", report_fate)
    monkeypatch.setattr(replacement_order_holds, "read_originals", read_then_refund)
    total = an_order().total.amount
    shop.receive("cup", 6)
    shop.receive("pot", 2)
    cash = SettledElsewhere(by="Cash on delivery", amount=total)
    shop.place("o1", payment_token="", settled=(cash,), cash_on_delivery=total)
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    fates.append("delivered")
    shop.handler.execute(c.ResolveParcel("o1", resolution="replace"), actor="staff")
    drive(shop, is_delivered, wake_ready_jobs=True)
    assert not refunds
    assert not shop.store.dead_letters()


def test_a_worker_does_not_overwrite_cash_that_a_later_replacement_has_just_collected(shop, monkeypatch):
    call, read = shop.world.call, replacement_order_holds.read_replacements
    fates = ["lost"]
    reads = []

    def report_fate(request, **options):
        if isinstance(request, TrackParcel):
            return ParcelStatus(status=fates[-1], at=shop.store.now())
        return call(request, **options)

    def read_then_deliver(store, view):
        replacements = read(store, view)
        reads.append(view.order_id)
        if view.order_id == "r1" and reads.count("r1") == 2:  # before the commit of the sent email
            shop.handler.execute(c.RecordDelivery("r2", parcel=1, outcome="delivered"), actor="staff")
        return replacements

    monkeypatch.setattr(shop.world, "call", report_fate)
    total = an_order().total.amount
    shop.receive("cup", 9)
    shop.receive("pot", 3)
    cash = SettledElsewhere(by="Cash on delivery", amount=total)
    shop.place("o1", payment_token="", settled=(cash,), cash_on_delivery=total)
    shop.worker()
    drive(shop, lambda: shop.closed("o1"), wake_ready_jobs=True)
    shop.handler.execute(c.ResolveParcel("o1", resolution="replace", replacement_id="r1"), actor="staff")
    drive(shop, lambda: shop.closed("r1") and not shop.store.runs("r1"), wake_ready_jobs=True)
    fates.append("in_transit")
    shop.handler.execute(c.ResolveParcel("r1", resolution="replace", replacement_id="r2"), actor="staff")
    drive(shop, lambda: any(p.has_left() for p in shop.view("r2").fulfillments.values()), wake_ready_jobs=True)
    drive(shop, lambda: not shop.store.runs("r1"), wake_ready_jobs=True)

    monkeypatch.setattr(replacement_order_holds, "read_replacements", read_then_deliver)
    emails = len(shop.view("r1").process.emails)
    shop.handler.execute(c.ResendEmail("r1", number=emails), actor="staff")
    drive(shop, lambda: len(shop.view("r1").process.emails) > emails, wake_ready_jobs=True)
    money = balance(shop.view("o1"))
    assert (money.paid, money.due) == (total, 0)
