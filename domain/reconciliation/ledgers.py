"""Check that payment events match the payment gateway's transactions, and that orders match the stock records.

These functions correct nothing, because an operator must first find each difference's cause, such as a lost response.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, get_args

from msgspec import structs

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import AssignmentExtended, FulfillmentPlanned, LinesCancelled, OrderClosed, OrderEdited
from orderwright.domain.streams import is_stock_stream, name_of, order_of_key, stock_stream
from orderwright.domain.values import Money, add_units, format_money, subtract_units


@dataclass(frozen=True, slots=True, kw_only=True)
class LedgerEntry:
    """An entry in the gateway's ledger: an authorization, capture, void or refund under the idempotency `key`."""

    key: str
    operation: payments.Operation
    reference: str
    amount: Money
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """A mismatch found by reconciliation.

    `subject` is an idempotency key, or a stock stream with the affected order or parcel. `here` describes the recorded
    state and `there` the state it was compared with.
    """

    kind: str
    order_id: str = ""  # empty if the difference concerns no order
    subject: str
    here: str
    there: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedOperation:
    """The recorded state of one gateway operation. `amount` is None for a void that has not completed."""

    operation: payments.Operation
    state: str  # "open" (no result yet), "done", "refused", "bounced" or "concluded as not done"
    amount: Money | None
    since: datetime
    reference: str = ""


# The `LEDGER` of an event class names the gateway operation that it starts or ends, and that operation's new state.
_EFFECTS = {event: event.LEDGER for event in get_args(payments.PaymentEvent) if event.LEDGER}
_STARTED = {event: effect.operation for event, effect in _EFFECTS.items() if effect.state == "open"}
_FAILED = {event: effect.state for event, effect in _EFFECTS.items() if effect.state not in {"open", "done"}}
COMPLETED = {event: effect.operation for event, effect in _EFFECTS.items() if effect.state == "done"}
"""The operation that each event type reports as done."""


def recorded_operations(events: Iterable[payments.PaymentEvent]) -> dict[str, RecordedOperation]:
    """Return a payment's gateway operations by idempotency key.

    Zero-amount operations have no reference, and several parcels may share one capture. A payment captured at checkout
    appears as a capture under its authorization key; its per-parcel captures are internal and are omitted.
    """
    operations: dict[str, RecordedOperation] = {}
    prepaid: set[str] = set()
    event: Any  # its fields depend on its `LEDGER`
    for event in events:
        kind: type[Any] = type(event)
        if kind in _STARTED:
            amount = getattr(event, "amount", None)
            started = RecordedOperation(operation=_STARTED[kind], state="open", amount=amount, since=event.at)
            operations[event.key] = started
        elif isinstance(event, payments.Authorized) and event.taken:  # the ID of the checkout's capture
            prepaid.add(event.taken)
            done = replace(operations[event.key], operation="capture", state="done", since=event.at)
            operations[event.key] = replace(done, reference=event.taken, amount=event.amount)
        elif isinstance(event, payments.Captured) and event.reference in prepaid:
            del operations[event.key]
        elif kind in COMPLETED:
            started = operations[event.key]
            # A `Captured` event holds only one parcel's share of the capture.
            total = started.amount if isinstance(event, payments.Captured) else event.amount
            operations[event.key] = replace(
                started, state="done", amount=total, since=event.at, reference=event.reference
            )
        elif kind in _FAILED:
            operations[event.key] = replace(operations[event.key], state=_FAILED[kind], since=event.at)
        else:
            operations |= recovered_operations(event)
    return operations


def recovered_operations(event: payments.PaymentEvent) -> dict[str, RecordedOperation]:
    """Return the successful operations that this event recovers after a restore, by idempotency key."""
    if not isinstance(event, payments.PaymentKeysReserved):
        return {}
    return {
        item.key: RecordedOperation(
            operation=item.operation, state="done", amount=item.amount, since=event.at, reference=item.reference
        )
        for item in event.keys
        if item.amount
    }


def keys_of(event: Any) -> Iterable[str]:  # noqa: ANN401 - its fields depend on its `LEDGER`
    """Return the idempotency keys of the operations that a payment event starts, ends or recovers."""
    return (event.key,) if type(event) in _EFFECTS else recovered_operations(event)


