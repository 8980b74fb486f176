"""The story that the dashboard's timeline tells about an order."""

# ruff: noqa: RUF001 - the sentences contain the multiplication sign

import json
import re
from contextlib import closing
from typing import get_args
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.pipeline.ports.store import Meta, RecordedEvent
from orderwright.domain import fulfillment as parcels
from orderwright.domain import payment as payments
from orderwright.domain.order import HoldReason
from orderwright.domain.process import OrderStreamEvent
from orderwright.domain.process.core.events import RecoveryChecked, StepDiscarded
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.returns import ReturnLabelRequested
from orderwright.domain.values import Money
from orderwright.entrypoints.web.dashboard import order_history
from orderwright.infrastructure.serialization.codec import decode
from tests.kit.golden_events import golden
from tests.kit.orders import CUPS, LATER, NOON, POT
from tests.kit.shop.shop import Shop

BERLIN = ZoneInfo("Europe/Berlin")
WORKER = Meta(command_id="o1/deliver/1/2@1", causation_id="o1/deliver/1/2", actor="worker@host:7")
PRICE = Money(amount=4499, currency="EUR")
SILENT = {
    "a request whose result is told": (
        "AuthorizationStarted CaptureStarted VoidStarted RefundStarted OutcomeUnknown LabelStarted PickStarted "
        "StandDownStarted HandOverStarted LabelRefundStarted ReturnLabelRequested ReturnLabelCallStarted "
        "PaymentSyncRequested RecoveryRequested CustomStepStarted DelayEmailPrepared "
        "ProviderAssigned "
        "AmountNoticePrepared"
    ),
    "the routine preparation of a parcel": (
        "FulfillmentCreated LabelPurchased LabelOutdated LabelRefunded PickAccepted PickWithdrawn"
    ),
    "the consequence of an event that is told": (
        "StockReserved "
        "AssignmentReduced AssignmentExtended UnitsAdded UnitsRenumbered UnitsTakenOut TrackingNamed ReturnCredited "
        "OrderClosed"
    ),
    "bookkeeping": "PaymentSynced AuthorizationExpiryEstimated PaymentKeysReserved ParcelReported ShopConflictResolved",
    "a note, which the page shows under its rule for personal data": "CommentAdded ServiceMessageReceived",
}
TYPES = [kind.__name__ for kind in get_args(OrderStreamEvent)]


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit(lines=(replace(CUPS, name="Cup, {blue} *"), replace(POT, name="Teapot")))
        yield shop


def do(shop, command, actor="web:ada"):
    shop.handler.execute(command, actor=actor)
    shop.work()


def story(shop, history=None):
    history = history or sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position)
    sentences = order_history.tell_story(shop.view("o1"), history, BERLIN, shop.handler.policy.unheard_of)
    return [f"{sentence.actor} {sentence.text}." for sentence in sentences]


def told(shop, *events, meta=WORKER):
    """Return the sentences for events that were stored together."""
    fields = {"position": 1, "stream": "fulfillment-o1+1", "version": 1, "meta": meta, "recorded_at": NOON}
    return story(shop, [RecordedEvent(event=event, **fields) for event in events])


def command_by(actor, command_id="command"):
    return Meta(command_id=command_id, causation_id=command_id, actor=actor)


