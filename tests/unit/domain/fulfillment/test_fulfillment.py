"""Tests for the fulfillment aggregate: labels, carrier handover, delivery and cancellation."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain.errors import CommandRefused
from tests.kit.given_when_then import Spec
from tests.kit.orders import CUPS, LATER, NOON, eur, units

PARCEL = Spec(fulfillments.DECIDER)
CREATE = fulfillments.Create(fulfillment_id="o1+1", order_id="o1", warehouse="north", units=(units(CUPS),), at=NOON)
CREATED = fulfillments.FulfillmentCreated(
    fulfillment_id="o1+1", order_id="o1", warehouse="north", units=(units(CUPS),), at=NOON
)
START_LABEL = fulfillments.StartLabel(at=NOON)
LABEL_STARTED = fulfillments.LabelStarted(key="o1+1:label:1", ordinal=1, at=NOON)
RECORD_LABEL = fulfillments.RecordLabel(tracking="T1", carrier="swift", cost=eur(490), at=NOON)
LABELLED = fulfillments.LabelPurchased(key="o1+1:label:1", tracking="T1", carrier="swift", cost=eur(490), at=NOON)
LABEL_REJECTED = fulfillments.RecordLabelRefused(code="bad_address", at=NOON)
START_SCAN = fulfillments.StartHandOver(at=NOON)
SCAN_STARTED = fulfillments.HandOverStarted(key="o1+1:scan:1", ordinal=1, at=NOON)
SCANNED = fulfillments.RecordHandOver(scan_id="s1", at=NOON)
HANDED_OVER = fulfillments.HandedOver(key="o1+1:scan:1", scan_id="s1", at=NOON)
HANDOVER_REJECTED = fulfillments.RecordHandOverRefused(code="too_heavy", at=NOON)
DELIVER = fulfillments.RecordDelivered(at=LATER)
STAND_DOWN = fulfillments.StandDown(reason="cancelled", at=LATER)
STOOD_DOWN = fulfillments.StoodDown(reason="cancelled", at=LATER)
START_REFUND = fulfillments.StartLabelRefund(at=LATER)
REFUND_STARTED = fulfillments.LabelRefundStarted(key="o1+1:label-refund:1", at=LATER)
REFUNDED = fulfillments.RecordLabelRefund(at=LATER)
READY = (CREATED, LABEL_STARTED, LABELLED)


def test_a_fulfillment_is_created_once() -> None:
    PARCEL.when(CREATE).then(CREATED)


def test_an_empty_parcel_is_refused() -> None:
    PARCEL.when(replace(CREATE, units=())).then_refused("at least one unit")


@pytest.mark.parametrize("command", [START_LABEL, RECORD_LABEL, START_SCAN, SCANNED, DELIVER, STAND_DOWN])
def test_commands_on_a_missing_fulfillment_are_rejected(command: fulfillments.FulfillmentCommand) -> None:
    PARCEL.when(command).then_refused("no such fulfillment")


def test_a_label_is_bought_under_a_recorded_key() -> None:
    PARCEL.given(CREATED).when(START_LABEL).then(LABEL_STARTED)
    PARCEL.given(CREATED, LABEL_STARTED).when(RECORD_LABEL).then(LABELLED)


def test_retry_after_a_rejected_label_uses_a_new_key() -> None:
    retried = PARCEL.given(CREATED, LABEL_STARTED).when(LABEL_REJECTED).when(START_LABEL).state()
    assert retried.open_key == "o1+1:label:2"


def test_a_labelled_parcel_needs_no_second_label() -> None:
    PARCEL.given(*READY).when(START_LABEL).then_nothing()


def test_a_parcel_without_a_label_cannot_be_handed_over() -> None:
    PARCEL.given(CREATED).when(START_SCAN).then_refused("no label")


def test_the_carrier_takes_the_parcel_once() -> None:
    PARCEL.given(*READY).when(START_SCAN).then(SCAN_STARTED)
    PARCEL.given(*READY, SCAN_STARTED).when(SCANNED).then(HANDED_OVER)
    PARCEL.given(*READY, SCAN_STARTED, HANDED_OVER).when(START_SCAN).then_nothing()


def test_retry_after_a_rejected_handover_uses_a_new_key() -> None:
    retried = PARCEL.given(*READY, SCAN_STARTED).when(HANDOVER_REJECTED).when(START_SCAN).state()
    assert retried.open_key == "o1+1:scan:2"


def test_delivery_is_recorded_after_handover() -> None:
    PARCEL.given(*READY, SCAN_STARTED, HANDED_OVER).when(DELIVER).then(fulfillments.Delivered(at=LATER))


def test_delivery_before_handover_is_rejected() -> None:
    PARCEL.given(*READY).when(DELIVER).then_refused("not handed over")


@pytest.mark.parametrize("history", [(CREATED,), READY])
def test_parcel_can_be_cancelled_before_handover(history: tuple[fulfillments.FulfillmentEvent, ...]) -> None:
    PARCEL.given(*history).when(STAND_DOWN).then(STOOD_DOWN)


def test_parcel_cannot_be_cancelled_after_handover() -> None:
    PARCEL.given(*READY, SCAN_STARTED, HANDED_OVER).when(STAND_DOWN).then_refused("the carrier has")


@pytest.mark.parametrize("history", [(CREATED, LABEL_STARTED), (*READY, SCAN_STARTED)])
def test_cancellation_is_rejected_during_a_carrier_call(history: tuple[fulfillments.FulfillmentEvent, ...]) -> None:
    PARCEL.given(*history).when(STAND_DOWN).then_refused("waiting for")


@pytest.mark.parametrize("command", [START_LABEL, START_SCAN])
def test_cancelled_parcel_rejects_label_and_handover(command: fulfillments.FulfillmentCommand) -> None:
    PARCEL.given(*READY, STOOD_DOWN).when(command).then_refused("was cancelled")


def test_label_of_a_cancelled_parcel_is_refunded() -> None:
    PARCEL.given(*READY, STOOD_DOWN).when(START_REFUND).then(REFUND_STARTED)
    done = fulfillments.LabelRefunded(key="o1+1:label-refund:1", at=LATER)
    PARCEL.given(*READY, STOOD_DOWN, REFUND_STARTED).when(REFUNDED).then(done)


def test_repeated_cancellation_during_a_label_refund_is_ignored() -> None:
    PARCEL.given(*READY, STOOD_DOWN, REFUND_STARTED).when(STAND_DOWN).then_nothing()


def test_a_refused_refund_is_final() -> None:
    refused = PARCEL.given(*READY, STOOD_DOWN, REFUND_STARTED).when(replace(REFUNDED, refused="too_late"))
    assert refused.state().label_refund == "refused"
    refused.when(START_REFUND).then_nothing()


@pytest.mark.parametrize("history", [(CREATED, STOOD_DOWN), READY])
def test_needed_or_missing_label_is_not_refunded(
    history: tuple[fulfillments.FulfillmentEvent, ...],
) -> None:
    PARCEL.given(*history).when(START_REFUND).then_nothing()


@pytest.mark.parametrize("response", [RECORD_LABEL, LABEL_REJECTED, SCANNED, HANDOVER_REJECTED, REFUNDED])
def test_response_without_a_pending_call_is_ignored(response: fulfillments.FulfillmentCommand) -> None:
    PARCEL.given(CREATED).when(response).then_nothing()


COMMANDS = st.sampled_from(
    [
        CREATE,
        START_LABEL,
        RECORD_LABEL,
        LABEL_REJECTED,
        START_SCAN,
        SCANNED,
        HANDOVER_REJECTED,
        DELIVER,
        STAND_DOWN,
        START_REFUND,
        REFUNDED,
        replace(REFUNDED, refused="no"),
    ]
)


@given(st.lists(COMMANDS, max_size=30))
def test_cancellation_and_handover_are_mutually_exclusive(commands: list[fulfillments.FulfillmentCommand]) -> None:
    state = fulfillments.DECIDER.initial
    for command in commands:
        try:
            events = fulfillments.decide(command, state)
        except CommandRefused:
            continue
        state = fulfillments.DECIDER.fold(events, state)
        assert not (state.stood_down and state.past_pivot())
        assert not state.delivered or state.handed_over
        assert not state.handed_over or state.tracking
        assert not fulfillments.decide(command, state) or not events, "a repeated command must produce no events"
