"""Tests for the process manager: which jobs are scheduled in each order state."""

import pytest
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.process import OrderView, StepFailed, StepRetried, StepSucceeded, Template, extend, is_stuck
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from tests.kit.orders import CUPS, LATER, NOON, POT, an_order, assigned, eur, units, waiting
from tests.kit.views import (
    APPROVED,
    POLICY,
    authorized,
    captured,
    desired_jobs,
    handed_over,
    labelled,
    parcel,
    planned,
    scheduled,
    view_after,
)

HELD = orders.HoldPlaced(reason=HoldReason.OTHER, note="", by="ann", at=NOON)
RELEASED = orders.HoldReleased(reason=HoldReason.OTHER, note="", by="ann", at=LATER)
CANCELLATION = orders.CancellationRequested(reason=CancelReason.CUSTOMER, note="", by="bob", at=NOON)
AUTH_STARTED = payments.AuthorizationStarted(key="o1:auth:1", ordinal=1, amount=eur(4499), at=NOON)
BOTH = (units(CUPS), units(POT))
ONE_PARCEL = planned(authorized(), assigned(1, *BOTH))
TWO_PARCELS = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
SHIPPED_EMAIL = (Step.NOTIFY, 1, Template.SHIPPED)


def cancelled(view: OrderView, *stood_down: str, extra_events: tuple[orders.OrderEvent, ...] = ()) -> OrderView:
    lines = orders.LinesCancelled(units=BOTH, stood_down=stood_down, reason=CancelReason.CUSTOMER, at=NOON)
    view = view_after(CANCELLATION, lines, *extra_events, view=view)
    for parcel_id in stood_down:
        view = parcel(view, int(parcel_id[-1]), fulfillments.StoodDown(reason="cancelled", at=NOON))
    return view


def test_missing_order_schedules_nothing() -> None:
    assert not scheduled(OrderView(order_id="o1"))


def test_new_order_schedules_risk_assessment() -> None:
    assert scheduled(view_after(an_order())) == {(Step.RISK, 0, 1)}


def test_approved_order_schedules_authorization() -> None:
    assert scheduled(view_after(an_order(), APPROVED)) == {(Step.AUTHORIZE, 0, 1)}


def test_pending_call_stays_scheduled_until_its_result_is_known() -> None:
    started = view_after(an_order(), APPROVED, AUTH_STARTED)
    for events in ((), (HELD,), (CANCELLATION,)):
        assert (Step.AUTHORIZE, 0, 1) in scheduled(view_after(*events, view=started))


def test_soft_decline_schedules_another_authorization() -> None:
    declined = payments.AuthorizationDeclined(key="o1:auth:1", code="no", kind="soft", at=NOON)
    assert scheduled(view_after(an_order(), APPROVED, AUTH_STARTED, declined)) == {(Step.AUTHORIZE, 0, 2)}


def test_authorized_order_schedules_allocation() -> None:
    assert scheduled(authorized()) == {(Step.ALLOCATE, 0, 1)}


def test_a_backorder_is_planned_again_later() -> None:
    view = planned(authorized(), backorders=(waiting(units(CUPS)), waiting(units(POT))))
    due = NOON + POLICY.backorder_recheck
    assert desired_jobs(view) == {DesiredJob(JobKey("o1", Step.ALLOCATE, 0, 2), due)}


def test_a_backorder_is_planned_again_at_once_when_a_hold_ends() -> None:
    view = planned(authorized(), backorders=(waiting(units(CUPS)), waiting(units(POT))))
    assert desired_jobs(view_after(HELD, RELEASED, view=view)) == {DesiredJob(JobKey("o1", Step.ALLOCATE, 0, 2), None)}


@pytest.mark.parametrize("view", [view_after(an_order()), view_after(an_order(), APPROVED), authorized(), ONE_PARCEL])
def test_a_hold_stops_everything_before_the_hand_over(view: OrderView) -> None:
    assert not scheduled(view_after(HELD, view=view))


def test_hold_with_a_deadline_schedules_a_timer() -> None:
    view = view_after(an_order(), replace(HELD, until=LATER))
    assert desired_jobs(view) == {DesiredJob(JobKey("o1", Step.EXPIRE, 0, 1), LATER)}


def test_a_hold_stops_nothing_after_the_hand_over() -> None:
    view = view_after(HELD, view=handed_over(ONE_PARCEL))
    assert scheduled(view) == {(Step.CAPTURE, 1, 1), (Step.DELIVER, 1, 1), SHIPPED_EMAIL}


