"""Tests for pipeline steps: the events recorded before each external call and after its response."""

from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import Poison
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.process import OrderView, Template, steps
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.shipping.tracking import tracking_interval
from tests.kit.orders import CUPS, LATER, NOON, POT, an_order, assigned, eur, units, waiting
from tests.kit.views import APPROVED, authorized, captured, handed_over, labelled, planned, scheduled, view_after

NORTH = Warehouse(id="north", countries=("NO",))
PAYMENT, ORDER = processes.payment_stream("o1"), processes.order_stream("o1")
PARCEL = processes.fulfillment_stream("o1", 1)
CUPS_NORTH, POT_NORTH = processes.stock_stream("north", "cup"), processes.stock_stream("north", "pot")
ONE_PARCEL = planned(authorized(), assigned(1, units(CUPS), units(POT)))
TO_AUTHORIZE = view_after(an_order(), APPROVED)


def run(step: Step, part: int = 0, ordinal: int = 1) -> Job:
    return Job(JobKey("o1", step, part, ordinal), attempts=1, epoch=1)


def with_stock(cups: stocks.Stock | None = None, pots: stocks.Stock | None = None) -> steps.Context:
    book = steps.StockBook({CUPS_NORTH: (cups or stocks.Stock(), 3), POT_NORTH: (pots or stocks.Stock(), 5)})
    return steps.Context(now=LATER, warehouses=(NORTH,), stock=book)


def allocated(quantity: int) -> stocks.Stock:
    return stocks.Stock(on_hand=9, allocated=quantity, allocations={"o1+1": quantity})


def apply_result(view: OrderView, result: steps.StepResult) -> OrderView:
    for stream, events in result.changes:
        if not stream.startswith("stock-"):
            view = processes.extend(view, stream, events)  # type: ignore[arg-type]
    return view


def events_of(result: steps.StepResult) -> dict[str, list[str]]:
    names: dict[str, list[str]] = {}
    for stream, events in result.changes:
        names.setdefault(stream, []).extend(type(event).__name__ for event in events)
    return names


def test_the_intent_is_recorded_before_the_gateway_is_asked() -> None:
    result = steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock())
    assert events_of(result) == {PAYMENT: ["AuthorizationStarted"]}
    assert result.request == outside.AuthorizePayment(key="o1:auth:1", order_id="o1", amount=eur(4499), token="tok")
    assert not result.inquire


def test_retry_looks_up_the_status_first() -> None:
    first = steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock())
    second = steps.begin(apply_result(TO_AUTHORIZE, first), run(Step.AUTHORIZE), with_stock())
    assert not second.changes
    assert second.inquire
    assert second.request == first.request


@pytest.mark.parametrize(("hard", "expected"), [(True, "CancellationRequested"), (False, "HoldPlaced")])
def test_a_decline_cancels_if_hard_and_holds_if_soft(*, hard: bool, expected: str) -> None:
    view = apply_result(TO_AUTHORIZE, steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock()))
    response = outside.PaymentDeclined(code="no", hard=hard)
    result = steps.conclude(view, run(Step.AUTHORIZE), response, with_stock())
    assert events_of(result) == {PAYMENT: ["AuthorizationDeclined"], ORDER: [expected]}


def test_decline_during_cancellation_leaves_the_order_unchanged() -> None:
    requested = orders.CancellationRequested(reason=CancelReason.STAFF, note="", by="ann", at=NOON)
    view = apply_result(TO_AUTHORIZE, steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock()))
    result = steps.conclude(
        view_after(requested, view=view),
        run(Step.AUTHORIZE),
        outside.PaymentDeclined(code="no", hard=False),
        with_stock(),
    )
    assert events_of(result) == {PAYMENT: ["AuthorizationDeclined"]}


@pytest.mark.parametrize(
    ("view", "work", "refusal"),
    [
        (TO_AUTHORIZE, run(Step.AUTHORIZE), outside.PaymentDeclined(code="no", hard=False)),
        (ONE_PARCEL, run(Step.LABEL, 1), outside.Refused(code="no")),
        (labelled(ONE_PARCEL), run(Step.HAND_OVER, 1), outside.Refused(code="no")),
        (handed_over(ONE_PARCEL), run(Step.CAPTURE, 1), outside.Refused(code="no")),
    ],
)
def test_duplicate_rejection_does_not_restore_a_released_hold(
    view: OrderView, work: Job, refusal: outside.Answer
) -> None:
    view = apply_result(view, steps.begin(view, work, with_stock()))
    view = apply_result(view, steps.conclude(view, work, refusal, with_stock()))
    (reason,) = view.order.holds
    view = view_after(orders.HoldReleased(reason=reason, note="", by="ann", at=LATER), view=view)
    assert not steps.conclude(view, work, refusal, with_stock()).changes


