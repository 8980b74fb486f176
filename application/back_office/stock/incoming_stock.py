"""Commands for stock that has not arrived yet: expected deliveries and transfers between warehouses."""

import datetime as dt
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from orderwright.application.pipeline.commands import stock_command
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.validation import not_negative, positive
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import id_encoding
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.stock.transfers import arrival, count_notice
from orderwright.domain.streams import warehouse_and_sku
from orderwright.domain.text import Text, join, product

MAX_YEARS_AWAY = 5


@dataclass(frozen=True, kw_only=True)
class ExpectStock(stock_command.StockQuantityCommand):
    """Announce a supplier's delivery of one SKU, or change its quantity or date.

    Expected units give backorders their dates, but are never allocated. `ReceiveStock` with the same delivery ID
    reduces them.

    Args:
        warehouse: The warehouse ID.
        sku: The product's SKU.
        quantity: The delivery's total number of units, including those that were already received.
        delivery: The delivery's ID, such as the purchase order number.
        date: The day of arrival, in the shop's time zone. A change may omit it.
    """

    operation = "expect"
    records = stocks.StockExpected

    delivery: str
    date: dt.date | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        not_negative(self.quantity, "quantity")
        _normalize_delivery_id(self)
        _check_date(self.date)

    def key_scope(self) -> str:
        return self.delivery

    @classmethod
    def plan(cls, commands: Sequence[Self], context: stock_command.StockContext) -> Sequence[stock_command.StockPlan]:
        received = context.store.stock.received([(command.stream(), command.delivery) for command in commands])
        bundles = context.new_bundles(commands)
        parents = context.parents(commands)
        for command in commands:
            command.refuse_bundle(bundles)
            if command.delivery not in context.stock[command.stream()].incoming:
                command.refuse_variation(parents)
        return [command._plan(received.get((command.stream(), command.delivery), 0), context) for command in commands]  # noqa: SLF001

    def _plan(self, received: int, context: stock_command.StockContext) -> stock_command.StockPlan:
        stream = self.stream()
        expect = _expect(self, context, received=received)
        notice = (
            Text(product(self.sku, received), f" of delivery {self.delivery} were already received") if received else ""
        )
        if self.date and self.date < context.now.date() - dt.timedelta(days=1):  # a day's margin for the time zone
            notice = join("; ", filter(None, [notice, "that day has passed, so the delivery is overdue"]))
        return stock_command.StockPlan([(stream, expect)], notice, {stream: context.stock.version(stream)})

    def conflict(self, earlier: stocks.StockExpected) -> str:
        if earlier.quantity == self.quantity and self.date in {None, earlier.expected_on}:
            return ""
        return Text(
            f"was expected with {earlier.quantity} units on ",
            earlier.expected_on or "no date",
            " under this key; use a new key",
        )


@dataclass(frozen=True, kw_only=True)
class TransferStock(stock_command.StockQuantityCommand):
    """Send units that no order needs to another warehouse.

    The units are in transit until `ReceiveStock` records them with the same delivery ID, at any warehouse.

    Args:
        warehouse: The warehouse that sends the units.
        sku: The product's SKU.
        quantity: The number of units sent.
        destination: The warehouse that will receive them.
        delivery: The transfer's ID. It is the idempotency key for this warehouse and SKU.
        date: The day of arrival, in the shop's time zone. Without it, the transfer gives backorders no date.
    """

    operation = "transfer"
    records = stocks.StockTransferred
    explanations = ("date",)

    destination: str
    delivery: str
    date: dt.date | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        positive(self.quantity, "quantity")
        stock_command.check_warehouse(self.destination, "destination")
        if self.destination == self.warehouse:
            raise CommandRefused("must differ from the warehouse that sends the units", field="destination")
        _normalize_delivery_id(self)
        _check_date(self.date)

    def idempotency_key(self, _key: str) -> str:
        return self.delivery

    def applies_to_parent(self, own: stocks.Stock) -> bool:
        return not (own.is_tracked and own.on_hand)

    def stocked_warehouse(self) -> str:
        return self.destination

    @classmethod
    def plan(cls, commands: Sequence[Self], context: stock_command.StockContext) -> Sequence[stock_command.StockPlan]:
        used = context.store.stock.received([(item.stream(item.destination), item.delivery) for item in commands])
        rows = Counter((command.stream(), command.destination) for command in commands)
        plans = []
        for command in commands:
            target = command.stream(command.destination)
            if rows[command.stream(), command.destination] > 1:
                raise CommandRefused(f"give the total of all variations of {command.sku} in one row", field="sku")
            if (target, command.delivery) in used:
                raise CommandRefused(
                    f"{command.delivery} was already used for {command.sku} at {command.destination}; give the "
                    "transfer a new ID",
                    field="delivery",
                )
            sent = _transfer(command.quantity, command.delivery, command.destination, context)
            expected = _expect(command, context, origin=command.warehouse)
            based_on = {target: context.stock.version(target)}
            plans.append(stock_command.StockPlan([(command.stream(), sent), (target, expected)], based_on=based_on))
        return plans

    def conflict(self, earlier: stocks.StockTransferred) -> str:
        if (earlier.quantity, earlier.destination) == (self.quantity, self.destination):
            return ""
        return (
            f"already sent {earlier.quantity} units to {earlier.destination} under this delivery ID; give a further "
            "transfer a new ID"
        )