def test_an_order_with_a_return_takes_ten_sentences(shop):
    do(shop, c.ShipParcel("o1", tracking="T1"))
    shop.advance(days=60)
    do(shop, c.CreateReturn("o1", lines={2: 1}, reason="wrong_size", approve=False), "customer")
    do(shop, c.ApproveReturn("o1", number=1, note="Ada Byron called"), "cli:ben")
    do(shop, c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"), "api:scanner")
    assert story(shop) == [
        "The customer placed the order for €44.99.",
        "The payment provider approved a payment of €44.99.",
        "ada marked parcel 1 as shipped.",
        "The payment provider charged €44.99 for parcel 1.",
        "Orderwright marked parcel 1 as delivered.",
        "The customer requested return 1 for 1 × Teapot (wrong size).",
        "ben approved return 1.",
        "The API client scanner received return 1, restocking 1 × Teapot.",
        "The API client scanner completed return 1 with an approved refund of €30.00.",
        "The payment provider refunded €30.00.",
    ]


def test_a_relabeled_parcel_counts_as_delivered_by_the_carrier_until_a_worker_may_have_assumed_it(shop):
    view = shop.view("o1")
    parcel = replace(view.fulfillments[1], label_refunds=1, left_at=NOON, tracking="T1", followed=True)
    assert parcel.created.sender == "person"
    timeout = shop.handler.policy.unheard_of
    deliveries = [parcels.Delivered(at=NOON + timeout * share) for share in (0.99, 1)]
    assert [order_history._may_be_assumed(event, parcel, timeout) for event in deliveries] == [False, True]


def test_holds_edits_and_cancellations_name_their_actor_and_use_the_shops_time_zone(shop):
    until = LATER.replace(year=2100, month=1, day=1, hour=23)
    do(shop, c.HoldOrder("o1", reason=HoldReason.INCORRECT_ADDRESS, until=until, note="Ada Byron moved"))
    do(shop, c.ReleaseOrder("o1"), "web")
    do(shop, c.HoldOrder("o1", name="legal"))
    do(shop, c.ReleaseOrder("o1", name="legal"))
    do(shop, c.EditOrder("o1", remove={1: 1}), "support desk")
    do(shop, c.CancelOrder("o1", reason="customer"), "shop:main")
    assert story(shop)[2:] == [
        "ada put the order on hold (incorrect address), to be cancelled if still held on Jan 2, 2100, 00:00.",
        "A staff member released the hold (incorrect address).",
        "ada put the order on hold for legal.",
        "ada released the hold for legal.",
        "support desk requested edit 1, removing 1 × Cup, {blue} *.",
        "Orderwright applied edit 1, for a new total of €41.65.",
        "The shop asked to cancel the order (reason: the customer's request).",
        "Orderwright cancelled 2 × Cup, {blue} * and 1 × Teapot (reason: the customer's request).",
        "Orderwright cancelled parcel 1.",
        "The payment provider released €44.99 of the approved payment.",
    ]


def test_only_a_workers_label_check_is_told_as_a_scan(shop):
    reported = parcels.HandedOver(key="o1+1:shipped", scan_id="T1", at=NOON)
    recovered = RecoveryChecked(restored_at=NOON, at=NOON)
    assert told(shop, reported) == ["The carrier scanned parcel 1."]
    assert told(shop, reported, meta=command_by("web:ada")) == ["ada marked parcel 1 as shipped."]
    assert told(shop, reported, recovered)[0] == "Orderwright marked parcel 1 as shipped."
    assert told(shop, replace(reported, key="o1+1:hand-over:1")) == ["The carrier accepted parcel 1."]


def test_summaries_claim_neither_a_scan_nor_a_label_that_does_not_exist():
    reported = parcels.HandedOver(key="o1+1:shipped", scan_id="T1", at=NOON)
    assert reported.summary() == "reported as shipped, tracking number T1"
    assert replace(reported, scan_id="").summary() == "shipped without a tracking number"
    assert ReturnLabelRequested(number=1, by="customer", at=NOON).summary() == "return 1 gets a label if it is approved"


def test_a_result_that_staff_entered_is_told_as_their_record(shop):
    captured = payments.Captured(key="k", fulfillment_id="o1+1", reference="ch_1", amount=PRICE, at=NOON)
    resolved = StepDiscarded(step=Step.CAPTURE, part=1, ordinal=1, by="web:ada", note="", at=NOON)
    assert told(shop, captured, resolved, meta=command_by("web:ada", "conclude:letter-1:x")) == [
        "ada recorded that the payment provider charged €44.99 for parcel 1.",
        "ada manually resolved the failure to capture the payment for a parcel (parcel 1).",
    ]


def test_a_checkout_payment_is_told_once(shop):
    paid = payments.Authorized(key="k", reference="pi_1", amount=PRICE, expires_at=LATER, at=NOON, taken="ch_1")
    applied = payments.Captured(key="k", fulfillment_id="o1+1", reference="ch_1", amount=PRICE, at=NOON)
    assert told(shop, paid, applied) == ["The customer paid €44.99 at checkout."]


def test_every_event_type_is_told_or_deliberately_silent():
    silent = " ".join(SILENT.values()).split()
    with_sentence = {key.partition(".")[0] for key in order_history._SUBJECTS}
    assert sorted([*silent, *with_sentence]) == sorted(TYPES)


def test_every_stored_example_is_told_without_codes_or_utc(shop):
    for key, data in golden().items():
        name, schema = key.split("/")
        if name in TYPES:
            sentences = told(shop, decode(name, int(schema), json.dumps(data)))
            assert sentences or name not in order_history._SUBJECTS, key
            assert not re.search(
                r"UTC|[a-z]_[a-z]|ship-|web:|cli:|None|[{*]|\(\)|  ", " ".join(sentences).replace("{blue} *", "")
            ), sentences
