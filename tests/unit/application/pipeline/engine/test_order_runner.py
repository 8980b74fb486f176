"""Test the events, external calls and job states that result from advancing one order, without a store."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

import pytest
from msgspec.structs import replace

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.application.pipeline.engine.order_runner import AdvanceResult, Inputs, RunnerOptions, advance_order
from orderwright.application.pipeline.engine.retry import RetryDecider, RetryPolicy, RetryTable
from orderwright.application.pipeline.order_views import empty_view
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain import outside
from orderwright.domain.errors import Incident, KeyExpired, OutcomeUnknown, Poison, Transient, Unavailable
from orderwright.domain.order import CancellationRequested, CancelReason
from orderwright.domain.order.events import EditRequested
from orderwright.domain.outside import Answer
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.job_meanings import ApplyEdit, encode
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.steps import Context, StepResult, StockBook
from orderwright.domain.stock import Stock
from tests.kit import views
from tests.kit.orders import CUPS, LATER, NOON, POT, an_order, assigned, eur, units

HOLDER = LeaseOwner(id=1, epoch=100)
APPROVED = outside.RiskVerdict(decision="approve", score=1)
PLACED = views.view_after(an_order(CUPS), view=empty_view("o1"))
PLANNED = views.planned(views.authorized(placed=an_order(CUPS)), assigned(1, units(CUPS)))


def run(step: Step, part: int = 0, ordinal: int = 1, attempts: int = 1) -> Job:
    return Job(JobKey("o1", step, part, ordinal), attempts, epoch=7)


def retry_decider(**policy: Any) -> RetryDecider:
    return RetryDecider(retries=RetryTable(default=RetryPolicy(**policy)), random=lambda: 0.5)


def advance(
    view: OrderView,
    *begin: Job,
    answers: Sequence[tuple[Job, Answer | Exception]] = (),
    stock: dict[str, int] | None = None,
    **rules: Any,
) -> AdvanceResult:
    """Advance the order and check the result's invariants."""
    book = StockBook({f"stock-north+{sku}": (Stock(on_hand=quantity), 1) for sku, quantity in (stock or {}).items()})
    context = Context(now=LATER, policy=views.POLICY, warehouses=(Warehouse(id="north"),), stock=book)
    values: dict[str, Any] = {"steps": frozenset(Step), "retry_decider": retry_decider(attempts=3), **rules}
    order = LoadedOrder.of(view, views.POLICY)
    inputs = Inputs(to_start=list(begin), responses=list(answers))
    result = advance_order(order, inputs, context, RunnerOptions(owner=HOLDER, actor="w", **values))
    check_invariants(result, order, inputs)
    return result


def check_invariants(result: AdvanceResult, order: LoadedOrder, inputs: Inputs) -> None:
    """Assert that every required run is accounted for and that every running run has a call or is deferred."""
    request, input_keys = result.append_request, {run.key for run in inputs.jobs()}
    settled = {item.key: item.state for item in request.settled}
    assert set(settled) == input_keys
    running = {key for key, state in settled.items() if state == "running"} | request.carried
    assert running == {call.job.key for call in result.calls} | {run.key for run in result.deferred}
    assert set(result.finished) == input_keys - running
    wanted, before = set(result.order.desired_jobs), set(order.desired_jobs)
    assert {desired.key for desired in request.new_jobs} == wanted - before - input_keys
    assert set(request.dropped) == before - wanted - input_keys
    done = {key for key, state in settled.items() if state == "done"}
    assert done.isdisjoint(wanted)
    assert request.carried <= wanted
    assert result.order == LoadedOrder.of(result.order.view, views.POLICY)


def states(result: AdvanceResult) -> list[str]:
    return [item.state for item in result.append_request.settled]


def names(result: AdvanceResult) -> list[str]:
    return [type(event).__name__ for _, event in result.append_request.events]


def carried(result: AdvanceResult) -> list[Step]:
    return [key.step for key in result.append_request.carried]


def test_call_is_returned_with_its_recorded_intent() -> None:
    view = views.view_after(views.APPROVED, view=PLACED)
    result = advance(view, run(Step.AUTHORIZE))
    assert names(result) == ["AuthorizationStarted"]
    assert states(result) == ["running"]
    [call] = result.calls
    assert (type(call.request), call.inquire) == (outside.AuthorizePayment, False)


