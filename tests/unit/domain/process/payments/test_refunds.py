"""Tests for refunds: amounts, limits, gateway failures and manual resolution."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.application.back_office.privacy.customer_orders import obligations
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.errors import CommandRefused, Incident
from orderwright.domain.process import OrderView, StepFailed, StepRetried, Template, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.domain.example_order import make_shop, place
from tests.kit.domain.refunds import PAID, REFUND, apply_result, begin, respond, with_refund
from tests.kit.orders import CUPS, LATER, NOON, POT, an_order, assigned, eur, units
from tests.kit.views import APPROVED, authorized, captured, handed_over, planned, scheduled, view_after

TWO_PARCELS = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
BOTH_PAID = captured(handed_over(captured(handed_over(TWO_PARCELS), 1499), 2), 3000, 2)


def amounts(view: OrderView) -> dict[str, int]:
    return {parcel: share.amount.amount for parcel, share in list(view.payment.refunds.values())[-1].shares.items()}


def dead_lettered(view: OrderView, key: JobKey = REFUND) -> OrderView:
    failed = StepFailed(step=key.step, part=key.part, ordinal=key.ordinal, attempts=1, reason="no", at=NOON)
    return view_after(failed, view=view)


@pytest.mark.parametrize(
    ("options", "amount"),
    [
        ({}, 4499),
        ({"amount": 500}, 500),
        ({"lines": [(1, 1)]}, 333),
        ({"lines": [(1, 3)]}, 1000),
        ({"lines": [(1, 1), (2, 1)]}, 3333),
        ({"shipping": True}, 499),
        ({"lines": [(2, 1)], "shipping": True}, 3499),
    ],
)
def test_refund_amount_for_lines_shipping_or_the_whole_order(options: dict[str, Any], amount: int) -> None:
    assert amounts(with_refund(**options)) == {"o1+1": amount}


@pytest.mark.slow
@given(st.integers(30, 10**6), st.integers(1, 30))
def test_the_units_of_a_line_add_up_to_its_amount(amount: int, quantity: int) -> None:
    line = replace(CUPS, amount=amount, quantity=quantity)
    placed = an_order(line, shipping=0)
    view = captured(handed_over(planned(authorized(placed=placed), assigned(1, units(line)))), amount)
    refunded = 0
    for _ in range(quantity):
        view = with_refund(view, lines=[(1, 1)])
        refunded += amounts(view)["o1+1"]
    assert refunded == amount


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"amount": 4500}, "only EUR 44.99 is paid"),
        ({"amount": 0}, "nothing to refund"),
        ({"lines": [(1, 4)]}, "line 1 has 3 paid"),
        ({"lines": [(9, 1)]}, "there is no line 9"),
        ({"amount": 5, "lines": [(1, 1)]}, "not both"),
    ],
)
def test_invalid_refund_is_rejected_with_the_reason(options: dict[str, Any], message: str) -> None:
    with pytest.raises(CommandRefused, match=message):
        with_refund(**options)


def test_approved_refund_cannot_be_approved_again() -> None:
    with pytest.raises(CommandRefused, match=r"only EUR 0\.00"):
        with_refund(with_refund(), amount=1)
    with pytest.raises(CommandRefused, match="already refunded"):
        with_refund(with_refund(shipping=True), shipping=True)
    with pytest.raises(CommandRefused, match="line 2 has 0 paid"):
        with_refund(with_refund(lines=[(2, 1)]), lines=[(2, 1)])


def test_uncaptured_payment_cannot_be_refunded() -> None:
    with pytest.raises(CommandRefused, match="nothing to refund"):
        with_refund(handed_over(planned(authorized(), assigned(1, units(CUPS)))))


def test_refund_spanning_two_captures_is_paid_sequentially() -> None:
    view = with_refund(BOTH_PAID, amount=3500)
    assert amounts(view) == {"o1+2": 3000, "o1+1": 500}
    first, second = JobKey("o1", Step.REFUND, 2, 1), JobKey("o1", Step.REFUND, 1, 2)
    assert (Step.REFUND, 2, 1) in scheduled(view)
    assert (Step.REFUND, 1, 2) not in scheduled(view)
    view, result = begin(view, first)
    assert result.request == outside.RefundPayment(
        key="o1+2:refund:1:1", authorization="r1", capture="c1", amount=eur(3000), request_digest="none"
    )
    view, _ = respond(view, outside.PaymentRefunded(reference="b1", amount=eur(3000)), first)
    assert (Step.REFUND, 1, 2) in scheduled(view)
    assert (Step.NOTIFY, 0, Template.REFUNDED + 1) not in scheduled(view)
    view, _ = begin(view, second)
    view, _ = respond(view, outside.PaymentRefunded(reference="b2", amount=eur(500)), second)
    assert (Step.NOTIFY, 0, Template.REFUNDED + 1) in scheduled(view)


def test_rejected_refund_is_dead_lettered_and_retried_with_a_new_key() -> None:
    view, _ = begin(with_refund(amount=5))
    view, result = respond(view, outside.Refused(code="closed"))
    assert result.failed == "the gateway rejected the refund (closed)"
    view = dead_lettered(view)
    assert (Step.REFUND, 1, 1) in scheduled(view), "the run must stay scheduled until an operator resolves it"
    view = view_after(StepRetried(step=Step.REFUND, part=1, ordinal=1, by="ann", note="", at=NOON), view=view)
    assert (Step.REFUND, 1, 1) in scheduled(view)
    assert begin(view)[1].request.key == "o1+1:refund:1:2"


def test_failed_refund_blocks_neither_other_refunds_nor_the_order() -> None:
    view = dead_lettered(with_refund(FIRST_PAID, amount=5))
    assert (Step.LABEL, 2, 1) in scheduled(view)
    assert (Step.REFUND, 1, 2) in scheduled(with_refund(view, amount=6))


FIRST_PAID = captured(handed_over(TWO_PARCELS), 1499)


def test_refund_that_fails_after_success_is_dead_lettered() -> None:
    view, _ = begin(with_refund(amount=5))
    view, _ = respond(view, outside.PaymentRefunded(reference="b1", amount=eur(5)))
    bounced = payments.RecordBounced(reference="b1", code="closed_account", at=LATER)
    view = view_after(*payments.decide(bounced, view.payment), view=view)
    assert not payments.decide(bounced, view.payment), "a duplicate report must be ignored"
    assert (Step.REFUND, 1, 1) in scheduled(view)
    view, result = begin(view)
    assert result.request is None
    assert "still owed the money" in result.failed
    assert begin(dead_lettered(view))[1].request.key == "o1+1:refund:1:2", "resent only on a manual retry"


def test_refund_paid_elsewhere_counts_against_the_limit() -> None:
    view, _ = begin(with_refund(amount=4499))
    view, _ = respond(view, outside.Refused(code="closed"))
    result = steps.resolve_manually(
        dead_lettered(view), REFUND, happened=True, reference="SEPA 17", context=steps.Context(now=LATER)
    )
    view = apply_result(dead_lettered(view), result)
    assert view.payment.refunds[1].shares["o1+1"].state == "elsewhere"
    with pytest.raises(CommandRefused, match=r"only EUR 0\.00"):
        with_refund(view, amount=1)


def test_withdrawn_refund_can_be_approved_again() -> None:
    view = with_refund(lines=[(1, 3)])
    withdraw = payments.SettleRefund(number=1, how="withdrawn", by="ann", note="", at=NOON)
    view = view_after(*payments.decide(withdraw, view.payment), view=view)
    assert Step.REFUND not in {step for step, _, _ in scheduled(view)}
    assert amounts(with_refund(view, lines=[(1, 3)])) == {"o1+1": 1000}


def test_refund_resolved_as_not_done_restarts_as_a_new_job() -> None:
    view, _ = begin(with_refund(amount=5))
    result = steps.resolve_manually(
        dead_lettered(view), REFUND, happened=False, reference="", context=steps.Context(now=LATER)
    )
    view = apply_result(dead_lettered(view), result)
    assert (Step.REFUND, 1, 2) in scheduled(view)
    assert begin(view, JobKey("o1", Step.REFUND, 1, 2))[1].request.key == "o1+1:refund:2:1"


def test_pending_refund_is_polled() -> None:
    view, _ = begin(with_refund(amount=5))
    later, result = respond(view, outside.Pending(reference="b1", after=LATER - NOON))
    assert later == view
    assert result.again_after == LATER - NOON
    assert steps.begin(later, Job(REFUND, 2, 2), steps.Context(now=LATER)).inquire


def test_authorization_can_be_resolved_as_already_captured() -> None:
    start = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(4499), at=NOON)
    view = view_after(an_order(), APPROVED, start)
    authorize = JobKey("o1", Step.AUTHORIZE)
    result = steps.resolve_manually(view, authorize, True, "ch_1", steps.Context(now=NOON), taken=True)
    assert apply_result(view, result).payment.taken == "ch_1"
    with pytest.raises(CommandRefused, match="omit the `captured` option"):
        steps.resolve_manually(view, JobKey("o1", Step.CAPTURE, 1), True, "ch_1", steps.Context(now=NOON), taken=True)


def test_prepayment_covers_shipped_parcels_and_the_rest_is_refunded() -> None:
    shop = make_shop(cups=0)
    shop.services.captures_at_checkout = True
    place(shop)
    shop.run_until_idle()
    shop.cancel("o1")
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "partially_delivered"
    assert not any(
        isinstance(request, outside.CapturePayment | outside.VoidPayment) for request in shop.services.requests
    )
    assert shop.services.sql("SELECT order_id, sum(amount) FROM refunds GROUP BY capture") == [("o1", 1000)]


def test_lost_dispute_reduces_the_refundable_amount() -> None:
    dispute = payments.RecordDispute(reference="dp_1", amount=eur(4000), reason="fraudulent", at=NOON)
    disputed = view_after(*payments.decide(dispute, PAID.payment), view=PAID)
    with pytest.raises(CommandRefused, match="disputed"):
        with_refund(disputed)
    decided = payments.decide(replace(dispute, lost=True), disputed.payment)
    lost = view_after(*decided, view=disputed)
    assert not payments.decide(replace(dispute, lost=True), lost.payment)
    assert amounts(with_refund(lost)) == {"o1+1": 499}
    with pytest.raises(CommandRefused, match=r"only EUR 4\.99"):
        with_refund(lost, amount=500)


def accepted_as_pending(view: OrderView) -> OrderView:
    view, _ = begin(view)
    pending = payments.RecordRefundPending(reference="b1", at=NOON)
    return view_after(*payments.decide(pending, view.payment), view=view)


def test_refund_keeps_the_customer_data_only_until_it_is_paid() -> None:
    approved = with_refund(amount=5)
    paid, _ = respond(begin(approved)[0], outside.PaymentRefunded(reference="b1", amount=eur(5)))
    [reason] = obligations(accepted_as_pending(approved))
    assert reason.endswith("has a refund in progress")
    assert list(obligations(paid)) == []


def test_retried_refund_that_is_pending_has_no_error_code() -> None:
    view, _ = begin(with_refund(amount=5))
    view, _ = respond(view, outside.Refused(code="closed"))
    share = accepted_as_pending(view).payment.refunds[1].shares["o1+1"]
    assert (share.state, share.code) == ("pending", "")


def test_refunded_amount_mismatch_is_an_incident() -> None:
    view, _ = begin(with_refund(amount=5))
    with pytest.raises(Incident, match="the gateway refunded a different amount"):
        respond(view, outside.PaymentRefunded(reference="b1", amount=eur(6)))
