"""The payment's state after operations that were lost in a restore or made at the provider."""

import pytest

from orderwright.domain.outside import PaymentState, RefundState
from orderwright.domain.payment import DECIDER, events
from orderwright.domain.payment.provider_comparison import differences
from orderwright.domain.payment.state import Dispute, ExternalRefund, Payment, Receipt, Refund, Share, evolve
from tests.kit.orders import LATER, NOON, eur

AUTHORIZED = (
    events.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(1000), at=NOON),
    events.Authorized(key="o1:auth:1", reference="pi_1", amount=eur(1000), expires_at=LATER, at=NOON),
)
VOID_STARTED = events.VoidStarted(key="o1:void:1", ordinal=1, at=NOON)
VOID_FAILED = events.VoidFailed(key="o1:void:1", code="not_allowed", at=NOON)


def test_new_operations_are_numbered_after_those_that_a_restore_lost():
    lost = {"o1:auth:3": "authorize", "o1:void:2": "void", "o1+1:capture:4": "capture", "o1+1:refund:5:1": "refund"}
    keys = tuple(events.ReservedKey(key=key, operation=operation) for key, operation in lost.items())
    payment = DECIDER.fold([*AUTHORIZED, events.PaymentKeysReserved(keys=keys, at=NOON)])
    assert (payment.authorizations, payment.voids, payment.captures, payment.refund_runs) == (3, 2, {"o1+1": 4}, 5)


@pytest.mark.parametrize(("captured", "void_failed"), [(999, "not_allowed"), (1000, None)])
def test_a_failed_void_matters_until_the_whole_authorization_is_captured(captured, void_failed):
    capture = events.CapturedExternally(
        capture_id="o1+e1+0", payment="pi_1", amount=eur(captured), from_authorization=captured, at=NOON
    )
    assert DECIDER.fold([*AUTHORIZED, VOID_STARTED, VOID_FAILED, capture]).void_failed == void_failed


@pytest.mark.parametrize("result", [VOID_FAILED, events.Voided(key="o1:void:1", reference="v", amount=eur(7), at=NOON)])
def test_the_void_of_an_unused_payment_does_not_count_for_the_order_s_own(result):
    synced = events.PaymentSynced(unused=(events.UnusedPayment(token="pi_2", amount=eur(7)),), at=NOON)
    started = DECIDER.fold([synced, VOID_STARTED])
    assert (started.open.token, started.open.amount) == ("pi_2", eur(7))
    payment = DECIDER.fold([synced, VOID_STARTED, result])
    assert (payment.open, payment.voided, payment.void_failed) == (None, None, None)


@pytest.mark.parametrize(
    ("code", "is_authorized", "of_rejected"),
    [("amount_mismatch", False, True), ("amount_mismatch", True, False), ("no_funds", False, False)],
)
def test_only_the_refund_of_a_rejected_payment_may_be_charged_again(code, is_authorized, of_rejected):
    declined = events.AuthorizationDeclined(key="o1:auth:1", code=code, kind="soft", at=NOON)
    refund = events.RefundedExternally(payment="pi_0", reference="re_1", amount=eur(500), at=NOON)
    payment = DECIDER.fold([AUTHORIZED[0], declined, *(AUTHORIZED if is_authorized else ()), refund])
    assert payment.external_refunds["re_1"].of_rejected == of_rejected


def test_an_external_capture_has_the_reference_that_its_refund_needs():
    capture = events.CapturedExternally(
        capture_id="o1+e1+0", payment="pi_1", amount=eur(400), from_authorization=400, at=NOON
    )
    assert DECIDER.fold([*AUTHORIZED, capture]).receipts == {"o1+e1+0": Receipt(capture="pi_1", authorization="pi_1")}


def refund_of(amount, state):
    return Refund(shares={"o1+1": Share(amount=eur(amount), ordinal=1, state=state, reference="re_1")})


@pytest.mark.parametrize(("status", "expected"), [("pending", []), ("succeeded", [events.Refunded])])
def test_a_pending_refund_counts_as_paid_only_when_the_provider_has_paid_it(status, expected):
    payment = Payment(refunds={1: refund_of(300, "pending")})
    refund = RefundState(reference="re_1", amount=eur(300), status=status, ours=True)
    state = PaymentState(reference="pi_1", captured=eur(0), capturable=0, refunds=(refund,))
    assert [type(event) for event in differences("o1", payment, state, NOON)] == expected


def test_an_external_refund_replaces_refused_refunds_only_up_to_its_own_amount():
    payment = Payment(
        refunds={1: refund_of(300, "refused"), 2: refund_of(300, "refused")},
        external_refunds={"re_2": ExternalRefund(payment="pi_1", amount=eur(400), unsent=(1, 2))},
    )
    assert payment.replaced_refunds("EUR") == payment.replaced_refunds("EUR") == {1: 300, 2: 100}


def test_a_lost_dispute_pays_only_the_part_of_a_refused_refund_that_no_external_refund_paid():
    payment = Payment(
        refunds={1: refund_of(300, "refused")},
        external_refunds={"re_2": ExternalRefund(payment="pi_1", amount=eur(100), unsent=(1,))},
        disputes={"dp_1": Dispute(amount=eur(900), lost=True, unsettled=frozenset({(1, "o1+1")}))},
    )
    assert payment.replaced_by_disputes("EUR") == payment.replaced_by_disputes("EUR") == {1: 200}

    settled = events.RefundSettled(
        number=1, fulfillment_id="o1+1", amount=eur(300), how="elsewhere", by="ada", note="", at=NOON
    )
    refund = evolve(payment, settled).refunds[1]
    assert (refund.paid_externally, refund.paid_by_disputes, refund.failed_externally) == (300, 200, 0)


@pytest.mark.parametrize(("currency", "by_capture"), [("", {"o1+1": 600}), ("EUR", {"o1+1": 600}), ("USD", {})])
def test_the_refundable_amount_excludes_own_and_external_refunds(currency, by_capture):
    payment = Payment(
        accepted={"pi_1": 0},
        captured={"o1+1": eur(1000)},
        receipts={"o1+1": Receipt(capture="ch_1", authorization="pi_1")},
        refunds={1: refund_of(300, "refunded")},
        external_refunds={"re_2": ExternalRefund(payment="pi_1", amount=eur(100))},
    )
    assert payment.refundable_by_capture(currency) == by_capture
    assert payment.most_refundable(currency) == sum(by_capture.values())


def test_nothing_can_be_collected_only_after_a_lapsed_authorization_is_released():
    lapsed = [*AUTHORIZED, events.AuthorizationExpiring(at=NOON)]
    voided = events.Voided(key="o1:void:1", reference="v", amount=eur(1000), at=NOON)
    assert not DECIDER.fold(lapsed).can_collect_nothing()
    assert not DECIDER.fold([*AUTHORIZED, VOID_STARTED, voided]).can_collect_nothing()
    assert DECIDER.fold([*lapsed, VOID_STARTED, voided]).can_collect_nothing()
