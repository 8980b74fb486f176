"""The people of the demonstration: buyers who change their mind or send something back, a clerk who decides about held orders, a lorry that arrives.

They use the very commands that the command line offers, and are no part of the pipeline.
"""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta

from orderwright.application.commands.handler import cancel, release
from orderwright.application.commands.refunds import refund
from orderwright.application.projections.read_models import OrderFilter
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import CancelReason, HoldReason, OrderCommand
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process import OrderView
from orderwright.domain.stock import Receive
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.demo.scenario import Delivery, decides

Command = Callable[[OrderView, datetime], OrderCommand]

THINKS = timedelta(seconds=2)


class People:
    """Counts what they did, for the summary."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._handler = runtime.handler()
        self._looked_at: set[tuple[str, str]] = set()
        self._lorries = 2
        self.done = {"released": 0, "cancelled": 0, "cancelled too late": 0, "left to expire": 0, "refunded": 0}

    def deliver(self, delivery: Delivery, number: int) -> int:
        """Bring goods to the warehouses; returns how many units."""
        now = self._runtime.storage.store().now()
        for (warehouse, sku), units in delivery.items():
            receipt = Receive(quantity=units, delivery=f"lorry-{number}", at=now)
            command_id = f"receive:lorry-{number}:{warehouse}:{sku}"
            self._handler.on_stock(warehouse, sku, receipt, command_id=command_id, actor="demo")
        return sum(delivery.values())

    def change_mind(self, order_ids: Iterable[str]) -> None:
        """The buyers cancel."""
        for order_id in order_ids:
            command = cancel(CancelReason.CUSTOMER, "changed his mind", "buyer")
            self._cancel(order_id, command_id=f"demo:cancel:{order_id}", command=command)

    def order_what_is_missing(self) -> None:
        """Where shelves were emptier than the books, orders wait; the lorry comes once more."""
        missing = {(row.warehouse, row.sku): row.backordered for row in self._runtime.queries.stock.levels()}
        wanted = {place: units for place, units in missing.items() if units}
        if wanted:
            self._lorries += 1
            self.deliver(wanted, self._lorries)

    def give_money_back(self, order_ids: Iterable[str]) -> None:
        """A unit of the first line was returned; nothing of what was never paid."""
        safe = self._runtime.storage.safe()
        for order_id in order_ids:
            decision = refund(safe, lines=[(1, 1)], reason=RefundReason.RETURNED, note="", by="clerk")
            try:
                done = self._handler.decide(order_id, decision, command_id=f"demo:refund:{order_id}", actor="clerk")
            except CommandRefused:
                continue
            self.done["refunded"] += bool(done.events)

    def decide(self) -> None:
        """Look through the held orders and decide about those that have waited for a moment."""
        now = self._runtime.storage.store().now()
        for row, _ in self._runtime.queries.orders.find(OrderFilter(stage="held"), limit=200):
            for hold in row.holds:
                if now - row.updated_at >= THINKS:
                    self._decide(row.order_id, hold, f"demo:{row.order_id}:{row.position}")

    def _decide(self, order_id: str, hold: str, command_id: str) -> None:
        match decides(order_id, hold):
            case "release":
                command = release(HoldReason(hold), "looked at it", "clerk")
                done = self._handler.on_order(order_id, command, command_id=command_id, actor="clerk")
                self.done["released"] += bool(done.events)
            case "cancel":
                self._cancel(order_id, command_id=command_id, command=cancel(CancelReason.STAFF, "not good", "clerk"))
            case _:
                self.done["left to expire"] += (order_id, hold) not in self._looked_at
                self._looked_at.add((order_id, hold))

    def _cancel(self, order_id: str, *, command_id: str, command: Command) -> None:
        try:
            events = self._handler.on_order(order_id, command, command_id=command_id, actor="demo").events
        except CommandRefused:
            return
        if events:
            self.done["cancelled too late" if "CancellationRefused" in events else "cancelled"] += 1
