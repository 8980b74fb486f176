"""Test on PostgreSQL that a dispute and the hold on the order's replacement are stored together."""

from dataclasses import replace

import pytest

from orderwright import commands as c
from orderwright.application.engine import replacement_order_holds
from orderwright.application.payments.commands import SyncPayment
from orderwright.domain.outside import DisputeState, PaymentState, PaymentStates, ReadPayments
from orderwright.domain.process import Policy
from tests.kit.orders import eur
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