def test_existing_intent_triggers_a_status_lookup() -> None:
    view = advance(views.view_after(views.APPROVED, view=PLACED), run(Step.AUTHORIZE)).order.view
    [call] = advance(view, run(Step.AUTHORIZE)).calls
    assert call.inquire


@pytest.mark.parametrize(("attempts", "inquire"), [(1, False), (2, True)])
def test_retry_starts_with_a_status_lookup(attempts: int, inquire: bool) -> None:
    [call] = advance(PLACED, run(Step.RISK, attempts=attempts)).calls
    assert call.inquire is inquire


def test_next_step_starts_in_the_same_append() -> None:
    result = advance(PLACED, answers=[(run(Step.RISK), APPROVED)])
    assert names(result) == ["RiskAssessed", "AuthorizationStarted"]
    assert states(result) == ["done"]
    assert carried(result) == [Step.AUTHORIZE]
    assert result.wake_ups == ()


def test_step_not_served_by_this_worker_gets_a_wake_up() -> None:
    result = advance(PLACED, answers=[(run(Step.RISK), APPROVED)], steps=frozenset({Step.RISK}))
    assert names(result) == ["RiskAssessed"]
    assert carried(result) == []
    assert result.wake_ups == ((Step.AUTHORIZE, "o1"),)


def test_stopping_worker_claims_no_follow_up_jobs() -> None:
    result = advance(PLACED, answers=[(run(Step.RISK), APPROVED)], carry=False)
    assert (carried(result), result.wake_ups) == ([], ((Step.AUTHORIZE, "o1"),))


def test_step_that_needs_stock_is_deferred_to_the_next_batch() -> None:
    view = advance(PLACED, answers=[(run(Step.RISK), APPROVED)]).order.view
    authorization = outside.PaymentAuthorized(reference="r", amount=an_order(CUPS).total, expires_at=LATER)
    result = advance(view, answers=[(run(Step.AUTHORIZE), authorization)])
    assert [item.key.step for item in result.deferred] == [Step.ALLOCATE]
    assert names(result) == ["Authorized"]


def test_expected_stock_version_excludes_new_events() -> None:
    view = views.authorized(placed=an_order(CUPS))
    result = advance(view, run(Step.ALLOCATE), stock={"cup": 2})
    stock = [type(event).__name__ for stream, event in result.append_request.events if stream == "stock-north+cup"]
    assert stock == ["StockAllocated", "StockBackordered"]
    assert result.append_request.expected["stock-north+cup"] == 1


def test_obsolete_job_finishes_without_events() -> None:
    result = advance(PLACED, run(Step.LABEL, 1))
    assert (states(result), names(result)) == (["done"], [])


def test_a_job_that_is_obsolete_only_during_a_cancellation_is_requeued() -> None:
    edit = EditRequested(number=1, units=(units(CUPS, 1),), lines=(), by="staff", note="", at=NOON)
    rejected = outside.RiskVerdict(decision="reject", score=99)
    result = advance(
        views.view_after(edit, view=PLACED), run(*encode(ApplyEdit(1))), answers=[(run(Step.RISK), rejected)]
    )
    assert names(result) == ["RiskAssessed", "CancellationRequested", "LinesCancelled"]
    [requeued] = [item for item in result.append_request.settled if item.key.step is Step.CANCEL]
    assert (requeued.state, requeued.due_in) == ("answered", timedelta(0))
    assert names(advance(result.order.view, run(*encode(ApplyEdit(1))))) == ["EditRefused", "OrderClosed"]


def test_an_obsolete_job_that_becomes_required_runs_under_its_own_claim() -> None:
    view = views.authorized(placed=an_order(CUPS))
    label = run(Step.LABEL, 1)
    result = advance(view, label, run(Step.ALLOCATE), stock={"cup": 9})
    assert [call.job for call in result.calls] == [label]
    assert carried(result) == []