def test_parcel_schedules_label_then_handover() -> None:
    assert scheduled(ONE_PARCEL) == {(Step.LABEL, 1, 1)}
    assert scheduled(labelled(ONE_PARCEL)) == {(Step.HAND_OVER, 1, 1)}


def test_nothing_is_picked_while_the_outcome_of_a_payment_is_unknown() -> None:
    started = payments.CaptureStarted(key="o1+1:capture:1", ordinal=1, fulfillment_id="o1+1", amount=eur(1499), at=NOON)
    unknown = payments.OutcomeUnknown(key="o1+1:capture:1", operation="capture", reason="", at=NOON)
    view = view_after(started, unknown, view=handed_over(TWO_PARCELS))
    assert scheduled(view) == {(Step.CAPTURE, 1, 1), (Step.DELIVER, 1, 1), SHIPPED_EMAIL}


def test_parcels_are_captured_one_after_the_other() -> None:
    view = handed_over(handed_over(TWO_PARCELS, 1), 2)
    assert {key for key in scheduled(view) if key[0] is Step.CAPTURE} == {(Step.CAPTURE, 1, 1)}
    view = captured(view, 1499)
    assert {key for key in scheduled(view) if key[0] is Step.CAPTURE} == {(Step.CAPTURE, 2, 1)}


def refused_capture() -> OrderView:
    started = payments.CaptureStarted(key="o1+1:capture:1", ordinal=1, fulfillment_id="o1+1", amount=eur(1499), at=NOON)
    failed = payments.CaptureFailed(key="o1+1:capture:1", fulfillment_id="o1+1", code="no", at=NOON)
    return view_after(started, failed, view=handed_over(TWO_PARCELS))


@pytest.mark.parametrize("reason", [HoldReason.AWAITING_PAYMENT, HoldReason.OTHER])
def test_only_a_payment_hold_blocks_a_capture_retry(reason: HoldReason) -> None:
    view = view_after(replace(HELD, reason=reason), view=refused_capture())
    assert ((Step.CAPTURE, 1, 2) in scheduled(view)) == (reason is HoldReason.OTHER)


def test_rejected_capture_is_not_retried_during_cancellation() -> None:
    view = view_after(CANCELLATION, view=refused_capture())
    assert scheduled(view) == {(Step.CANCEL, 0, 2), (Step.DELIVER, 1, 1), SHIPPED_EMAIL}


def test_cancellation_stops_the_steps_before_handover() -> None:
    assert scheduled(view_after(an_order(), CANCELLATION)) == {(Step.CANCEL, 0, 1)}
    assert scheduled(view_after(CANCELLATION, view=labelled(ONE_PARCEL))) == {(Step.CANCEL, 0, 2)}


def test_a_cancellation_waits_for_the_answer_of_the_carrier() -> None:
    scanning = fulfillments.HandOverStarted(key="o1+1:scan:1", ordinal=1, at=NOON)
    view = view_after(CANCELLATION, view=parcel(labelled(ONE_PARCEL), 1, scanning))
    assert scheduled(view) == {(Step.HAND_OVER, 1, 1)}


def test_money_that_is_authorized_after_the_cancellation_is_voided() -> None:
    started = cancelled(view_after(an_order(), APPROVED, AUTH_STARTED))
    late = payments.Authorized(key="o1:auth:1", reference="r1", amount=eur(4499), expires_at=LATER, at=NOON)
    assert (Step.VOID, 0, 1) in scheduled(view_after(late, view=started))


def test_an_order_that_was_cancelled_before_its_assessment_is_not_assessed() -> None:
    assert scheduled(cancelled(view_after(an_order()))) == {
        (Step.CLOSE, 0, 1),
        (Step.NOTIFY, 0, Template.CANCELLED + 1),
    }


def test_the_label_of_a_cancelled_parcel_is_refunded_before_the_close() -> None:
    view = cancelled(labelled(ONE_PARCEL), "o1+1")
    assert scheduled(view) == {(Step.REFUND_LABEL, 1, 1), (Step.VOID, 0, 1), (Step.NOTIFY, 0, Template.CANCELLED + 1)}


def test_remainder_is_voided_after_the_last_capture() -> None:
    lines = orders.LinesCancelled(units=(units(POT),), stood_down=("o1+2",), reason=CancelReason.CUSTOMER, at=NOON)
    view = view_after(CANCELLATION, lines, view=handed_over(TWO_PARCELS))
    view = parcel(view, 2, fulfillments.StoodDown(reason="cancelled", at=NOON))
    assert (Step.VOID, 0, 1) not in scheduled(view)
    assert (Step.VOID, 0, 1) in scheduled(captured(view, 1499))


