"""What every step is made of: its surroundings, its result, and the commands on single streams that it is composed of.

A `StepResult` is a value: the events to append, by stream, and the request to make of the outside. The helpers decide one command on
one stream of an order and return the changes of that stream, none when there is nothing to do.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from msgspec import Struct, field

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.errors import Poison
from orderwright.domain.process.order_view import (
    OrderStreamEvent,
    OrderView,
    fulfillment_stream,
    order_stream,
    payment_stream,
    stock_stream,
)
from orderwright.domain.process.policy import Policy
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import RunKey
from orderwright.domain.values import Units

StreamEvent = OrderStreamEvent | stocks.StockEvent
Changes = tuple[tuple[str, tuple[StreamEvent, ...]], ...]


class StockBook:
    """The stock streams of a batch: each decision sees what the decisions before it in the batch did.

    Given ledgers are used and changed as they are; so whoever keeps them has to settle them, or to forget them.
    """

    def __init__(self, loaded: Mapping[str, tuple[stocks.Stock, int] | stocks.Ledger]) -> None:
        self._ledgers = {
            stream: one if isinstance(one, stocks.Ledger) else stocks.Ledger(*one) for stream, one in loaded.items()
        }
        self._applied: list[str] = []

    def __getitem__(self, stream: str) -> stocks.Stock:
        """To be looked at before the next `apply`."""
        return self._ledgers[stream].stock()

    def version(self, stream: str) -> int:
        """The version that the next event of the stream follows."""
        return self._ledgers[stream].version

    def __contains__(self, stream: str) -> bool:
        return stream in self._ledgers

    def apply(self, stream: str, events: Sequence[stocks.StockEvent]) -> None:
        """Move on by events that will be appended."""
        for event in events:
            self._ledgers[stream].propose(event)
            self._applied.append(stream)

    def entries(self) -> dict[str, tuple[stocks.Stock, int]]:
        """A copy of all states and versions."""
        return {stream: (stocks.fold((), one.stock()), one.version) for stream, one in self._ledgers.items()}

    def mark(self) -> int:
        """This moment, to go back to or to compare with."""
        return len(self._applied)

    def go_back(self, mark: int) -> None:
        """Forget what was applied since then."""
        while len(self._applied) > mark:
            self._ledgers[self._applied.pop()].take_back()

    def gainers(self, mark: int) -> list[str]:
        """The waiting orders that can have more than at that moment, the longest waiting of each stock first."""
        if len(self._applied) == mark:
            return []
        changed = Counter(self._applied[mark:])
        ledgers = [(self._ledgers[stream], count) for stream, count in sorted(changed.items())]
        return list(dict.fromkeys(one for ledger, count in ledgers for one in ledger.gainers(ledger.version - count)))


def waiting_elsewhere(book: StockBook, stream: str, others: Sequence[str]) -> list[str]:
    """Orders that wait for the same article at other warehouses, as many as what is left at this one suffices for."""
    left = book[stream].available()
    waiting: list[str] = []
    for other in others:
        for order_id, quantity in book[other].backorders.items():
            if left <= 0:
                return waiting
            if quantity:
                waiting.append(order_id)
                left -= quantity
    return waiting


class Context(Struct, frozen=True, kw_only=True):
    """What a step may know besides the order: the time (of the database), the rules, the warehouses, the stock."""

    now: datetime
    policy: Policy = field(default_factory=Policy)
    warehouses: tuple[Warehouse, ...] = ()
    stock: StockBook = field(default_factory=lambda: StockBook({}))


class StepResult(Struct, frozen=True, kw_only=True):
    """`inquire`: the request may have been made before, so ask what became of it first. `again_after`: look again later.

    `act` False: only ask. The gateway may have forgotten the key by now, so making the request could do the same thing twice; it may
    have done so, too, when the answer to the question comes later than `act_within`. `failed`: what changed stands, and a person has to
    decide how it goes on; the run is a dead letter for this reason.
    """

    changes: Changes = ()
    request: outside.Request | None = None
    inquire: bool = False
    act: bool = True
    act_within: timedelta | None = None
    again_after: timedelta | None = None
    failed: str = ""


def ask(changes: Changes, request: outside.Request, since: datetime | None, context: Context) -> StepResult:
    """The turn of an operation: made at once if its intent is new (`changes`); inquired first if that was recorded at `since`."""
    if changes or since is None:
        return StepResult(changes=changes, request=request, inquire=not changes)
    left = context.policy.may_act_for(since, context.now)
    act = left > timedelta(0)
    return StepResult(request=request, inquire=True, act=act, act_within=left if act else None)


def intent(changes: Changes, recorded: str | None) -> str:
    """The idempotency key of an operation: that of its intent event, which is in these changes or was recorded before."""
    started: Any = changes[0][1][0] if changes else None
    key = started.key if started else recorded
    if not key:
        raise Poison("an operation without an intent")
    return str(key)


def on_order(view: OrderView, *commands: orders.OrderCommand) -> Changes:
    events = orders.DECIDER.answer(commands, view.order)
    return ((order_stream(view.order_id), tuple(events)),) if events else ()


def on_payment(view: OrderView, *commands: payments.PaymentCommand) -> Changes:
    events = payments.DECIDER.answer(commands, view.payment)
    return ((payment_stream(view.order_id), tuple(events)),) if events else ()


def on_fulfillment(view: OrderView, number: int, *commands: fulfillments.FulfillmentCommand) -> Changes:
    parcel = view.fulfillments.get(number, fulfillments.DECIDER.initial)
    events = tuple(fulfillments.DECIDER.answer(commands, parcel))
    return ((fulfillment_stream(view.order_id, number), events),) if events else ()


def on_stock(context: Context, stream: str, *commands: stocks.StockCommand) -> Changes:
    events: list[stocks.StockEvent] = []
    for command in commands:
        new = stocks.decide(command, context.stock[stream])
        context.stock.apply(stream, new)
        events += new
    return ((stream, tuple(events)),) if events else ()


def accepted(view: OrderView) -> orders.OrderPlaced:
    if view.order.placed is None:
        raise Poison(f"{view.order_id}: there is no such order")
    return view.order.placed


def unexpected_response(key: RunKey, answer: outside.Answer) -> Poison:
    return Poison(f"{key}: {type(answer).__name__} is no answer to this step")


def held_by(view: OrderView, refusal: Changes, hold: orders.PlaceHold) -> Changes:
    """A refusal and the hold that follows from it: none if the refusal was known, or if the order is ending anyway."""
    if not refusal or view.order.is_ending():
        return refusal
    return refusal + on_order(view, hold)


def release(warehouse: str, fulfillment_id: str, units: Sequence[Units], context: Context) -> Changes:
    """The goods of some units of a fulfillment are free for others."""
    changes: Changes = ()
    for sku, quantity in sorted(by_sku(units).items()):
        stream = stock_stream(warehouse, sku)
        changes += on_stock(context, stream, stocks.Release(fulfillment_id=fulfillment_id, quantity=quantity))
    return changes


def by_sku(units: Sequence[Units]) -> dict[str, int]:
    """How many units of each article."""
    total: dict[str, int] = {}
    for some in units:
        total[some.sku] = total.get(some.sku, 0) + some.quantity
    return total


def parcel_stock(view: OrderView, number: int) -> set[str]:
    parcel = view.fulfillments.get(number)
    if parcel is None or parcel.created is None:
        return set()
    return {stock_stream(parcel.created.warehouse, units.sku) for units in parcel.units}
