"""Simulated buyers, a clerk and suppliers for the demo. They run the same commands as real operators."""

from collections.abc import Iterable
from datetime import timedelta

from orderwright.application.commands.orders import CancelOrder, ReleaseOrder
from orderwright.application.commands.payments import RefundOrder
from orderwright.application.commands.stock import ReceiveStock
from orderwright.application.projections.read_models import OrderFilter
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.demo.scenario import Delivery, hold_action

REVIEW_DELAY = timedelta(seconds=2)


class SimulatedUsers:
    """Runs the simulated users' commands and counts them for the summary."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._handler = runtime.handler()
        self._reviewed: set[tuple[str, str]] = set()
        self._deliveries = 2
        self.action_counts = {
            "released": 0,
            "cancelled": 0,
            "cancelled too late": 0,
            "left to expire": 0,
            "refunded": 0,
        }

    def deliver(self, delivery: Delivery, number: int) -> int:
        """Receive a delivery and return its number of units."""
        for (warehouse, sku), units in delivery.items():
            command = ReceiveStock(warehouse, decode_id(sku), units, delivery=f"lorry-{number}")
            self._handler.execute(command, actor="demo")
        return sum(delivery.values())

    def cancel_orders(self, order_ids: Iterable[str]) -> None:
        """Cancel these orders as their buyers."""
        for order_id in order_ids:
            self._cancel(
                CancelOrder(decode_id(order_id), note="changed their mind"), "buyer", f"demo:cancel:{order_id}"
            )

    def restock_backorders(self) -> None:
        """Deliver all backordered units."""
        missing = {(row.warehouse, row.sku): row.backordered for row in self._runtime.queries.stock.levels()}
        delivery = {key: units for key, units in missing.items() if units}
        if delivery:
            self._deliveries += 1
            self.deliver(delivery, self._deliveries)

    def refund_orders(self, order_ids: Iterable[str]) -> None:
        """Refund one unit of each order's first line. Skip orders that never paid for it."""
        for order_id in order_ids:
            command = RefundOrder(decode_id(order_id), lines={1: 1}, reason=RefundReason.RETURNED)
            try:
                result = self._handler.execute(command, key=f"demo:refund:{order_id}", actor="clerk")
            except CommandRefused:
                continue
            self.action_counts["refunded"] += result.applied

    def review_holds(self) -> None:
        """Review the orders that have been held for at least `REVIEW_DELAY`."""
        now = self._handler.now()
        for row, _ in self._runtime.queries.orders.find(OrderFilter(stage="held"), limit=200):
            for hold in row.holds:
                if now - row.updated_at >= REVIEW_DELAY:
                    self._decide(row.order_id, hold, f"demo:{row.order_id}:{row.position}")

    def _decide(self, order_id: str, hold: str, key: str) -> None:
        match hold_action(order_id, hold):
            case "release":
                command = ReleaseOrder(decode_id(order_id), reason=HoldReason(hold), note="reviewed")
                result = self._handler.execute(command, key=key, actor="clerk")
                self.action_counts["released"] += result.applied
            case "cancel":
                self._cancel(
                    CancelOrder(decode_id(order_id), reason=CancelReason.STAFF, note="failed review"), "clerk", key
                )
            case _:
                self.action_counts["left to expire"] += (order_id, hold) not in self._reviewed
                self._reviewed.add((order_id, hold))

    def _cancel(self, command: CancelOrder, actor: str, key: str) -> None:
        try:
            result = self._handler.execute(command, actor=actor, key=key)
        except CommandRefused:
            return
        if result.events:
            self.action_counts["cancelled" if result.applied else "cancelled too late"] += 1