def test_a_refused_void_is_left_to_expire() -> None:
    view = cancelled(authorized())
    started = payments.VoidStarted(key="o1:void:1", ordinal=1, at=NOON)
    failed = payments.VoidFailed(key="o1:void:1", code="no", at=NOON)
    assert scheduled(view_after(started, failed, view=view)) == {
        (Step.CLOSE, 0, 1),
        (Step.NOTIFY, 0, Template.CANCELLED + 1),
    }


def test_an_order_is_closed_when_all_is_delivered_and_paid() -> None:
    view = parcel(handed_over(ONE_PARCEL), 1, fulfillments.Delivered(at=LATER))
    assert (Step.CLOSE, 0, 1) not in scheduled(view)
    assert (Step.CLOSE, 0, 1) in scheduled(captured(view, 4499))


def test_an_order_is_not_closed_while_money_is_held() -> None:
    view = captured(parcel(handed_over(ONE_PARCEL), 1, fulfillments.Delivered(at=LATER)), 4000)
    assert (Step.CLOSE, 0, 1) not in scheduled(view)
    assert (Step.VOID, 0, 1) in scheduled(view)


def test_closed_order_schedules_only_emails() -> None:
    view = captured(parcel(handed_over(ONE_PARCEL), 1, fulfillments.Delivered(at=LATER)), 4499)
    view = view_after(orders.OrderClosed(outcome="delivered", at=LATER), view=view)
    assert scheduled(view) == {SHIPPED_EMAIL}
    sent = StepSucceeded(step=Step.NOTIFY, part=1, ordinal=Template.SHIPPED, detail="m1", at=LATER)
    assert not scheduled(view_after(sent, view=view))


def test_each_cancellation_sends_its_own_email() -> None:
    out_of_stock = orders.LinesCancelled(units=(units(POT),), stood_down=(), reason=CancelReason.INVENTORY, at=NOON)
    sent = StepSucceeded(step=Step.NOTIFY, part=0, ordinal=Template.CANCELLED + 1, detail="m1", at=NOON)
    view = cancelled(view_after(an_order(), out_of_stock, sent))
    assert (Step.NOTIFY, 0, Template.CANCELLED + 2) in scheduled(view)


def test_declined_payment_sends_an_email_during_the_hold() -> None:
    view = view_after(an_order(), APPROVED, AUTH_STARTED)
    declined = payments.AuthorizationDeclined(key="o1:auth:1", code="no", kind="soft", at=NOON)
    view = view_after(declined, replace(HELD, reason=HoldReason.AWAITING_PAYMENT), view=view)
    assert scheduled(view) == {(Step.NOTIFY, 0, Template.PAYMENT_DECLINED + 1)}


def test_manual_payment_hold_sends_no_decline_email() -> None:
    manual_hold = replace(HELD, reason=HoldReason.AWAITING_PAYMENT)
    assert Step.NOTIFY not in {step for step, _, _ in scheduled(view_after(an_order(), manual_hold))}


def test_failed_email_is_unscheduled_until_retried() -> None:
    failed = StepFailed(step=Step.NOTIFY, part=1, ordinal=Template.SHIPPED, attempts=9, reason="no", at=NOON)
    view = view_after(failed, view=handed_over(ONE_PARCEL))
    assert SHIPPED_EMAIL not in scheduled(view)
    retried = StepRetried(step=Step.NOTIFY, part=1, ordinal=Template.SHIPPED, by="ann", note="", at=NOON)
    assert SHIPPED_EMAIL in scheduled(view_after(retried, view=view))


def test_dead_lettered_job_stays_scheduled() -> None:
    failed = StepFailed(step=Step.LABEL, part=1, ordinal=1, attempts=9, reason="no", at=NOON)
    assert (Step.LABEL, 1, 1) in scheduled(view_after(failed, view=ONE_PARCEL))


def test_open_order_without_jobs_is_stuck() -> None:
    lost = replace(ONE_PARCEL, fulfillments={})
    assert is_stuck(lost, POLICY)
    assert not is_stuck(view_after(HELD, view=ONE_PARCEL), POLICY)
    assert not is_stuck(ONE_PARCEL, POLICY)


def test_order_view_rejects_a_stock_stream() -> None:
    with pytest.raises(ValueError, match="not a stream of an order"):
        extend(ONE_PARCEL, "stock-north+cup", [])
