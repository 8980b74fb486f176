"""Test reconciling recorded payments with a gateway export."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

import pytest

from orderwright.application.back_office.reconcile.payments import ExportReconciler
from orderwright.application.pipeline.ports.store import NO_STREAM, AppendRequest, Meta
from orderwright.domain import id_encoding
from orderwright.domain import payment as payments
from orderwright.domain.process import payment_stream
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.reconciliation.ledgers import Difference
from tests.kit.memory.store import MemoryStore
from tests.kit.orders import NOON, eur

DAY = timedelta(days=1)


def paid(order: str, authorized: int, *captures: int, at: int = 0) -> AppendRequest:
    """Build a payment authorized on day `at`, followed by one capture per day."""
    now = NOON + at * DAY
    auth = f"{order}:auth:1"
    events: list[payments.PaymentEvent] = [
        payments.AuthorizationStarted(key=auth, ordinal=1, amount=eur(authorized), at=now),
        payments.Authorized(
            key=auth, reference=f"ch_{order}", amount=eur(authorized), expires_at=now + 7 * DAY, at=now
        ),
    ]
    for number, amount in enumerate(captures, 1):
        parcel = f"{order}+{number}"
        capture = payments.Captured(
            key=f"{parcel}:capture:1", fulfillment_id=parcel, reference="", amount=eur(amount), at=now + number * DAY
        )
        events.append(capture)
    stream = payment_stream(order)
    return AppendRequest(
        lock=order,
        expected={stream: NO_STREAM},
        events=[(stream, event) for event in events],
        meta=Meta(command_id=order, causation_id=order, correlation_id=order, actor="test"),
    )


def exported(order: str, amount: int, *, returned: int = 0, took: bool = True, at: int = 0) -> ExportedPayment:
    return ExportedPayment(
        references=(f"ch_{order}", f"pi_{order}"),
        amount=eur(amount),
        returned=returned,
        is_captured=took,
        is_authorized=not took,
        at=NOON + at * DAY,
    )


def reconcile(recorded: Sequence[AppendRequest], export: Sequence[ExportedPayment]) -> list[Difference]:
    store = MemoryStore(clock=lambda: NOON)
    store.append(recorded)
    return list(ExportReconciler(store, export).compare())


LAST = exported("last", 1, took=False, at=9)


@pytest.mark.parametrize(
    ("recorded", "payment"),
    [
        (paid("A", 500, 500), exported("A", 500)),
        (paid("A", 500, 200), exported("A", 500)),
        (paid("A", 500, 200), exported("A", 500, returned=300)),
        (paid("A", 500, 200, 300), exported("A", 500, returned=100)),
        (paid("A", 500), exported("A", 500, took=False)),
    ],
    ids=["whole", "partial capture", "the rest was never captured", "refunded by hand", "still held"],
)
def test_matching_payments_have_no_differences(recorded: AppendRequest, payment: ExportedPayment) -> None:
    assert reconcile([recorded, paid("last", 1, at=9)], [payment, LAST]) == []


@pytest.mark.parametrize(
    ("recorded", "payment", "kind"),
    [
        (paid("A", 500, 500), exported("A", 400), "another amount"),
        (paid("A", 500, 500), exported("A", 500, took=False), "another amount"),
        (paid("A", 500), exported("A", 500), "another amount"),
        (paid("A", 500, 500), replace(exported("first", 1, took=False, at=-1), is_authorized=False), "unknown there"),
        (paid("last", 1, at=9), exported("A", 500), "unknown here"),
    ],
)
def test_mismatched_or_missing_payment_is_reported(
    recorded: AppendRequest, payment: ExportedPayment, kind: str
) -> None:
    others = [] if recorded.lock == "last" else [paid("last", 1, at=9)]
    assert [difference.kind for difference in reconcile([recorded, *others], [payment, LAST])] == [kind]


def test_activity_outside_the_export_period_is_ignored() -> None:
    recorded = [paid("early", 500, 500, at=-1), paid("A", 500, 500), paid("late", 500, at=2)]
    assert reconcile(recorded, [exported("A", 500, took=False)]) == []


def test_differences_use_decoded_order_ids() -> None:
    [difference] = reconcile([paid(id_encoding.encode_id("#1001"), 500, 500)], [exported("%231001", 400)])
    assert difference.order_id == "#1001"