@dataclass(frozen=True, kw_only=True)
class CancelIncomingStock(stock_command.StockCommand):
    """Record that the outstanding units of a delivery or transfer will not arrive.

    Args:
        warehouse: The warehouse that expects the units.
        sku: The product's SKU.
        delivery: The delivery's ID.
        lost: Required for a transfer. If true, the units are written off at the warehouse that sent them. If false,
            they are back in its stock, with a stock check if a count there may have added them already.
    """

    operation = "cancel-incoming"
    records = stocks.IncomingStockCancelled

    delivery: str
    lost: bool | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        _normalize_delivery_id(self)

    def key_scope(self) -> str:
        return self.delivery

    @classmethod
    def plan(cls, commands: Sequence[Self], context: stock_command.StockContext) -> Sequence[stock_command.StockPlan]:
        known = context.store.stock.received([(command.stream(), command.delivery) for command in commands])
        for command in commands:
            if (command.stream(), command.delivery) not in known:
                raise NotFound(f"{command.warehouse} never expected {command.sku} in delivery {command.delivery}")
        returned = {command.delivery for command in commands if command.lost is False}
        announcements = {delivery: context.store.stock.announcements(delivery) for delivery in returned}
        return [command._plan(context, announcements.get(command.delivery, {})) for command in commands]  # noqa: SLF001

    def _plan(
        self, context: stock_command.StockContext, announcements: Mapping[str, stocks.StockExpected]
    ) -> stock_command.StockPlan:
        """End the delivery. A transfer's units return to its origin, where they are written off if they are lost."""
        stream = self.stream()
        incoming = context.stock[stream].incoming.get(self.delivery)
        if incoming is None and self.lost is not None:
            raise CommandRefused(f"no units of {self.sku} in delivery {self.delivery} are in transit", field="delivery")
        if incoming is None:
            return stock_command.StockPlan(
                notice=Text("no units of ", product(self.sku), f" in delivery {self.delivery} are outstanding")
            )
        if incoming.origin and self.lost is None:
            raise CommandRefused(
                Text(
                    product(self.sku, incoming.outstanding),
                    f" are in transit from {incoming.origin}; say whether they are lost or back there",
                ),
                field="lost",
            )
        if self.lost is not None and not incoming.origin:
            raise CommandRefused(f"applies only to a transfer, but {self.delivery} comes from a supplier", field="lost")
        based_on = {stream: context.stock.version(stream)}
        units = incoming.outstanding
        by = context.actor
        at = context.now
        event = stocks.IncomingStockCancelled(
            delivery=self.delivery, quantity=units, lost=bool(self.lost), by=by, at=at
        )
        changes: list[tuple[str, stocks.StockCommand]] = [(stream, stocks.Record(event=event))]
        if incoming.origin:  # a transfer, which a negative quantity reverses
            changes.append((self.stream(incoming.origin), _transfer(-units, self.delivery, self.warehouse, context)))
        if self.lost:
            loss = stocks.Adjust(quantity=-units, reason=f"lost in transfer {self.delivery}", by=by, at=at)
            changes.append((self.stream(incoming.origin), loss))
        notice = ""
        if self.lost is False:  # a count at the origin may have found the units already
            origin = self.stream(incoming.origin)
            allowance = arrival(announcements[stream], units, at)
            changes.append((origin, allowance))
            if origin in context.stock and allowance.decide(context.stock[origin]):
                notice = count_notice(self.sku, incoming.origin)
        return stock_command.StockPlan(changes, notice, based_on)

    def conflict(self, earlier: stocks.IncomingStockCancelled) -> str:
        if earlier.lost == bool(self.lost):
            return ""
        return f"was cancelled as {'' if earlier.lost else 'not '}lost under this key; correct the stock instead"


def outstanding_deliveries(handler: CommandHandler, delivery: str, warehouse: str | None) -> list[ExpectStock]:
    """Return the current announcement of each SKU that has outstanding units. Raises `NotFound` if none has."""
    delivery = id_encoding.validate_id(delivery, "delivery")
    store = handler.store
    found = []
    for streams in batches(store.stock.announcements(delivery), stock_command.BATCH_SIZE):
        cache = StockCache(store.stock, store.now, save_snapshots=False)
        cache.read(streams)
        book = cache.book(streams)
        for stream in streams:
            name, sku = warehouse_and_sku(stream)
            incoming = book[stream].incoming.get(delivery)
            if incoming and warehouse in {None, name}:
                found.append(ExpectStock(name, id_encoding.decode_id(sku), incoming.quantity, delivery=delivery))
    if not found:
        raise NotFound(f"no units of delivery {delivery} are outstanding" + (f" at {warehouse}" if warehouse else ""))
    return found


def _expect(
    command: ExpectStock | TransferStock, context: stock_command.StockContext, *, received: int = 0, origin: str = ""
) -> stocks.Expect:
    if command.date and abs(command.date.year - context.now.year) > MAX_YEARS_AWAY:
        raise CommandRefused(f"{command.date} is more than {MAX_YEARS_AWAY} years away; check the year", field="date")
    return stocks.Expect(
        delivery=command.delivery,
        quantity=command.quantity,
        received=received,
        expected_on=command.date,
        origin=origin,
        by=context.actor,
        at=context.now,
    )


def _transfer(
    quantity: int, delivery: str, destination: str, context: stock_command.StockContext
) -> stocks.TransferOut:
    return stocks.TransferOut(
        quantity=quantity, delivery=delivery, destination=destination, by=context.actor, at=context.now
    )


def _normalize_delivery_id(command: ExpectStock | TransferStock | CancelIncomingStock) -> None:
    object.__setattr__(command, "delivery", id_encoding.validate_id(command.delivery, "delivery"))


def _check_date(day: dt.date | None) -> None:
    if day is not None and type(day) is not dt.date:
        raise CommandRefused(f"must be a date without a time, not {day!r}", field="date")