@pytest.mark.parametrize(
    ("step", "recorded"), [(Step.AUTHORIZE, True), (Step.RISK, False), (Step.NOTIFY, False), (Step.LABEL, False)]
)
def test_unknown_outcome_is_recorded_only_for_payments(step: Step, *, recorded: bool) -> None:
    view = apply_result(TO_AUTHORIZE, steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock()))
    result = steps.record_unknown_outcome(view, run(step), "timed out", LATER)
    assert events_of(result) == ({PAYMENT: ["OutcomeUnknown"]} if recorded else {})


@pytest.mark.parametrize("step", [step for step in Step if step is not Step.NOTIFY])
def test_wrong_response_type_is_a_permanent_failure(step: Step) -> None:
    response = outside.CustomerNotified(message_id="m1")
    with pytest.raises(Poison, match="not a valid response"):
        steps.conclude(ONE_PARCEL, run(step, 1), response, with_stock())


def test_notify_rejects_a_wrong_response_type() -> None:
    with pytest.raises(Poison, match="not a valid response"):
        steps.conclude(ONE_PARCEL, run(Step.NOTIFY, 1), outside.LabelRefunded(tracking="T1"), with_stock())


def test_plan_creates_the_parcel_and_allocates_stock() -> None:
    context = with_stock(cups=stocks.Stock(on_hand=3), pots=stocks.Stock(on_hand=1))
    result = steps.begin(authorized(), run(Step.ALLOCATE), context)
    assert events_of(result) == {
        ORDER: ["FulfillmentPlanned"],
        PARCEL: ["FulfillmentCreated"],
        CUPS_NORTH: ["StockAllocated"],
        POT_NORTH: ["StockAllocated"],
    }
    assert context.stock[CUPS_NORTH].available() == 0
    assert context.stock.version(CUPS_NORTH) == 4


def test_allocation_sees_earlier_allocations_in_the_batch() -> None:
    context = with_stock(cups=stocks.Stock(on_hand=3), pots=stocks.Stock(on_hand=1))
    steps.begin(authorized(), run(Step.ALLOCATE), context)
    other = replace(authorized(), order_id="o2")
    result = steps.begin(other, Job(JobKey("o2", Step.ALLOCATE), 1, 1), context)
    assert events_of(result)[CUPS_NORTH] == ["StockBackordered"]


def test_missing_units_are_backordered() -> None:
    result = steps.begin(authorized(), run(Step.ALLOCATE), with_stock(cups=stocks.Stock(on_hand=2)))
    assert events_of(result)[CUPS_NORTH] == ["StockAllocated", "StockBackordered"]
    assert events_of(result)[POT_NORTH] == ["StockBackordered"]


def fully_backordered() -> OrderView:
    return planned(authorized(), backorders=(waiting(units(CUPS)), waiting(units(POT))))


def test_unfilled_backorder_is_rechecked_later() -> None:
    context = with_stock()
    steps.begin(fully_backordered(), run(Step.ALLOCATE, 0, 2), context)  # joins the queues
    result = steps.begin(fully_backordered(), run(Step.ALLOCATE, 0, 2), context)
    assert result == steps.StepResult(again_after=processes.Policy().backorder_recheck)


def test_backorder_is_cancelled_after_the_timeout() -> None:
    context = replace(with_stock(), now=NOON + timedelta(days=31))
    result = steps.begin(fully_backordered(), run(Step.ALLOCATE, 0, 2), context)
    assert events_of(result)[ORDER] == ["CancellationRequested"]


def test_backorder_timeout_starts_when_the_backorder_is_created() -> None:
    month = timedelta(days=30)
    short = orders.FulfillmentPlanned(
        assignments=(), backorders=(waiting(units(CUPS)), waiting(units(POT))), at=NOON + month
    )
    view = processes.extend(authorized(), ORDER, [short])
    before_timeout = steps.begin(
        view, run(Step.ALLOCATE, 0, 2), replace(with_stock(), now=NOON + 2 * month - timedelta(days=1))
    )
    assert before_timeout.again_after
    timed_out = steps.begin(view, run(Step.ALLOCATE, 0, 2), replace(with_stock(), now=NOON + 2 * month))
    assert events_of(timed_out)[ORDER] == ["CancellationRequested"]


