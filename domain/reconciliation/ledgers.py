"""Whether our events agree with the books of others: the gateway's movements of money, the goods that parcels and stock speak of.

Pure: whoever reads the books (page by page) hands them in. A `Difference` says in words what we hold and what the other side holds; it
is for a person. Nothing here proposes to move money: after an unknown outcome only an inquiry may, and after a loss on either side
only a person can know.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any, get_args

from msgspec import structs

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.keys import decode_id
from orderwright.domain.order import FulfillmentPlanned, LinesCancelled, OrderClosed
from orderwright.domain.payment import Operation
from orderwright.domain.process import stock_stream
from orderwright.domain.values import Money, without


@dataclass(frozen=True, slots=True, kw_only=True)
class Movement:
    """A line of the gateway's books: under `key` it authorized, captured, voided or refunded `amount`."""

    key: str
    operation: Operation
    reference: str
    amount: Money
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """`subject` is an idempotency key as the gateway has it, or a stock and who is concerned; `here` and `there` are sentences."""

    kind: str
    order_id: str
    subject: str
    here: str
    there: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Fact:
    """What our events hold about one key. `amount` None: begun without an amount (a void frees what is left)."""

    operation: Operation
    state: str  # see `LedgerEffect`
    amount: Money | None
    since: datetime
    reference: str = ""


def order_of(key: str) -> str:
    """The order that a key of ours belongs to; order ids hold neither colon nor plus."""
    return key.partition(":")[0].partition("+")[0]


_EFFECTS = {event: event.LEDGER for event in get_args(payments.PaymentEvent) if event.LEDGER}
_STARTED = {event: effect.operation for event, effect in _EFFECTS.items() if effect.state == "open"}
_ENDED = {event: effect.state for event, effect in _EFFECTS.items() if effect.state not in {"open", "done"}}
COMPLETED = {event: effect.operation for event, effect in _EFFECTS.items() if effect.state == "done"}
"""The operation that each event type reports as done."""


def facts_of(events: Iterable[payments.PaymentEvent]) -> dict[str, Fact]:
    """All keys of one payment that the gateway was asked about. What was free of charge has no reference; parcels may share a capture.

    Money that was taken at once is a capture under the key of its authorization; the captures of parcels out of it are our own affair.
    """
    facts: dict[str, Fact] = {}
    taken: set[str] = set()
    event: Any  # its fields depend on its `LEDGER`
    for event in events:
        kind: type[Any] = type(event)
        if kind in _STARTED:
            amount = getattr(event, "amount", None)
            facts[event.key] = Fact(operation=_STARTED[kind], state="open", amount=amount, since=event.at)
        elif isinstance(event, payments.Authorized) and event.taken:
            taken.add(event.taken)
            done = replace(facts[event.key], operation="capture", state="done", since=event.at)
            facts[event.key] = replace(done, reference=event.taken)
        elif isinstance(event, payments.Captured) and event.reference in taken:
            del facts[event.key]
        elif kind in COMPLETED:
            asked = facts[event.key]
            whole = asked.amount if isinstance(event, payments.Captured) else event.amount
            facts[event.key] = replace(asked, state="done", amount=whole, since=event.at, reference=event.reference)
        elif kind in _ENDED:
            facts[event.key] = replace(facts[event.key], state=_ENDED[kind], since=event.at)
    return facts


def judge(movement: Movement, fact: Fact | None, *, now: datetime, patience: timedelta) -> Difference | None:
    """One line of the gateway's books against our events. What was begun within `patience` may still be under way."""
    there = f"{movement.operation} of {in_units(movement.amount)} done at {in_utc(movement.at)} ({movement.reference})"
    if fact is None:
        return difference("unknown here", movement.key, "no such operation was ever begun", there)
    here = _told(fact)
    if fact.operation != movement.operation:
        return difference("another operation", movement.key, here, there)
    match fact.state:
        case "refused":
            return difference("refused here", movement.key, here, there)
        case "concluded as not done":
            return difference("concluded here as not done", movement.key, here, there)
        case "open":
            late = now - fact.since > patience
            return difference("unanswered here", movement.key, here, there) if late else None
        case _:
            same = fact.amount == movement.amount and fact.reference == movement.reference
            return None if same else difference("another amount or reference", movement.key, here, there)


def doubled(movement: Movement) -> Difference:
    """The gateway acted twice under one key, so it had forgotten the first time."""
    there = (
        f"{movement.operation} of {in_units(movement.amount)} once more at {in_utc(movement.at)} ({movement.reference})"
    )
    return difference("done twice", movement.key, "begun once", there)


def unheard(key: str, fact: Fact) -> Difference:
    """We hold a result that the gateway's books do not."""
    return difference("unknown there", key, _told(fact), "nothing under this key")


def difference(kind: str, key: str, here: str, there: str) -> Difference:
    """Of one operation or payment, known by our idempotency key."""
    return Difference(kind=kind, order_id=decode_id(order_of(key)), subject=key, here=here, there=there)


