"""Test that a dead-lettered job blocks new work on its order, except cancellation, compensation and shipped parcels."""

import pytest

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.process import (
    OrderView,
    StepDiscarded,
    StepFailed,
    StepRestored,
    StepRetried,
    Template,
    awaited,
    failures,
    is_stuck,
)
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

HELD = orders.HoldPlaced(reason=HoldReason.OTHER, note="", by="ann", at=NOON, until=LATER)
CANCELLATION = orders.CancellationRequested(reason=CancelReason.CUSTOMER, note="", by="bob", at=NOON)
TWO_PARCELS = planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT)))
ONE_AND_A_BACKORDER = planned(authorized(), assigned(1, units(CUPS)), backorders=(waiting(units(POT)),))
LABEL = JobKey("o1", Step.LABEL, 1, 1)
LABEL_STARTED = fulfillments.LabelStarted(key="o1+1:label:1", ordinal=1, at=NOON)
CAPTURE_STARTED = payments.CaptureStarted(
    key="o1+1:capture:1", ordinal=1, fulfillment_id="o1+1", amount=eur(1499), at=NOON
)


def failed(view: OrderView, step: Step, part: int = 0, ordinal: int = 1) -> OrderView:
    return view_after(StepFailed(step=step, part=part, ordinal=ordinal, attempts=8, reason="no", at=NOON), view=view)


def with_decision(view: OrderView, kind: type[StepRetried | StepDiscarded | StepRestored], key: JobKey) -> OrderView:
    return view_after(kind(step=key.step, part=key.part, ordinal=key.ordinal, by="ann", note="", at=NOON), view=view)


def test_dead_letter_blocks_new_jobs() -> None:
    assert scheduled(TWO_PARCELS) == {(Step.LABEL, 1, 1), (Step.LABEL, 2, 1)}
    assert scheduled(failed(TWO_PARCELS, Step.LABEL, 1)) == {(Step.LABEL, 1, 1)}


def test_dead_letter_blocks_backorder_replanning() -> None:
    assert scheduled(failed(ONE_AND_A_BACKORDER, Step.LABEL, 1)) == {(Step.LABEL, 1, 1)}


def test_shipped_parcel_is_captured_and_tracked_despite_a_dead_letter() -> None:
    after_handover = {(Step.CAPTURE, 1, 1), (Step.DELIVER, 1, 1), (Step.NOTIFY, 1, Template.SHIPPED)}
    assert scheduled(failed(handed_over(TWO_PARCELS), Step.LABEL, 2)) == {(Step.LABEL, 2, 1), *after_handover}
    assert scheduled(failed(handed_over(TWO_PARCELS), Step.DELIVER, 1)) == after_handover


def test_pending_calls_continue_despite_a_dead_letter() -> None:
    pending = parcel(TWO_PARCELS, 2, fulfillments.LabelStarted(key="o1+2:label:1", ordinal=1, at=NOON))
    assert scheduled(failed(pending, Step.LABEL, 1)) == {(Step.LABEL, 1, 1), (Step.LABEL, 2, 1)}
    capturing = failed(view_after(CAPTURE_STARTED, view=handed_over(TWO_PARCELS)), Step.LABEL, 2)
    assert (Step.CAPTURE, 1, 1) in scheduled(capturing)


def test_retry_unblocks_the_order() -> None:
    view = with_decision(failed(TWO_PARCELS, Step.LABEL, 1), StepRetried, LABEL)
    assert desired_jobs(view) == desired_jobs(TWO_PARCELS)


def test_late_response_to_a_dead_lettered_job_unblocks_the_order() -> None:
    view = failed(parcel(TWO_PARCELS, 1, LABEL_STARTED), Step.LABEL, 1)
    bought = fulfillments.LabelPurchased(key="o1+1:label:1", tracking="T1", carrier="swift", cost=eur(490), at=LATER)
    assert scheduled(parcel(view, 1, bought)) == {(Step.HAND_OVER, 1, 1), (Step.LABEL, 2, 1)}


