"""Tests for reconciling events with the gateway's ledger and with stock records."""

from dataclasses import replace
from datetime import timedelta, timezone

import pytest

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.order import FulfillmentPlanned
from orderwright.domain.reconciliation.ledgers import (
    Difference,
    LedgerEntry,
    StockReconciler,
    compare_entry,
    duplicate_entry,
    missing_from_ledger,
    recorded_operations,
)
from tests.kit.orders import CUPS, LATER, NOON, eur, units, waiting

KEY = "o1+1:capture:1"
STARTED = payments.CaptureStarted(key=KEY, ordinal=1, fulfillment_id="o1+1", amount=eur(500), at=NOON)
CAPTURED = payments.Captured(key=KEY, fulfillment_id="o1+1", reference="cap_1", amount=eur(500), at=NOON)
REFUSED = payments.CaptureFailed(key=KEY, fulfillment_id="o1+1", code="expired", at=NOON)
UNKNOWN = payments.OutcomeUnknown(key=KEY, operation="capture", reason="lost", at=NOON)
NOT_DONE = payments.OperationNotDone(key=KEY, operation="capture", at=NOON)
ENTRY = LedgerEntry(key=KEY, operation="capture", reference="cap_1", amount=eur(500), at=NOON)


def difference_kind(
    movement: LedgerEntry, *events: payments.PaymentEvent, min_wait: timedelta = timedelta(0)
) -> str | None:
    difference = compare_entry(
        movement, recorded_operations(events).get(movement.key), now=LATER, grace_period=min_wait
    )
    return difference.kind if difference else None


def test_matching_records_have_no_difference() -> None:
    assert difference_kind(ENTRY, STARTED, CAPTURED) is None


@pytest.mark.parametrize(
    ("movement", "events", "kind"),
    [
        (ENTRY, (), "unknown here"),
        (ENTRY, (STARTED, REFUSED), "refused here"),
        (ENTRY, (STARTED,), "unanswered here"),
        (ENTRY, (STARTED, UNKNOWN, NOT_DONE), "concluded here as not done"),
        (replace(ENTRY, amount=eur(501)), (STARTED, CAPTURED), "another amount or reference"),
        (replace(ENTRY, reference="cap_2"), (STARTED, CAPTURED), "another amount or reference"),
        (replace(ENTRY, operation="void"), (STARTED, CAPTURED), "another operation"),
    ],
)
def test_mismatched_ledger_entry_is_reported(
    movement: LedgerEntry, events: tuple[payments.PaymentEvent, ...], kind: str
) -> None:
    assert difference_kind(movement, *events) == kind


def test_times_are_reported_in_utc() -> None:
    local_time = ENTRY.at.astimezone(timezone(timedelta(hours=5, minutes=30)))
    difference = compare_entry(replace(ENTRY, at=local_time), None, now=LATER, grace_period=timedelta(0))
    assert difference
    assert "done at 2026-05-01 12:00:00 UTC" in difference.there


def test_recent_pending_operation_is_not_reported() -> None:
    assert difference_kind(ENTRY, STARTED, min_wait=timedelta(hours=2)) is None


def test_wrong_manual_resolution_is_reported_without_a_grace_period() -> None:
    fact = recorded_operations([STARTED, UNKNOWN, NOT_DONE])[KEY]
    difference = compare_entry(ENTRY, fact, now=NOON, grace_period=timedelta(hours=2))
    assert difference
    assert difference.here == "capture of EUR 5.00 concluded as not done since 2026-05-01 12:00:00 UTC"


def test_difference_includes_the_order_and_the_details() -> None:
    difference = missing_from_ledger(KEY, recorded_operations([STARTED, CAPTURED])[KEY])
    assert (difference.kind, difference.order_id, difference.subject) == ("unknown there", "o1", KEY)
    assert "capture of EUR 5.00 done" in difference.here
    assert "cap_1" in difference.here
    assert duplicate_entry(ENTRY).kind == "done twice"


CREATED = fulfillments.FulfillmentCreated(
    fulfillment_id="o1+1", order_id="o1", warehouse="north", units=(units(CUPS),), at=NOON
)
RECEIVED = stocks.StockReceived(quantity=5, delivery="d1", at=NOON)
ALLOCATED = stocks.StockAllocated(fulfillment_id="o1+1", order_id="o1", quantity=3)
STOCK, PARCEL = "stock-north+cup", "fulfillment-o1+1"


def stock_differences(*events: tuple[str, object]) -> list[Difference]:
    book = StockReconciler()
    for stream, event in events:
        book.read(stream, event)
    return list(book.differences())


def test_allocation_for_an_open_parcel_matches() -> None:
    assert stock_differences((STOCK, RECEIVED), (STOCK, ALLOCATED), (PARCEL, CREATED)) == []


def test_allocation_for_a_cancelled_parcel_is_reported() -> None:
    cancelled = fulfillments.StoodDown(reason="cancelled", at=NOON)
    released = stocks.AllocationReleased(fulfillment_id="o1+1", quantity=3)
    before = ((STOCK, RECEIVED), (STOCK, ALLOCATED), (PARCEL, CREATED), (PARCEL, cancelled))
    (orphaned,) = stock_differences(*before)
    assert (orphaned.kind, orphaned.order_id, orphaned.there) == ("allocation", "o1", "the stock ledger reserves 3")
    assert stock_differences(*before, (STOCK, released)) == []


def test_parcel_without_an_allocation_is_reported() -> None:
    handed = fulfillments.HandedOver(key="k", scan_id="s", at=NOON)
    (missing,) = stock_differences((STOCK, RECEIVED), (PARCEL, CREATED))
    assert missing.here == "the order needs 3"
    assert stock_differences((STOCK, RECEIVED), (PARCEL, CREATED), (PARCEL, handed)) == []


def test_backorder_must_be_in_both_streams() -> None:
    planned = FulfillmentPlanned(assignments=(), backorders=(waiting(units(CUPS)),), at=NOON)
    queued = stocks.StockBackordered(order_id="o1", quantity=3)
    assert stock_differences((STOCK, queued), ("order-o1", planned)) == []
    assert [item.kind for item in stock_differences(("order-o1", planned))] == ["backorder"]
    assert [item.kind for item in stock_differences((STOCK, queued))] == ["backorder"]


def test_counted_stock_is_compared_with_what_is_on_hand() -> None:
    book = StockReconciler()
    book.read(STOCK, RECEIVED)
    assert not list(book.differences({STOCK: 5}))
    (lost,) = book.differences({STOCK: 4})
    assert (lost.kind, lost.here, lost.there) == ("count", "5 on hand", "4 counted")
    assert [item.subject for item in book.differences({"stock-north+pot": 1})] == ["stock-north+pot"]
