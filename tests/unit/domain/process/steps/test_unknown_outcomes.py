"""Tests for calls with an unknown outcome: status lookups, idempotency key expiry and manual resolution."""

from datetime import datetime, timedelta

import pytest
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, Incident
from orderwright.domain.order import CancelReason
from orderwright.domain.process import OrderView, Policy, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from tests.kit.orders import CUPS, LATER, NOON, POT, an_order, assigned, eur, units
from tests.kit.views import APPROVED, authorized, handed_over, labelled, parcel, planned, scheduled, view_after

ONE_PARCEL = planned(authorized(), assigned(1, units(CUPS), units(POT)))
LINES = orders.LinesCancelled(
    units=(units(CUPS), units(POT)), stood_down=("o1+1",), reason=CancelReason.CUSTOMER, at=NOON
)
STOOD_DOWN = parcel(
    view_after(LINES, view=labelled(ONE_PARCEL)), 1, fulfillments.StoodDown(reason="cancelled", at=NOON)
)
TO_VOID = view_after(LINES, view=authorized())
CASES = {
    Step.AUTHORIZE: (view_after(an_order(), APPROVED), 0),
    Step.LABEL: (ONE_PARCEL, 1),
    Step.HAND_OVER: (labelled(ONE_PARCEL), 1),
    Step.CAPTURE: (handed_over(ONE_PARCEL), 1),
    Step.VOID: (TO_VOID, 0),
    Step.REFUND_LABEL: (STOOD_DOWN, 1),
}
NEXT_STEP = {
    Step.AUTHORIZE: Step.ALLOCATE,
    Step.LABEL: Step.HAND_OVER,
    Step.HAND_OVER: Step.CAPTURE,
    Step.CAPTURE: Step.DELIVER,
    Step.VOID: Step.CLOSE,
    Step.REFUND_LABEL: Step.VOID,
}


def context(now: datetime = LATER) -> steps.Context:
    stock = stocks.Stock(on_hand=9, allocated=4, allocations={"o1+1": 4})
    book = {processes.stock_stream("north", sku): (stock, 1) for sku in ("cup", "pot")}
    return steps.Context(now=now, policy=Policy(key_window=timedelta(hours=10)), stock=steps.StockBook(book))


def apply_result(view: OrderView, result: steps.StepResult) -> OrderView:
    for stream, events in result.changes:
        if not stream.startswith("stock-"):
            view = processes.extend(view, stream, events)  # type: ignore[arg-type]
    return view


def start_operation(step: Step) -> tuple[OrderView, JobKey, steps.StepResult]:
    """Start the step at `LATER` and return the new view, the run key and the step result."""
    view, part = CASES[step]
    key = JobKey("o1", step, part)
    result = steps.begin(view, Job(key, 1, 1), context())
    return apply_result(view, result), key, result


@pytest.mark.parametrize("step", CASES)
def test_retry_uses_the_recorded_idempotency_key(step: Step) -> None:
    """The key must survive a release that changes the key format."""
    view, part = CASES[step]
    run = Job(JobKey("o1", step, part), 2, 1)
    ((stream, (started,)),) = steps.begin(view, run, context()).changes
    view = processes.extend(view, stream, [replace(started, key="as-it-was-called")])
    retry = steps.begin(view, run, context())
    assert (retry.request.key, retry.inquire, retry.changes) == ("as-it-was-called", True, ())


@pytest.mark.parametrize("step", CASES)
@pytest.mark.parametrize(("hours", "left"), [(0, 9), (8.99, 0.01), (9, None), (99, None)])
def test_request_is_resent_only_within_the_key_window(step: Step, hours: float, left: float | None) -> None:
    view, key, first = start_operation(step)
    assert (first.inquire, first.may_resend) == (False, True)
    retry = steps.begin(view, Job(key, 2, 2), context(LATER + timedelta(hours=hours)))
    within = None if left is None else timedelta(hours=left)
    assert retry == steps.StepResult(
        request=first.request, inquire=True, may_resend=left is not None, resend_within=within
    )