def compare_entry(
    entry: LedgerEntry, recorded: RecordedOperation | None, *, now: datetime, grace_period: timedelta
) -> Difference | None:
    """Compare a ledger entry with the recorded operation. A recently started operation may still be pending."""
    there = f"{entry.operation} of {format_money(entry.amount)} done at {format_utc(entry.at)} ({entry.reference})"
    if recorded is None:
        return difference("unknown here", entry.key, "no record of this operation", there)
    here = _describe(recorded)
    if recorded.operation != entry.operation:
        return difference("another operation", entry.key, here, there)
    match recorded.state:
        case "refused":
            return difference("refused here", entry.key, here, there)
        case "concluded as not done":
            return difference("concluded here as not done", entry.key, here, there)
        case "open":
            is_late = now - recorded.since > grace_period
            return difference("unanswered here", entry.key, here, there) if is_late else None
        case _:
            same = recorded.amount == entry.amount and recorded.reference == entry.reference
            return None if same else difference("another amount or reference", entry.key, here, there)


def duplicate_entry(entry: LedgerEntry) -> Difference:
    """Report an operation that the gateway executed twice, which means that it had dropped the idempotency key."""
    there = f"{entry.operation} of {format_money(entry.amount)} repeated at {format_utc(entry.at)} ({entry.reference})"
    return difference("done twice", entry.key, "requested once", there)


def missing_from_ledger(key: str, recorded: RecordedOperation) -> Difference:
    return difference("unknown there", key, _describe(recorded), "no record with this key")


def difference(kind: str, key: str, here: str, there: str) -> Difference:
    """Build a `Difference` for the operation with this idempotency key."""
    return Difference(kind=kind, order_id=decode_id(order_of_key(key)), subject=key, here=here, there=there)


def _describe(recorded: RecordedOperation) -> str:
    amount = f" of {format_money(recorded.amount)}" if recorded.amount else ""
    reference = f" ({recorded.reference})" if recorded.reference else ""
    return f"{recorded.operation}{amount} {recorded.state} since {format_utc(recorded.since)}{reference}"