def test_backorder_at_a_removed_warehouse_is_withdrawn() -> None:
    view = planned(authorized(), backorders=(waiting(units(CUPS), "gone"), waiting(units(POT))))
    removed_stream = processes.stock_stream("gone", "cup")
    assert removed_stream in steps.stock_to_begin(view, JobKey("o1", Step.ALLOCATE, 0, 2), [NORTH])
    queued = stocks.Stock(backordered=3, backorders={"o1": 3}, claims={"o1": stocks.Claim(since=NOON)})
    book = steps.StockBook(
        {CUPS_NORTH: (stocks.Stock(), 0), POT_NORTH: (stocks.Stock(), 0), removed_stream: (queued, 1)}
    )
    result = steps.begin(view, run(Step.ALLOCATE, 0, 2), replace(with_stock(), stock=book))
    assert events_of(result)[removed_stream] == ["BackorderWithdrawn"]


def test_the_hand_over_ships_the_stock_in_the_same_append() -> None:
    view = labelled(ONE_PARCEL)
    view = apply_result(view, steps.begin(view, run(Step.HAND_OVER, 1), with_stock()))
    context = with_stock(allocated(3), allocated(1))
    response = outside.ParcelAccepted(scan_id="s1", at=LATER)
    result = steps.conclude(view, run(Step.HAND_OVER, 1), response, context)
    assert events_of(result) == {PARCEL: ["HandedOver"], CUPS_NORTH: ["StockShipped"], POT_NORTH: ["StockShipped"]}
    assert steps.stock_to_conclude(view, run(Step.HAND_OVER, 1).key) == {CUPS_NORTH, POT_NORTH}


def test_capture_retry_uses_the_recorded_amount() -> None:
    view = handed_over(planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT))))
    first = steps.begin(view, run(Step.CAPTURE, 1), with_stock())
    again = steps.begin(handed_over(apply_result(view, first), 2), run(Step.CAPTURE, 1), with_stock())
    assert again.request == first.request
    assert again.inquire


def test_tracking_interval_grows_with_time_in_transit() -> None:
    intervals = [tracking_interval(timedelta(seconds=s)) for s in (-5, 0, 10, 60, 7200, 10**7)]
    assert intervals == sorted(intervals)
    assert intervals[0] < intervals[-1]
    status = outside.ParcelStatus(status="in_transit", at=NOON)
    result = steps.conclude(handed_over(ONE_PARCEL), run(Step.DELIVER, 1), status, with_stock())
    assert result.again_after
    assert not result.changes


def test_cancellation_releases_parcels_stock_and_backorders_in_one_append() -> None:
    view = planned(authorized(), assigned(1, units(CUPS)), backorders=(waiting(units(POT)),))
    requested = orders.CancellationRequested(reason=CancelReason.STAFF, note="", by="ann", at=NOON)
    view = view_after(requested, view=view)
    context = with_stock(allocated(3), stocks.Stock(backordered=1, backorders={"o1": 1}))
    result = steps.begin(view, run(Step.CANCEL, 0, 2), context)
    assert events_of(result) == {
        ORDER: ["LinesCancelled"],
        PARCEL: ["StoodDown"],
        CUPS_NORTH: ["AllocationReleased"],
        POT_NORTH: ["BackorderWithdrawn"],
    }
    assert (Step.VOID, 0, 1) in scheduled(apply_result(view, result))


def test_cancellation_does_not_lock_stock_of_shipped_parcels() -> None:
    view = handed_over(planned(authorized(), assigned(1, units(CUPS)), assigned(2, units(POT))))
    assert steps.stock_to_begin(view, JobKey("o1", Step.CANCEL, 0, 2), [NORTH]) == {POT_NORTH}


def held(reason: HoldReason, view: OrderView) -> OrderView:
    hold = orders.HoldPlaced(reason=reason, note="", by="ann", at=NOON, until=LATER)
    return view_after(hold, view=view)


