"""Test the statuses, unit counts and amounts of the order summary projection."""

from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.back_office.orders.order_detail import summarize
from orderwright.application.pipeline.projections import order_summary
from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.order_stages import STAGES
from orderwright.application.pipeline.projections.order_summary import OrderSummary
from orderwright.domain import fulfillment as parcels
from orderwright.domain import payment as payments
from orderwright.domain import process as processes
from orderwright.domain.order import CancelReason, LinesCancelled
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView, extend
from orderwright.domain.streams import ORDER_CATEGORIES
from orderwright.domain.values import Money, Units
from tests.kit.event_histories import START, HistoryGenerator, envelopes, generate_history

HISTORIES = st.builds(generate_history, st.integers(0, 2**32), st.integers(1, 250))


def order_envelopes(generator: HistoryGenerator) -> list[EventEnvelope]:
    return [envelope for envelope in envelopes(generator.appended) if envelope.category in ORDER_CATEGORIES]


def fold(generator: HistoryGenerator) -> dict[str, OrderSummary]:
    return dict(order_summary.project({}, order_envelopes(generator), lambda ids: map(generator.views.get, ids)))


def single_order(quantities: list[int]) -> HistoryGenerator:
    generator = HistoryGenerator(random=Random(1))
    generator.place(quantities=quantities)
    return generator


def row_after(generator: HistoryGenerator, *changes: tuple[str, Any]) -> OrderSummary:
    for stream, event in changes:
        generator.append(stream, (event,))
    return fold(generator)["order.1"]


@given(HISTORIES, st.randoms(use_true_random=False))
def test_rows_do_not_depend_on_batch_size(generator: HistoryGenerator, random: Random) -> None:
    history, rows = order_envelopes(generator), dict[str, OrderSummary]()
    views = {order_id: OrderView(order_id=order_id) for order_id in generator.views}
    while history:
        size = random.randint(1, 40)
        for envelope in history[:size]:
            views[envelope.subject] = extend(views[envelope.subject], envelope.stream, [envelope.event])
        rows.update(order_summary.project(rows, history[:size], lambda ids: map(views.get, ids)))
        history = history[size:]
    assert rows == fold(generator)


@given(HISTORIES)
def test_units_amounts_and_outcome_match_the_aggregates(generator: HistoryGenerator) -> None:
    rows = fold(generator)
    for order_id, view in generator.views.items():
        row = rows[order_id]
        assert row.units_cancelled == sum(units.quantity for units in view.order.cancelled)
        assert row.units_backordered == sum(backorder.units.quantity for backorder in view.order.backorders)
        assert row.units_shipped == sum(units_of(p) for p in view.fulfillments.values() if p.handed_over)
        assert row.units_delivered == sum(units_of(p) for p in view.fulfillments.values() if p.delivered)
        assert row.captured == view.payment.captured_total()
        assert row.authorized - row.captured - row.voided == view.payment.remainder()
        assert set(row.holds) == set(view.order.holds)
        assert row.outcome == view.order.closed
        assert row.cancelling == (view.order.cancelling is not None)


def units_of(parcel: parcels.Fulfillment) -> int:
    return sum(units.quantity for units in parcel.created.units) if parcel.created else 0


@pytest.mark.slow
@given(HISTORIES)
def test_stage_is_valid_and_terminal_only_for_closed_orders(generator: HistoryGenerator) -> None:
    for row in fold(generator).values():
        assert row.stage in STAGES
        assert (row.stage in {"closed", "cancelled"}) == (row.outcome is not None)


@given(HISTORIES)
def test_statuses_are_consistent_with_the_outcome(generator: HistoryGenerator) -> None:
    for row in fold(generator).values():
        if row.outcome == "delivered":
            assert row.fulfillment == "delivered"
        if row.outcome == "cancelled":
            assert row.fulfillment == "cancelled"
            assert row.captured == 0


def test_new_order_is_unpaid_and_unfulfilled() -> None:
    row = row_after(single_order([2, 1]))
    assert (row.payment, row.fulfillment, row.stage) == ("none", "unfulfilled", "placed")
    assert (row.lines, row.units, row.total, row.country) == (2, 3, 3 * 999 + 490, "GB")


def test_money_captured_in_part_makes_the_order_partially_paid() -> None:
    row = row_after(single_order([2]), authorized(1000), captured(400, part=1))
    assert row.payment == "partially_paid"