def format_utc(at: datetime) -> str:
    """Format a time in UTC, so that records from different time zones can be compared."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"


# --- stock: every allocation must match an unshipped parcel, and vice versa ---

Quantities = dict[tuple[str, str], int]  # units by stock stream, and by the ID of a parcel or an order


@dataclass(slots=True)
class StockReconciler:
    """Replays all events to check that stock allocations and backorders match the orders.

    They must match at every position, because one transaction writes both. `stock` buffers the stock events that
    `states` does not include yet. According to the orders' events, `parcels` are unshipped and `queued` holds each
    order's backorders. `used_streams` are the stock streams in which an order has ever had a parcel or a backorder.
    """

    stock: dict[str, list[stocks.StockEvent]] = field(default_factory=dict)
    states: dict[str, stocks.Stock] = field(default_factory=dict)
    parcels: dict[str, fulfillments.FulfillmentCreated] = field(default_factory=dict)
    queued: dict[str, Quantities] = field(default_factory=dict)
    used_streams: set[str] = field(default_factory=set)

    def read(self, stream: str, event: Any) -> None:  # noqa: ANN401 - the category determines the type
        """Process the next event in global order."""
        if is_stock_stream(stream):
            self.stock.setdefault(stream, []).append(event)
            return
        entity_id = name_of(stream)
        match event:
            case fulfillments.FulfillmentCreated():
                self.parcels[event.fulfillment_id] = event
                self.used_streams.update(stock_stream(event.warehouse, item.sku) for item in event.units)
            case fulfillments.StoodDown() | fulfillments.HandedOver() | fulfillments.ShipmentAccepted():
                self.parcels.pop(entity_id, None)  # it was cancelled or has shipped
            case fulfillments.UnitsTakenOut() | fulfillments.ShortPicked() | fulfillments.UnitsSplitOff():
                parcel = self.parcels[entity_id]
                self.parcels[entity_id] = structs.replace(parcel, units=subtract_units(parcel.units, event.units))
            case fulfillments.UnitsRestored(units=units) | fulfillments.UnitsAdded(units=units):
                parcel = self.parcels[entity_id]
                self.parcels[entity_id] = structs.replace(parcel, units=add_units(parcel.units, units))
                self.used_streams.update(stock_stream(parcel.warehouse, item.sku) for item in units)
            case fulfillments.UnitsRenumbered(were_removed=False):  # an edit moved its contents to other order lines
                parcel = self.parcels[entity_id]
                self.parcels[entity_id] = structs.replace(parcel, units=event.apply_to(parcel.units))
            case FulfillmentPlanned() | LinesCancelled() | AssignmentExtended() | OrderEdited():
                self._set_backorders(entity_id, event)
            case OrderClosed():
                self.queued.pop(entity_id, None)
            case _:
                pass

    def flush(self) -> None:
        """Apply the buffered stock events. Buffering copies each stock once per page instead of once per event."""
        for stream, events in self.stock.items():
            self.states[stream] = stocks.fold(events, self.states.get(stream))
        self.stock.clear()

    def _set_backorders(
        self, order_id: str, planned: FulfillmentPlanned | LinesCancelled | AssignmentExtended | OrderEdited
    ) -> None:
        waiting: Quantities = {}
        for backorder in planned.backorders:
            key = (stock_stream(backorder.warehouse, backorder.units.sku), order_id)
            waiting[key] = waiting.get(key, 0) + backorder.units.quantity
        self.queued[order_id] = waiting
        self.used_streams.update(stream for stream, _ in waiting)

    def differences(self, counted: Mapping[str, int] | None = None) -> Iterator[Difference]:
        """Yield all mismatches. `counted` holds physical inventory counts by stock stream."""
        self.flush()
        allocated: Quantities = {}
        backordered: Quantities = {}
        for stream, stock in self.states.items():
            for fulfillment_id, units in stock.allocations.items():
                allocated[stream, fulfillment_id] = units
            for order_id, units in stock.backorders.items():  # the order does not count `reserved` units as missing
                backordered[stream, order_id] = units - stock.claim_of(order_id).reserved
        queued: Quantities = {}
        for waiting in self.queued.values():
            queued.update(waiting)
        yield from _compare("allocation", self._required_allocations(), allocated)
        yield from _compare("backorder", queued, backordered)
        yield from _overallocations(self.states)
        yield from _count_differences(self.states, counted or {})

    def _required_allocations(self) -> Quantities:
        required: Quantities = {}
        for parcel in self.parcels.values():
            if parcel.untracked:  # no stock is allocated for it
                continue
            for units in parcel.units:
                key = (stock_stream(parcel.warehouse, units.sku), parcel.fulfillment_id)
                required[key] = required.get(key, 0) + units.quantity
        return required


def _compare(kind: str, orders: Quantities, stock: Quantities) -> Iterable[Difference]:
    for key in sorted({*orders, *stock}):
        required = orders.get(key, 0)
        reserved = stock.get(key, 0)
        if required != reserved:
            stream, owner = key
            yield Difference(
                kind=kind,
                order_id=decode_id(order_of_key(owner)),
                subject=decode_id(f"{stream} {owner}"),
                here=f"the order needs {required}",
                there=f"the stock ledger reserves {reserved}",
            )


def _overallocations(states: Mapping[str, stocks.Stock]) -> Iterable[Difference]:
    for stream, state in sorted(states.items()):
        if state.on_hand < 0 or state.allocated > state.on_hand:
            here = "allocations must not exceed the stock on hand"
            there = f"{state.on_hand} on hand, {state.allocated} allocated"
            yield Difference(kind="more promised than there is", subject=decode_id(stream), here=here, there=there)


def _count_differences(states: Mapping[str, stocks.Stock], counted: Mapping[str, int]) -> Iterable[Difference]:
    for stream, units in sorted(counted.items()):
        on_hand = states.get(stream, stocks.Stock()).on_hand
        if on_hand != units:
            yield Difference(
                kind="count", subject=decode_id(stream), here=f"{on_hand} on hand", there=f"{units} counted"
            )