@pytest.mark.parametrize("step", CASES)
def test_resolving_as_succeeded_advances_the_order(step: Step) -> None:
    view, key, _ = start_operation(step)
    resolved = apply_result(view, steps.resolve_manually(view, key, True, "ref-1", context()))
    assert (key.step, key.part, key.ordinal) not in scheduled(resolved)
    assert NEXT_STEP[step] in {next_step for next_step, *_ in scheduled(resolved)}


@pytest.mark.parametrize("step", CASES)
def test_resolving_as_not_done_retries_with_a_new_key(step: Step) -> None:
    view, key, first = start_operation(step)
    resolved = apply_result(view, steps.resolve_manually(view, key, False, "", context()))
    assert (key.step, key.part, 2) in scheduled(resolved)
    assert (key.step, key.part, 1) not in scheduled(resolved)
    retry = steps.begin(resolved, Job(key._replace(ordinal=2), 1, 1), context())
    assert retry.changes
    assert not retry.inquire
    assert retry.request
    assert first.request
    assert retry.request != first.request


@pytest.mark.parametrize("step", [Step.AUTHORIZE, Step.LABEL, Step.HAND_OVER])
def test_resolving_as_not_done_unblocks_cancellation(step: Step) -> None:
    view, key, _ = start_operation(step)
    requested = orders.CancellationRequested(reason=CancelReason.CUSTOMER, note="", by="bob", at=NOON)
    view = view_after(requested, view=view)
    assert Step.CANCEL not in {next_step for next_step, *_ in scheduled(view)}
    resolved = apply_result(view, steps.resolve_manually(view, key, False, "", context()))
    assert Step.CANCEL in {next_step for next_step, *_ in scheduled(resolved)}


@pytest.mark.parametrize("step", CASES)
@pytest.mark.parametrize("happened", [True, False])
def test_only_a_pending_call_can_be_resolved(step: Step, *, happened: bool) -> None:
    view, part = CASES[step]
    with pytest.raises(CommandRefused, match="no pending external call"):
        steps.resolve_manually(view, JobKey("o1", step, part), happened, "ref-1", context())
    view, key, _ = start_operation(step)
    for other in (key._replace(ordinal=7), key._replace(part=key.part + 1)):
        with pytest.raises(CommandRefused, match="no pending external call"):
            steps.resolve_manually(view, other, happened, "ref-1", context())


@pytest.mark.parametrize("step", [step for step in CASES if step is not Step.REFUND_LABEL])
def test_resolving_as_succeeded_requires_a_reference(step: Step) -> None:
    view, key, _ = start_operation(step)
    with pytest.raises(CommandRefused, match="reference"):
        steps.resolve_manually(view, key, True, " ", context())


def test_resolving_a_parcel_as_undelivered_requires_a_reason() -> None:
    view, key = handed_over(ONE_PARCEL), JobKey("o1", Step.DELIVER, 1)
    assert apply_result(view, steps.resolve_manually(view, key, True, "", context())).fulfillments[1].delivered
    with pytest.raises(CommandRefused, match="in transit"):
        steps.resolve_manually(view, key, False, "", context())


def test_key_window_restarts_with_each_new_key() -> None:
    view, key, _ = start_operation(Step.LABEL)
    resolved = apply_result(view, steps.resolve_manually(view, key, False, "", context(LATER + timedelta(hours=20))))
    retry = apply_result(
        resolved, steps.begin(resolved, Job(key._replace(ordinal=2), 1, 1), context(LATER + timedelta(hours=21)))
    )
    result = steps.begin(retry, Job(key._replace(ordinal=2), 2, 2), context(LATER + timedelta(hours=22)))
    assert result.may_resend


def test_amount_mismatch_incident_reports_both_amounts() -> None:
    view, _, _ = start_operation(Step.CAPTURE)
    captured = payments.RecordCaptured(fulfillment_id="o1+1", reference="c1", amount=eur(9900), at=LATER)
    with pytest.raises(Incident, match=r"EUR 99\.00 instead of EUR 44\.99"):
        payments.decide(captured, view.payment)