def test_failed_email_does_not_block_the_order() -> None:
    view = failed(handed_over(TWO_PARCELS), Step.NOTIFY, 1, Template.SHIPPED)
    assert scheduled(view) == scheduled(handed_over(TWO_PARCELS)) - {(Step.NOTIFY, 1, Template.SHIPPED)}


def test_dead_lettered_job_stays_scheduled_during_a_hold() -> None:
    view = view_after(HELD, view=failed(TWO_PARCELS, Step.LABEL, 1))
    assert desired_jobs(view) == {DesiredJob(LABEL), DesiredJob(JobKey("o1", Step.EXPIRE, 0, 1), LATER)}


@pytest.mark.parametrize(
    ("view", "step", "part"),
    [
        (view_after(an_order()), Step.RISK, 0),
        (view_after(an_order(), APPROVED), Step.AUTHORIZE, 0),
        (authorized(), Step.ALLOCATE, 0),
        (TWO_PARCELS, Step.LABEL, 1),
        (labelled(TWO_PARCELS), Step.HAND_OVER, 1),
    ],
)
def test_blocked_order_without_a_pending_call_can_be_cancelled(view: OrderView, step: Step, part: int) -> None:
    assert scheduled(view_after(CANCELLATION, view=failed(view, step, part))) == {
        (Step.CANCEL, 0, view.order.plans + 1)
    }


def test_cancellation_waits_for_a_dead_lettered_pending_call() -> None:
    view = view_after(CANCELLATION, view=failed(parcel(TWO_PARCELS, 1, LABEL_STARTED), Step.LABEL, 1))
    assert desired_jobs(view) == {DesiredJob(LABEL)}
    assert awaited(view) == ("o1+1:label:1",)
    refused = fulfillments.LabelFailed(key="o1+1:label:1", code="no", at=LATER)
    ended = parcel(view, 1, refused)
    assert scheduled(ended) == {(Step.CANCEL, 0, 2)}
    assert not awaited(ended)


def test_failed_compensation_does_not_block_the_others() -> None:
    view = labelled(labelled(TWO_PARCELS, 1), 2)
    lines = orders.LinesCancelled(
        units=(units(CUPS), units(POT)), stood_down=("o1+1", "o1+2"), reason=CancelReason.CUSTOMER, at=NOON
    )
    view = view_after(CANCELLATION, lines, view=view)
    for number in (1, 2):
        view = parcel(view, number, fulfillments.StoodDown(reason="cancelled", at=NOON))
    compensations = {(Step.REFUND_LABEL, 1, 1), (Step.REFUND_LABEL, 2, 1), (Step.VOID, 0, 1)}
    assert compensations <= scheduled(failed(view, Step.REFUND_LABEL, 1))
    assert (Step.CLOSE, 0, 1) not in scheduled(failed(view, Step.VOID))


def test_discarded_job_leaves_the_order_stuck() -> None:
    view = failed(TWO_PARCELS, Step.LABEL, 1)
    assert not is_stuck(view, POLICY)
    view = with_decision(view, StepDiscarded, LABEL)
    assert desired_jobs(view) == {DesiredJob(LABEL)}
    assert is_stuck(view, POLICY)
    assert not is_stuck(view_after(CANCELLATION, view=view), POLICY)
    assert not is_stuck(with_decision(view, StepRestored, LABEL), POLICY)


def test_retry_clears_the_discarded_state() -> None:
    view = with_decision(with_decision(failed(TWO_PARCELS, Step.LABEL, 1), StepDiscarded, LABEL), StepRetried, LABEL)
    assert desired_jobs(view) == desired_jobs(TWO_PARCELS)
    assert not is_stuck(failed(view, Step.LABEL, 1), POLICY)


def test_failures_lists_only_currently_blocking_jobs() -> None:
    view = failed(TWO_PARCELS, Step.LABEL, 1)
    assert failures(view, POLICY) == {DesiredJob(LABEL)}
    assert not failures(view_after(CANCELLATION, view=view), POLICY)
    assert not failures(captured(handed_over(view), 1499), POLICY)
