"""Payments of an export against ours: what agrees says nothing, whatever was given back, and money that one side lacks is named."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

import pytest

from orderwright.application.ports.store import NO_STREAM, AppendRequest, Meta
from orderwright.application.reconcile.payment_export import Export
from orderwright.domain import keys
from orderwright.domain import payment as payments
from orderwright.domain.process import payment_stream
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.reconciliation.ledgers import Difference
from tests.domain.examples import NOON, eur
from tests.memory.store import MemoryStore

DAY = timedelta(days=1)


def paid(order: str, authorized: int, *captures: int, at: int = 0) -> AppendRequest:
    """A payment of some day: authorized, and captured parcel by parcel a day later each."""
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
        done = payments.Captured(
            key=f"{parcel}:capture:1", fulfillment_id=parcel, reference="", amount=eur(amount), at=now + number * DAY
        )
        events.append(done)
    stream = payment_stream(order)
    return AppendRequest(
        lock=order,
        expected={stream: NO_STREAM},
        events=[(stream, event) for event in events],
        meta=Meta(command_id=order, causation_id=order, correlation_id=order, actor="test"),
    )


def exported(order: str, amount: int, *, back: int = 0, took: bool = True, at: int = 0) -> ExportedPayment:
    return ExportedPayment(
        references=(f"ch_{order}", f"pi_{order}"),
        amount=eur(amount),
        returned=back,
        took=took,
        holds=not took,
        at=NOON + at * DAY,
    )


def compared(ours: Sequence[AppendRequest], export: Sequence[ExportedPayment]) -> list[Difference]:
    store = MemoryStore(clock=lambda: NOON)
    store.append(ours)
    return list(Export(store, export).compare())


LAST = exported("last", 1, took=False, at=9)


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        (paid("A", 500, 500), exported("A", 500)),
        (paid("A", 500, 200), exported("A", 500, back=300)),
        (paid("A", 500, 200, 300), exported("A", 500, back=100)),
        (paid("A", 500), exported("A", 500, took=False)),
    ],
    ids=["whole", "the rest was never captured", "refunded by hand", "still held"],
)
def test_payments_that_agree_say_nothing(ours: AppendRequest, theirs: ExportedPayment) -> None:
    assert compared([ours, paid("last", 1, at=9)], [theirs, LAST]) == []


@pytest.mark.parametrize(
    ("ours", "theirs", "kind"),
    [
        (paid("A", 500, 500), exported("A", 400), "another amount"),
        (paid("A", 500, 500), exported("A", 500, took=False), "another amount"),
        (paid("A", 500), exported("A", 500), "another amount"),
        (paid("A", 500, 500), replace(exported("first", 1, took=False, at=-1), holds=False), "unknown there"),
        (paid("last", 1, at=9), exported("A", 500), "unknown here"),
    ],
)
def test_money_that_one_side_does_not_know_is_a_difference(
    ours: AppendRequest, theirs: ExportedPayment, kind: str
) -> None:
    others = [] if ours.lock == "last" else [paid("last", 1, at=9)]
    assert [one.kind for one in compared([ours, *others], [theirs, LAST])] == [kind]


def test_what_happened_outside_the_days_of_the_export_is_not_missed() -> None:
    ours = [paid("early", 500, 500, at=-1), paid("A", 500, 500), paid("late", 500, at=2)]
    assert compared(ours, [exported("A", 500, took=False)]) == []


def test_orders_are_named_as_the_shop_names_them() -> None:
    [found] = compared([paid(keys.encode_id("#1001"), 500, 500)], [exported("%231001", 400)])
    assert found.order_id == "#1001"
