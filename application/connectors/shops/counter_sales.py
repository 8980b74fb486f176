"""Book the goods that a shop sells or takes back, usually at its counter, and for which Orderwright has no order.

Each movement becomes one stock adjustment whose idempotency key is the movement's ID. The key is stored with the
adjustment, so neither another read, a restart nor a restore can book a movement twice.
"""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Self

from orderwright.application.back_office.stock.commands import AdjustStock
from orderwright.application.connectors.shops import older_orders
from orderwright.application.connectors.shops.api import CounterMovement, OrderSnapshot
from orderwright.application.connectors.shops.pass_report import Outcome
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.result import Status
from orderwright.application.pipeline.commands.stock_command import StockContext, StockPlan
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow, ShopStore
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import Component
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.streams import stock_stream

RETRY_DELAY = timedelta(hours=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class CounterSales:
    """The counter of the shop `name`. It sells from `warehouse`, or else from the only warehouse that has the SKU.

    The return of a parcel that Orderwright has not shipped needs an operator's confirmation, unless it `follows_stock`.
    That is the setting `follow_stock`, without which the goods of an older order are also left to staff.
    """

    name: str
    warehouse: str
    follows_stock: bool
    handler: CommandHandler
    store: ShopStore
    dry_run: bool

    def book(self, before: ShopOrderRow, outcome: Outcome, order: OrderSnapshot | None) -> Outcome:
        """Book the order's movements since the connection. List those in doubt, and keep their units off sale.

        `before` is the order's row before the read that has this `outcome`.
        """
        may_have_moved = order and (order.counter_movements or not outcome.row.order_id)
        cursor = self.store.cursor(self.name) if may_have_moved else None
        if not (order and cursor) or (order.is_sold_in_person and outcome.row.order_id):  # its parcel books the stock
            return outcome
        row = outcome.row
        booked = []
        unconfirmed = []
        unbooked = Counter[str]()
        departed = older_orders.departures(before, row, order, cursor) if self.follows_stock else ()
        for movement in _without_bundles(
            self.handler, [*order.counter_movements, *departed], since=cursor.connected_at
        ):
            if movement.needs_count and row.order_id:  # the imported order gets a return instead
                continue
            description = _describe(movement)
            is_confirmed = self.follows_stock or bool(row.confirmed_restock and movement.at <= row.confirmed_restock)
            needs_count = movement.needs_count and (movement.can_be_undone or not is_confirmed)
            try:
                is_new = self._adjust(movement._replace(needs_count=needs_count), outcome.label)
            except CommandRefused as refusal:
                if isinstance(refusal, _Unconfirmed) and not movement.can_be_undone:
                    unconfirmed.append(movement)
                    continue
                problem = f"has {description}, but {refusal.reason}"
                row = replace(row, problem=f"Order {outcome.label} of the shop {self.name} {problem}")
                delay = min(outcome.delay or RETRY_DELAY, RETRY_DELAY)
                outcome = replace(outcome, action="problem", detail=problem, delay=delay)
                unbooked[movement.sku] -= movement.quantity
                continue
            if is_new:
                booked.append(description)
            if is_new and self.dry_run:
                unbooked[movement.sku] -= movement.quantity
        if unconfirmed and not row.problem:
            returned = sum((Counter({movement.sku: movement.quantity}) for movement in unconfirmed), Counter[str]())
            goods = ", ".join(f"{quantity} x {sku}" for sku, quantity in returned.items())
            problem = f"has {goods} restocked after a return, but Orderwright did not ship it"
            row = replace(row, problem=f"Order {outcome.label} of the shop {self.name} {problem}")
            row = replace(row, listed_restock=max(movement.at for movement in unconfirmed))
            outcome = replace(outcome, action="problem", detail=problem, delay=RETRY_DELAY)
        if booked and outcome.action in {None, "skip"}:
            outcome = replace(outcome, action="stock", detail=", ".join(booked))
        off_sale = Counter(row.uncounted) + +unbooked  # the unary plus omits restocks, whose counts are negative
        return replace(outcome, row=replace(row, uncounted=dict(off_sale)))

    def _adjust(self, movement: CounterMovement, order_label: str) -> bool:
        """Book a movement, and return whether that changed the stock. Raises `CommandRefused` if it is in doubt.

        A warehouse that first had the SKU after the movement is left alone, because its opening stock covers that.
        """
        if self.warehouse not in {"", *self.handler.warehouses}:
            raise CommandRefused("the counter's warehouse does not exist. Ask an administrator to choose another one")
        warehouses = {stock_stream(name, encode_id(movement.sku)): name for name in self.handler.warehouses}
        stocked = [warehouses[stream] for stream in self.handler.store.stock.moved_by(warehouses, movement.at)]
        actor = f"shop:{self.name}"
        reason = f"order {order_label} in the shop"
        commands = [
            _AdjustForCounter(name, movement.sku, movement.quantity, reason=reason, movement=movement)
            for name in stocked
        ]
        allowed = [command for command in commands if self.warehouse in {"", command.warehouse}]
        # Look for the key at every warehouse, because the setting may have named another one at an earlier read.
        if not allowed or any(self.handler.stock_handler(actor=actor, key="", dry_run=True).booked(commands)):
            return False
        if len(allowed) > 1:
            raise CommandRefused("several warehouses have the SKU. Ask an administrator to choose one for the counter")
        return self.handler.execute(allowed[0], actor=actor, dry_run=self.dry_run).status is Status.APPLIED


def was_booked(handler: CommandHandler, order: OrderSnapshot, *, since: datetime) -> bool:
    """Return whether an earlier read has booked the order as a counter sale, so that an import would repeat it."""
    commands = list[_AdjustForCounter]()
    for movement in _without_bundles(handler, order.as_counter_sale, since=since):
        with suppress(CommandRefused):  # an invalid SKU was never booked
            commands += [
                _AdjustForCounter(warehouse, movement.sku, movement.quantity, reason="sale", movement=movement)
                for warehouse in handler.warehouses
            ]
    return bool(commands) and any(handler.stock_handler(actor="", key="", dry_run=True).booked(commands))


def _without_bundles(
    handler: CommandHandler, movements: Sequence[CounterMovement], *, since: datetime
) -> list[CounterMovement]:
    """Return the movements from `since` on, with each bundle replaced by its components.

    Parts with the same ID and SKU are added up, because they share one idempotency key.
    """
    recent = [movement for movement in movements if movement.sku and movement.at >= since]
    recipes = handler.store.bundles.recipes({encode_id(movement.sku) for movement in recent})
    parts = dict[tuple[str, str], CounterMovement]()
    for movement in recent:
        sku = encode_id(movement.sku)
        for part in recipes.get(sku) or (Component(sku=sku, quantity=1),):
            quantity = movement.quantity * part.quantity
            key = (movement.id, part.sku)
            total = parts.get(key) or movement._replace(sku=decode_id(part.sku), quantity=0)
            parts[key] = total._replace(
                quantity=total.quantity + quantity,
                needs_count=total.needs_count or movement.needs_count,
                can_be_undone=total.can_be_undone or movement.can_be_undone,
            )
    return list(parts.values())


def _describe(movement: CounterMovement) -> str:
    shipped = "possibly shipped" if movement.needs_count else "shipped"
    sale = shipped if movement.reserved_at else "sold at the counter"
    return f"{abs(movement.quantity)} x {movement.sku} {sale if movement.quantity < 0 else 'restocked'}"


class _Unconfirmed(CommandRefused):
    """Nobody has confirmed that the goods of a restock are back."""


@dataclass(frozen=True, kw_only=True)
class _AdjustForCounter(AdjustStock):
    """An adjustment with the time of its movement, so that a count which is entered late treats it correctly."""

    movement: CounterMovement

    def idempotency_key(self, _key: str) -> str:
        return f"counter-{self.movement.id}"

    @classmethod
    def plan(cls, commands: Sequence[Self], context: StockContext) -> Sequence[StockPlan]:
        """Change nothing if a later count covers the movement, and book a doubtful one only from free units."""
        [command] = commands
        stream = command.stream()
        at = min(command.movement.at, context.now)
        stock = context.stock[stream]
        corrections = stock.corrections
        reserved_at = command.movement.reserved_at  # such goods may have left long before the shop showed that
        period = stocks.Period(earliest=reserved_at or at, latest=at, may_be_adjusted=True)
        if corrections.include(period) or corrections.is_opened_since(at) or not stock.is_tracked:
            return [StockPlan()]
        if reserved_at:
            is_counted = corrections.counted_at and corrections.counted_at >= reserved_at
            if not (is_counted or corrections.is_opened_since(reserved_at)):  # the stock has never included the goods
                return [StockPlan()]
        if command.movement.needs_count:
            raise _Unconfirmed("the order was never imported. Record a stock count of the SKU")
        takes_only_free_units = 0 < -command.quantity <= stock.allocatable()  # then a second booking harms no order
        if corrections.may_include(command.quantity, period) and not takes_only_free_units:
            raise CommandRefused("an adjustment or a count may already cover it. Record a stock count of the SKU")
        if stock.on_hand + command.quantity < 0:
            raise CommandRefused(f"only {stock.on_hand} were on hand. Record a stock count of the SKU")
        adjust = stocks.Adjust(quantity=command.quantity, reason=command.reason, by=context.actor, at=at)
        allowance = stocks.AllowForCount(quantity=command.quantity, period=period, at=context.now)
        based_on = {stream: context.stock.version(stream)}
        return [
            StockPlan(
                [(stream, adjust), (stream, allowance)], based_on=based_on, counted_parcels=set(stock.allocations)
            )
        ]