def test_capturing_all_that_was_authorized_pays_the_order() -> None:
    row = row_after(single_order([2]), authorized(2488), captured(1489, part=1), captured(999, part=2))
    assert row.payment == "paid"


def test_voiding_what_was_not_captured_leaves_the_order_paid_once_the_other_goods_are_cancelled() -> None:
    generator = single_order([2])
    row_after(generator, authorized(2488), *parcel(1, 1), label(1), hand_over(1), captured(1489, part=1))
    assert row_after(generator, voided(999)).payment == "partially_paid"
    assert row_after(generator, cancelled(1)).payment == "paid"


def test_voiding_everything_leaves_the_order_voided() -> None:
    assert row_after(single_order([2]), authorized(1000), voided(1000)).payment == "voided"


def test_reauthorization_voids_the_previous_remainder() -> None:
    waited = row_after(single_order([2]), authorized(1000), authorized(1000))
    assert (waited.payment, waited.voided) == ("authorized", 1000)
    sent = row_after(
        single_order([2]), authorized(2488), captured(1489, part=1), authorized(999), captured(999, part=2)
    )
    assert (sent.payment, sent.captured, sent.voided) == ("paid", 2488, 999)


def test_stage_follows_the_least_advanced_parcel() -> None:
    first, second = parcel(1, 1), parcel(2, 1)
    row = row_after(single_order([2]), authorized(1000), *first, *second, label(1), label(2), hand_over(1))
    assert (row.fulfillment, row.stage) == ("partial", "labelled")


def test_order_is_delivered_when_all_uncancelled_units_are() -> None:
    row = row_after(
        single_order([2]), authorized(1000), *parcel(1, 1), cancelled(1), label(1), hand_over(1), delivered(1)
    )
    assert (row.fulfillment, row.stage) == ("delivered", "delivered")


def test_failed_step_is_listed_until_retried() -> None:
    failed = processes.StepFailed(step=Step.LABEL, part=1, ordinal=2, attempts=5, reason="r", at=START)
    retried = processes.StepRetried(step=Step.LABEL, part=1, ordinal=2, by="b", note="n", at=START)
    generator = single_order([1])
    assert row_after(generator, ("process-order.1", failed)).failed_steps == ["label/1/2"]
    assert row_after(generator, ("process-order.1", retried)).failed_steps == []


@given(HISTORIES)
def test_timeline_contains_no_personal_data(generator: HistoryGenerator) -> None:
    lines = "\n".join(summarize(envelope.event) for envelope in order_envelopes(generator))
    assert not [word for word in ("Ada", "Secret", "tok_", "ring", "customer-", "eve", "called") if word in lines]


def authorized(amount: int) -> tuple[str, Any]:
    event = payments.Authorized(
        key="k", reference="r", amount=Money(amount=amount, currency="EUR"), expires_at=START, at=START
    )
    return "payment-order.1", event


def captured(amount: int, *, part: int) -> tuple[str, Any]:
    money = Money(amount=amount, currency="EUR")
    event = payments.Captured(key="k", fulfillment_id=f"order.1+{part}", reference="r", amount=money, at=START)
    return "payment-order.1", event


def voided(amount: int) -> tuple[str, Any]:
    event = payments.Voided(key="k", reference="r", amount=Money(amount=amount, currency="EUR"), at=START)
    return "payment-order.1", event


def parcel(number: int, quantity: int) -> list[tuple[str, Any]]:
    units = (Units(line=1, sku="mug", quantity=quantity),)
    event = parcels.FulfillmentCreated(
        fulfillment_id=f"order.1+{number}", order_id="order.1", warehouse="leeds", units=units, at=START
    )
    return [(f"fulfillment-order.1+{number}", event)]


def label(number: int) -> tuple[str, Any]:
    cost = Money(amount=1, currency="EUR")
    event = parcels.LabelPurchased(key="k", tracking="T", carrier="UPS", cost=cost, at=START)
    return f"fulfillment-order.1+{number}", event


def hand_over(number: int) -> tuple[str, Any]:
    return f"fulfillment-order.1+{number}", parcels.HandedOver(key="k", scan_id="s", at=START)


def delivered(number: int) -> tuple[str, Any]:
    return f"fulfillment-order.1+{number}", parcels.Delivered(at=START)


def cancelled(quantity: int) -> tuple[str, Any]:
    units = (Units(line=1, sku="mug", quantity=quantity),)
    event = LinesCancelled(units=units, stood_down=(), reason=CancelReason.CUSTOMER, at=START)
    return "order-order.1", event
