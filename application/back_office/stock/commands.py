"""Commands that record received stock or correct stock levels."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import islice
from typing import Self

from orderwright.application.back_office.stock.transfer_history import TransferHistory
from orderwright.application.pipeline.commands import stock_command
from orderwright.application.pipeline.commands.validation import positive
from orderwright.application.pipeline.submission import parse_note
from orderwright.domain import id_encoding
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock.transfers import arrival, count_notice
from orderwright.domain.text import Text, join, product

MAX_DELIVERY_ITEMS = 10_000
SIMILAR_DELIVERY_AGE = timedelta(days=31)


@dataclass(frozen=True)
class ReceiveDelivery(stock_command.StockBatchCommand):
    """Add all goods of a supplier's delivery to the stock in one transaction.

    Workers then allocate the new stock to backordered orders.

    The command is safe to repeat: it skips the SKUs that were already recorded under this delivery ID. If one of them
    was recorded with a different quantity, the command is rejected and changes nothing.

    Args:
        delivery: The delivery's ID, which is the idempotency key.
        items: Up to 10,000 `(warehouse, sku, quantity)` rows. Rows of the same warehouse and SKU are summed.
        part: Identifies a further partial delivery under the same ID. See `ReceiveStock`.
    """

    delivery: str
    items: Iterable[tuple[str, str, int]]
    part: str = ""

    def __post_init__(self) -> None:
        super().__post_init__()
        id_encoding.validate_id(self.delivery, "delivery")
        rows = list(islice(self.items, MAX_DELIVERY_ITEMS + 1))
        if not rows:
            raise CommandRefused("the stock delivery has no units; list at least one SKU with a quantity")
        if len(rows) > MAX_DELIVERY_ITEMS:
            raise CommandRefused(
                f"the delivery has more than {MAX_DELIVERY_ITEMS:,} rows; split it into smaller deliveries"
            )
        totals = Counter[tuple[str, str]]()
        for number, row in enumerate(rows, 1):
            match row:
                case (str(warehouse), str(sku), quantity):
                    stock_command.check_warehouse(warehouse, f"item {number}: warehouse")
                    sku = id_encoding.validate_id(sku, f"item {number}: sku")
                    totals[warehouse, sku] += positive(quantity, f"item {number}: quantity")
                case _:
                    raise CommandRefused(
                        "must be a tuple of warehouse ID, SKU and quantity, such as ('MAIN', 'CUP', 5)",
                        field=f"item {number}",
                    )
        object.__setattr__(self, "items", tuple((*key, quantity) for key, quantity in totals.items()))

    def parts(self) -> Sequence[stock_command.StockCommand]:
        return [ReceiveStock(*item, delivery=self.delivery, part=self.part) for item in self.items]


@dataclass(frozen=True, kw_only=True)
class ReceiveStock(stock_command.StockQuantityCommand):
    """Add units of one SKU from a supplier's delivery to the stock.

    Workers then allocate the units to backordered orders. They do so immediately, unless the `consolidation_window_s`
    setting specifies a delay. The units reduce those that are expected or in transit under the same delivery ID.
    Units of a transfer can arrive at any warehouse, even after they were written off as lost. If a count may have
    added them already, or if more arrive than were sent, the needs-attention list gets a stock check.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The number of units received.
        delivery: The delivery's ID. It is the idempotency key for this warehouse and SKU.
        part: Identifies a further partial delivery under the same ID, such as the number of its delivery note.
    """

    operation = "receive"
    records = stocks.StockReceived
    delays_allocation = True

    delivery: str
    part: str = ""

    def __post_init__(self) -> None:
        super().__post_init__()
        object.__setattr__(self, "delivery", id_encoding.validate_id(self.delivery, "delivery"))
        object.__setattr__(self, "part", self.part and id_encoding.validate_id(self.part, "part"))

    def idempotency_key(self, _key: str) -> str:
        return self.delivery

    def applies_to_parent(self, own: stocks.Stock) -> bool:
        return self.delivery not in own.incoming and not own.backordered

    def key_scope(self) -> str:
        return self.part

    @classmethod
    def plan(cls, commands: Sequence[Self], context: stock_command.StockContext) -> Sequence[stock_command.StockPlan]:
        history = TransferHistory(commands[0].delivery, commands, context)  # a batch is one delivery
        return [_plan_receipt(receipt, history, context) for receipt in commands]

    def conflict(self, earlier: stocks.StockReceived) -> str:
        if earlier.quantity == self.quantity:
            return ""
        return (
            f"was booked with {earlier.quantity} units before under this delivery ID, not {self.quantity}. Nothing was "
            "changed; if more units have arrived, book only those, with a new part: their delivery note number"
        )


class ReceiveRest(ReceiveStock):
    """A receipt whose `part` was generated for all outstanding units. It is refused if their number has changed."""


@dataclass(frozen=True, kw_only=True)
class AdjustStock(stock_command.StockQuantityCommand):
    """Correct the stock on hand: add units that were found, or write off lost units with a negative quantity.

    If too few units remain for all orders, the orders that have progressed least lose their allocated stock first.
    Units in packed parcels count as on hand until the parcels are reported as shipped.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The change in units.
        reason: A required explanation, stored with the change.
    """

    operation = "adjust"
    records = stocks.StockAdjusted
    explanations = ("reason",)

    reason: str

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.reason.strip():
            raise CommandRefused("a reason is required for a stock adjustment", field="reason")
        object.__setattr__(self, "reason", parse_note(self.reason.strip(), "reason"))

    def applies_to_parent(self, own: stocks.Stock) -> bool:
        return not (own.backordered if self.quantity > 0 else own.is_tracked and own.on_hand)

    @classmethod
    def plan(cls, commands: Sequence[Self], context: stock_command.StockContext) -> Sequence[stock_command.StockPlan]:
        plans = []
        for command in commands:
            adjust = stocks.Adjust(quantity=command.quantity, reason=command.reason, by=context.actor, at=context.now)
            parcels = set(context.stock[command.stream()].allocations)  # only a count can miss packed units
            plans.append(stock_command.StockPlan([(command.stream(), adjust)], counted_parcels=parcels))
        return plans

    def conflict(self, earlier: stocks.StockAdjusted) -> str:
        if earlier.quantity == self.quantity:
            return ""
        return (
            f"was booked with {earlier.quantity} units before under this key, not {self.quantity}. Nothing was "
            "changed; book only the difference under a new idempotency key"
        )


def similar_deliveries(receipts: Sequence[ReceiveStock], context: stock_command.StockContext) -> list[str]:
    """Return the IDs under which these SKUs were recently received, and that are other spellings of this one."""
    name = receipts[0].delivery
    store = context.store.stock
    since = {receipt.stream(): context.now - SIMILAR_DELIVERY_AGE for receipt in receipts}
    bookings = store.bookings(store.versions_before(since))
    booked = {event.delivery for _, _, event in bookings if isinstance(event, stocks.StockReceived)}
    return sorted(other for other in booked - {name} if _alphanumeric(other) == _alphanumeric(name))


def _alphanumeric(delivery: str) -> str:
    return "".join(filter(str.isalnum, delivery.casefold()))


def _plan_receipt(
    receipt: ReceiveStock, history: TransferHistory, context: stock_command.StockContext
) -> stock_command.StockPlan:
    """Plan a supplier's receipt or, if the delivery ID names a transfer, the events that take the units from it."""
    based_on = {}
    if isinstance(receipt, ReceiveRest):
        _require_outstanding(receipt, context)
        based_on[receipt.stream()] = context.stock.version(receipt.stream())
    transfer = history.find(receipt)
    if transfer is None:
        receive = stocks.Receive(quantity=receipt.quantity, delivery=receipt.delivery, at=context.now)
        notice = _unexpected_units(receipt, context, is_announced=bool(history.announcements))
        return stock_command.StockPlan([(receipt.stream(), receive)], notice, based_on)
    quantity = positive(receipt.quantity, "quantity")
    excess = quantity - transfer.unreceived()
    origin = transfer.first.origin
    notices: list[str] = []
    if excess > 0:
        notices.append(
            Text(product(receipt.sku, excess), f" arrived beyond the expected units, so count it at {origin}")
        )
    elif transfer.destination != receipt.warehouse:
        notices.append(
            Text(product(receipt.sku), f" of transfer {receipt.delivery} was sent to {transfer.destination}")
        )
    events = transfer.receive(receipt.warehouse, quantity, by=context.actor, at=context.now)
    request = (receipt.warehouse, stocks.StockCountRequested(delivery=receipt.delivery, at=context.now))
    if request not in events and arrival(transfer.first, quantity, context.now).decide(context.stock[receipt.stream()]):
        events.insert(0, request)
    changes = []
    for warehouse, event in events:
        history.apply(receipt.stream(warehouse), event)
        changes.append((receipt.stream(warehouse), stocks.Record(event=event)))
        has_notice = excess > 0 and warehouse == origin
        if isinstance(event, stocks.StockCountRequested) and not has_notice:
            notices.append(count_notice(receipt.sku, warehouse))
    based_on |= {stream: history.version(stream) for stream, _ in changes}
    return stock_command.StockPlan(changes, join("; ", notices), based_on)