def _told(fact: Fact) -> str:
    amount = f" of {in_units(fact.amount)}" if fact.amount else ""
    reference = f" ({fact.reference})" if fact.reference else ""
    return f"{fact.operation}{amount} {fact.state} since {in_utc(fact.since)}{reference}"


def in_utc(at: datetime) -> str:
    """A moment for people who compare; others have clocks in other zones."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"


def in_units(money: Money) -> str:
    """In minor units, as it stands in both books."""
    return f"{money.amount} {money.currency}"


# --- goods: every promise of a stock belongs to a parcel that still needs it, and the other way round ---

Promises = dict[tuple[str, str], int]


@dataclass(slots=True)
class GoodsBook:
    """Folds the global order; at any position stock and orders must say the same, since one transaction writes both.

    `promised` and `queued` map (stock stream, fulfillment or order id) to units, as the orders' streams tell it.
    """

    stock: dict[str, list[stocks.StockEvent]] = field(default_factory=dict)
    states: dict[str, stocks.Stock] = field(default_factory=dict)
    parcels: dict[str, fulfillments.FulfillmentCreated] = field(default_factory=dict)
    queued: dict[str, Promises] = field(default_factory=dict)

    def read(self, stream: str, event: Any) -> None:  # noqa: ANN401 - the category tells the type
        """The next event of the global order."""
        category, _, identity = stream.partition("-")
        if category == "stock":
            self.stock.setdefault(stream, []).append(event)
            return
        match event:
            case fulfillments.FulfillmentCreated():
                self.parcels[event.fulfillment_id] = event
            case fulfillments.StoodDown() | fulfillments.HandedOver():
                self.parcels.pop(identity, None)
            case (
                fulfillments.UnitsTakenOut(units=units)
                | fulfillments.ShortPicked(units=units)
                | fulfillments.UnitsSplitOff(units=units)
            ):
                parcel = self.parcels[identity]
                self.parcels[identity] = structs.replace(parcel, units=without(parcel.units, units))
            case FulfillmentPlanned() | LinesCancelled():
                self._queue(identity, event)
            case OrderClosed():
                self.queued.pop(identity, None)
            case _:
                pass

    def turn_page(self) -> None:
        """Fold what was read since; a stock is copied once a page instead of once an event."""
        for stream, events in self.stock.items():
            self.states[stream] = stocks.fold(events, self.states.get(stream))
        self.stock.clear()

    def _queue(self, order_id: str, planned: FulfillmentPlanned | LinesCancelled) -> None:
        waiting: Promises = {}
        for backorder in planned.backorders:
            place = (stock_stream(backorder.warehouse, backorder.units.sku), order_id)
            waiting[place] = waiting.get(place, 0) + backorder.units.quantity
        self.queued[order_id] = waiting

    def differences(self, counted: Mapping[str, int] | None = None) -> Iterator[Difference]:
        """All of them; `counted` holds units on hand by stock stream, as somebody has counted them."""
        self.turn_page()
        allocated = {
            (stream, parcel): units for stream, s in self.states.items() for parcel, units in s.allocations.items()
        }
        backordered = {
            (stream, order): units for stream, s in self.states.items() for order, units in s.backorders.items()
        }
        queued = {place: units for waiting in self.queued.values() for place, units in waiting.items()}
        yield from _compare("allocation", self._promised(), allocated)
        yield from _compare("backorder", queued, backordered)
        yield from _uncountable(self.states)
        yield from _counted(self.states, counted or {})

    def _promised(self) -> Promises:
        promised: Promises = {}
        for parcel in self.parcels.values():
            for units in parcel.units:
                place = (stock_stream(parcel.warehouse, units.sku), parcel.fulfillment_id)
                promised[place] = promised.get(place, 0) + units.quantity
        return promised


def _compare(kind: str, orders: Promises, stock: Promises) -> Iterable[Difference]:
    for place in sorted({*orders, *stock}):
        ours, theirs = orders.get(place, 0), stock.get(place, 0)
        if ours != theirs:
            stream, owner = place
            yield Difference(
                kind=kind,
                order_id=decode_id(order_of(owner)),
                subject=decode_id(f"{stream} {owner}"),
                here=f"the order's streams need {ours}",
                there=f"the stock's stream promises {theirs}",
            )


def _uncountable(states: Mapping[str, stocks.Stock]) -> Iterable[Difference]:
    for stream, state in sorted(states.items()):
        if state.on_hand < 0 or state.allocated > state.on_hand:
            there = f"{state.on_hand} on hand, {state.allocated} promised"
            yield Difference(
                kind="more promised than there is",
                order_id="",
                subject=decode_id(stream),
                here="never allowed",
                there=there,
            )


def _counted(states: Mapping[str, stocks.Stock], counted: Mapping[str, int]) -> Iterable[Difference]:
    for stream, units in sorted(counted.items()):
        held = states.get(stream, stocks.Stock()).on_hand
        if held != units:
            yield Difference(
                kind="count", order_id="", subject=decode_id(stream), here=f"{held} on hand", there=f"{units} counted"
            )