@pytest.mark.parametrize(
    ("reason", "cancelled"),
    [(HoldReason.AWAITING_PAYMENT, CancelReason.DECLINED), (HoldReason.OTHER, CancelReason.EXPIRED)],
)
def test_expired_hold_cancels_the_order(reason: HoldReason, cancelled: CancelReason) -> None:
    view = held(reason, authorized())
    assert apply_result(view, steps.begin(view, run(Step.EXPIRE), with_stock())).order.cancelling is cancelled


def test_expired_hold_on_a_shipped_order_is_released() -> None:
    view = held(HoldReason.OTHER, handed_over(ONE_PARCEL))
    result = steps.begin(view, run(Step.EXPIRE), with_stock())
    assert events_of(result) == {ORDER: ["HoldReleased"]}
    assert (Step.EXPIRE, 0, 1) not in scheduled(apply_result(view, result))


def test_the_timer_of_a_released_hold_does_nothing() -> None:
    assert steps.begin(authorized(), run(Step.EXPIRE), with_stock()) == steps.StepResult()


OUT_OF_STOCK = orders.LinesCancelled(units=(units(POT),), stood_down=(), reason=CancelReason.INVENTORY, at=NOON)


@pytest.mark.parametrize(
    ("view", "part", "ordinal", "template"),
    [
        (handed_over(ONE_PARCEL), 1, Template.SHIPPED, "parcel_shipped"),
        (view_after(OUT_OF_STOCK, view=authorized()), 0, Template.CANCELLED + 1, "lines_cancelled"),
        (authorized(), 0, Template.PAYMENT_DECLINED + 1, "payment_declined"),
    ],
)
def test_notify_ordinal_selects_the_template(view: OrderView, part: int, ordinal: int, template: str) -> None:
    result = steps.begin(view, run(Step.NOTIFY, part, ordinal), with_stock())
    assert isinstance(result.request, outside.NotifyCustomer)
    assert result.request.template == template


def test_rejected_email_is_not_retried() -> None:
    view = handed_over(ONE_PARCEL)
    result = steps.conclude(view, run(Step.NOTIFY, 1), outside.Refused(code="no_mail"), with_stock())
    assert (Step.NOTIFY, 1, Template.SHIPPED) not in scheduled(apply_result(view, result))


def test_a_delivered_and_paid_order_is_closed() -> None:
    view = captured(handed_over(ONE_PARCEL), 4499)
    view = processes.extend(view, PARCEL, [fulfillments.Delivered(at=LATER)])
    result = steps.begin(view, run(Step.CLOSE), with_stock())
    assert events_of(result) == {ORDER: ["OrderClosed"]}


def test_missing_order_is_a_permanent_failure() -> None:
    with pytest.raises(Poison, match="no such order"):
        steps.begin(OrderView(order_id="o1"), run(Step.RISK), with_stock())


def test_stock_book_rolls_back_to_a_savepoint() -> None:
    book = with_stock(cups=stocks.Stock(on_hand=3)).stock
    before = book.savepoint()
    book.apply(CUPS_NORTH, [stocks.StockAllocated(fulfillment_id="o1+1", order_id="o1", quantity=3)])
    book.roll_back(before)
    assert book[CUPS_NORTH].allocated == 0
    assert CUPS_NORTH in book


def test_a_late_authorization_of_a_cancelled_order_is_voided() -> None:
    started = apply_result(TO_AUTHORIZE, steps.begin(TO_AUTHORIZE, run(Step.AUTHORIZE), with_stock()))
    requested = orders.CancellationRequested(reason=CancelReason.CUSTOMER, note="", by="bob", at=NOON)
    view = view_after(requested, view=started)
    assert scheduled(view) == {(Step.AUTHORIZE, 0, 1)}
    response = outside.PaymentAuthorized(reference="r1", amount=eur(4499), expires_at=LATER)
    view = apply_result(view, steps.conclude(view, run(Step.AUTHORIZE), response, with_stock()))
    view = apply_result(view, steps.begin(view, run(Step.CANCEL), with_stock()))
    assert (Step.VOID, 0, 1) in scheduled(view)
    void = steps.begin(view, run(Step.VOID), with_stock())
    assert void.request == outside.VoidPayment(key="o1:void:1", authorization="r1")
    view = apply_result(view, void)
    view = apply_result(view, steps.conclude(view, run(Step.VOID), outside.PaymentVoided(reference="v1"), with_stock()))
    assert view.payment.voided == eur(4499)
    assert (Step.CLOSE, 0, 1) in scheduled(view)