def _require_outstanding(rest: ReceiveRest, context: stock_command.StockContext) -> None:
    incoming = context.stock[rest.stream()].incoming.get(rest.delivery)
    outstanding = incoming.outstanding if incoming else 0
    if outstanding != rest.quantity:
        raise CommandRefused(
            f"the outstanding quantity of {rest.sku} in delivery {rest.delivery} is now {outstanding}, not "
            f"{rest.quantity}. Check in the SKU's history whether these units were already received; if they were "
            "not, enter their delivery note number",
            field="quantity",
        )


def _unexpected_units(receipt: ReceiveStock, context: stock_command.StockContext, *, is_announced: bool) -> str:
    """Return a notice of excess units or of what was expected instead. Refuse a misspelling of an expected ID."""
    name = receipt.delivery
    sku = receipt.sku
    awaited = context.stock[receipt.stream()].incoming  # the expected deliveries by ID
    if incoming := awaited.get(name):
        excess = receipt.quantity - incoming.outstanding
        return Text(product(sku, excess), " arrived beyond the expected units") if excess > 0 else ""
    if meant := [other for other in awaited if _without_separators(other) == _without_separators(name)]:
        raise CommandRefused(f"{sku} is not expected in {name}; did you mean {meant[0]}?", field="delivery")
    if others := [other for other in context.warehouses if name in context.stock[receipt.stream(other)].incoming]:
        return f"{sku} of delivery {name} is still expected at {others[0]}"
    if awaited:
        return f"{sku} is still expected in delivery {', '.join(sorted(awaited)[:3])}, not in {name}"
    return f"{sku} is not among the outstanding units of delivery {name}" if is_announced else ""


def _without_separators(delivery: str) -> str:
    return re.sub(r"[\s_-]", "", delivery.casefold())