def test_a_free_parcel_ships_after_its_job_has_renewed_the_authorization() -> None:
    gift = replace(POT, amount=0)
    placed = an_order(CUPS, gift)
    view = views.planned(views.authorized(eur(2000), placed), assigned(1, units(CUPS)), assigned(2, units(gift)))
    view = views.labelled(views.captured(views.handed_over(view), placed.total.amount), 2)
    view = replace(view, payment=replace(view.payment, one_capture=True))
    result = advance(view, run(Step.HAND_OVER, 2))
    assert (states(result), names(result)[-1]) == (["answered"], "Authorized")
    assert names(advance(result.order.view, run(Step.HAND_OVER, 2))) == ["HandOverStarted"]


def test_a_step_that_leaves_its_job_required_is_a_dead_letter(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.domain.process.steps.begin", lambda *_: StepResult())
    assert states(advance(PLACED, run(Step.RISK))) == ["dead"]


def test_a_job_that_was_claimed_twice_starts_once() -> None:
    latest = run(Step.RISK)._replace(epoch=8)
    result = advance(PLACED, run(Step.RISK), latest)
    assert [call.job for call in result.calls] == [latest]


def test_a_job_of_an_order_that_does_not_exist_is_a_dead_letter_without_an_event() -> None:
    result = advance(empty_view("o1"), run(Step.LABEL, 1))
    assert (states(result), names(result)) == (["dead"], [])


@pytest.mark.parametrize(
    ("error", "attempts", "state", "events"),
    [
        (Unavailable("x"), 3, "ready", []),
        (Transient("x"), 2, "ready", []),
        (OutcomeUnknown("x"), 2, "ready", ["OutcomeUnknown"]),
        (OutcomeUnknown("x"), 3, "dead", ["OutcomeUnknown", "StepFailed"]),
        (Transient("x"), 3, "dead", ["StepFailed"]),
        (Poison("x"), 1, "dead", ["StepFailed"]),
    ],
)
def test_error_type_determines_job_state_and_events(
    error: Exception, attempts: int, state: str, events: list[str]
) -> None:
    view = advance(views.view_after(views.APPROVED, view=PLACED), run(Step.AUTHORIZE)).order.view
    result = advance(view, answers=[(run(Step.AUTHORIZE, attempts=attempts), error)])
    assert (states(result), names(result)) == ([state], events)
    assert result.calls == ()


@pytest.mark.parametrize(
    ("errors", "unknown"),
    [
        ([Poison("refused")], False),
        ([Transient("later"), Transient("later"), Transient("later")], False),
        ([OutcomeUnknown("lost"), Transient("later"), Poison("refused")], True),
        ([KeyExpired("forgotten")], True),
        ([Incident("another amount")], True),
    ],
)
def test_a_dead_letter_says_whether_its_operation_may_have_happened(errors: list[Exception], *, unknown: bool) -> None:
    view = advance(views.view_after(views.APPROVED, view=PLACED), run(Step.AUTHORIZE)).order.view
    for attempts, error in enumerate(errors[:-1], start=1):
        view = advance(view, answers=[(run(Step.AUTHORIZE, attempts=attempts), error)]).order.view
    result = advance(view, answers=[(run(Step.AUTHORIZE, attempts=len(errors)), errors[-1])])
    assert states(result) == ["dead"]
    assert result.append_request.events[-1][1].unknown is unknown


@pytest.mark.parametrize(("attempts", "crashes", "unknown"), [(1, 0, False), (2, 0, True), (1, 1, True)])
def test_failure_of_a_retried_label_has_an_unknown_outcome(attempts: int, crashes: int, *, unknown: bool) -> None:
    view = advance(PLANNED, run(Step.LABEL, 1)).order.view
    tried = run(Step.LABEL, 1, attempts=attempts)._replace(crashes=crashes)
    result = advance(view, answers=[(tried, Poison("no"))])
    assert result.append_request.events[-1][1].unknown is unknown


def test_unexpected_response_is_dead_lettered() -> None:
    result = advance(PLACED, answers=[(run(Step.RISK), outside.PaymentVoided(reference="r"))])
    assert states(result) == ["dead"]
    assert "PaymentVoided is not a valid response" in result.append_request.settled[0].error


def test_failed_job_does_not_stop_other_jobs_of_the_order() -> None:
    view = views.handed_over(PLANNED)
    sent = (run(Step.NOTIFY, 1), outside.CustomerNotified(message_id="m"))
    result = advance(view, run(Step.CAPTURE, 1), answers=[(run(Step.DELIVER, 1), Transient("busy")), sent])
    assert sorted(states(result)) == ["done", "ready", "running"]
    assert names(result) == ["StepSucceeded", "CaptureStarted"]


def test_failed_follow_up_job_is_left_in_the_queue() -> None:
    view = advance(PLACED, answers=[(run(Step.RISK), APPROVED)]).order.view
    authorization = outside.PaymentAuthorized(reference="r", amount=an_order(CUPS).total, expires_at=LATER)
    context = Context(now=LATER, policy=views.POLICY, warehouses=())
    order = LoadedOrder.of(view, views.POLICY)
    rules = RunnerOptions(steps=frozenset(Step), owner=HOLDER, actor="w", retry_decider=retry_decider())
    inputs = Inputs(responses=[(run(Step.AUTHORIZE), authorization)])
    result = advance_order(order, inputs, context, rules)
    check_invariants(result, order, inputs)
    assert (carried(result), names(result)) == ([], ["Authorized"])
    assert result.wake_ups == ((Step.ALLOCATE, "o1"),)


def test_pending_response_reschedules_the_job() -> None:
    view = views.handed_over(PLANNED)
    in_transit = outside.ParcelStatus(status="in_transit", at=LATER)
    [settled] = advance(view, answers=[(run(Step.DELIVER, 1), in_transit)]).append_request.settled
    assert settled.state == "answered"
    assert settled.due_in.total_seconds() > 0


def test_late_authorization_of_a_cancelled_order_is_voided() -> None:
    view = advance(views.view_after(views.APPROVED, view=PLACED), run(Step.AUTHORIZE)).order.view
    cancelled = CancellationRequested(reason=CancelReason.CUSTOMER, note="", by="ada", at=NOON)
    view = views.view_after(cancelled, view=view)
    authorization = outside.PaymentAuthorized(reference="r", amount=an_order(CUPS).total, expires_at=LATER)
    result = advance(view, answers=[(run(Step.AUTHORIZE), authorization)])
    assert names(result)[:2] == ["Authorized", "LinesCancelled"]
    assert {call.job.key.step for call in result.calls} == {Step.VOID, Step.NOTIFY}


def test_several_jobs_of_an_order_share_one_append() -> None:
    view = views.handed_over(PLANNED)
    result = advance(view, run(Step.CAPTURE, 1), run(Step.DELIVER, 1), run(Step.NOTIFY, 1))
    assert states(result) == ["running", "running", "running"]
    assert result.append_request.lock == "o1"


def test_failed_step_rolls_back_its_stock_changes() -> None:
    view = views.labelled(views.planned(views.authorized(), assigned(1, units(CUPS), units(POT))))
    view = advance(view, run(Step.HAND_OVER, 1)).order.view
    allocations = {"o1+1": 3}
    cups, pots = Stock(on_hand=3, allocated=3, allocations=allocations), Stock(allocated=3, allocations=allocations)
    loaded = {"stock-north+cup": (cups, 2), "stock-north+pot": (pots, 2)}
    book = StockBook(loaded)
    context = Context(now=LATER, policy=views.POLICY, stock=book)
    scanned = outside.ParcelAccepted(scan_id="s", at=LATER)
    order = LoadedOrder.of(view, views.POLICY)
    rules = RunnerOptions(steps=frozenset(Step), owner=HOLDER, actor="w", retry_decider=retry_decider())
    result = advance_order(order, Inputs(responses=[(run(Step.HAND_OVER, 1), scanned)]), context, rules)
    assert (states(result), names(result)) == (["dead"], ["StepFailed"])
    assert book.entries() == loaded


def test_append_metadata_names_the_job_and_the_worker() -> None:
    meta = advance(PLACED, run(Step.RISK)).append_request.meta
    assert (meta.causation_id, meta.correlation_id, meta.actor) == ("o1/risk/0/1", "o1", "w")


def test_job_that_keeps_crashing_workers_is_dead_lettered() -> None:
    assert advance(PLACED, run(Step.RISK)._replace(crashes=5)).calls
    result = advance(PLACED, run(Step.RISK)._replace(crashes=6))
    assert not result.calls
    assert states(result) == ["dead"]
    assert names(result) == ["StepFailed"]
