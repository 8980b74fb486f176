"""Simulate customers, shop staff and suppliers in the demo, using the same commands as real operators."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Any

from orderwright.application.back_office.attention.commands import SettleMoneyOwed
from orderwright.application.back_office.orders.commands import CancelOrder, ReleaseOrder
from orderwright.application.back_office.orders.edit_order import EditOrder
from orderwright.application.back_office.payments.refund_commands import RefundOrder
from orderwright.application.back_office.returns.commands import CreateReturn, ReceiveReturn
from orderwright.application.back_office.returns.lost_and_damaged_parcels import ResolveParcel
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.application.pipeline.commands.command import OrderCommand
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import CancelReason, HoldReason
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.returns import ParcelProblem, Resolution
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.demo import scenario

REVIEW_DELAY = timedelta(seconds=2)


class SimulatedUsers:
    """Runs the simulated users' commands and counts them for the summary."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime
        self._handler = runtime.handler()
        self._reviewed: set[tuple[str, str]] = set()
        self._handled: set[str] = set()
        self._edits: dict[str, str] = {}
        self._deliveries = 2
        self.repaid = Counter[str]()  # minor units by currency
        self.action_counts = {
            "released": 0,
            "cancelled": 0,
            "cancelled too late": 0,
            "left to expire": 0,
            **dict.fromkeys(scenario.AFTER_SALES, 0),
        }

    def define_bundles(self) -> None:
        """Set the recipes of the scenario's bundles."""
        recipes = {
            bundle: [
                BundleComponent(sku=sku, quantity=quantity, price_weight=1) for sku, quantity in components.items()
            ]
            for bundle, components in scenario.BUNDLES.items()
        }
        self._runtime.bundle_catalog().set(recipes, actor="demo")

    def deliver(self, delivery: scenario.Delivery, number: int) -> int:
        """Receive a delivery and return its number of units."""
        for (warehouse, sku), units in delivery.items():
            command = ReceiveStock(warehouse, decode_id(sku), units, delivery=f"lorry-{number}", confirm=True)
            self._handler.execute(command, actor="demo")
        return sum(delivery.values())

    def cancel_orders(self, order_ids: Iterable[str]) -> None:
        """Cancel these orders as their buyers."""
        for order_id in order_ids:
            self._cancel(
                CancelOrder(decode_id(order_id), note="changed their mind"), "buyer", f"demo:cancel:{order_id}"
            )

    def edit_orders(self, submitted: Sequence[Mapping[str, Any]]) -> None:
        """Request the edits of the orders that were submitted since the last call."""
        for index, order in enumerate(submitted):
            if (action := scenario.edit_action(index)) and order["order_id"] not in self._edits:
                self._edits[order["order_id"]] = action
                with suppress(CommandRefused):  # the order may have been cancelled
                    self._handler.execute(_edit_command(order, action), key="demo:edit", actor="clerk")

    def applied_edits(self) -> dict[str, int]:
        """Count the edits by kind, except those that came too late or whose payment failed."""
        counts = dict.fromkeys(scenario.EDITS if self._edits else (), 0)
        for order_id, action in self._edits.items():
            edits = self._handler.load_order(order_id).view.order.edits
            counts[action] += sum(edit.status == "applied" for edit in edits)
        return counts

    def restock_backorders(self) -> None:
        """Deliver all backordered units."""
        missing = {(row.warehouse, row.sku): row.backordered for row in self._runtime.queries.stock.levels()}
        delivery = {key: units for key, units in missing.items() if units}
        if delivery:
            self._deliveries += 1
            self.deliver(delivery, self._deliveries)

    def handle_after_sales(self, order_ids: Iterable[str]) -> None:
        """Refund, take back, exchange or reship goods of some orders. Skip the orders that were cancelled."""
        for index, order_id in enumerate(order_ids):
            if (action := scenario.after_sales_action(index)) is None or order_id in self._handled:
                continue
            try:
                for command in _after_sales_commands(decode_id(order_id), action):
                    self._handler.execute(command, key=f"demo:{action}", actor="clerk")
            except CommandRefused:
                continue
            self._handled.add(order_id)
            self.action_counts[action] += 1

    def repay(self, order_ids: Iterable[str]) -> None:
        """Pay back what the shop owes to gift cards and the marketplace for these orders."""
        for order_id in order_ids:
            for item in money_owed(self._handler.load_order(order_id).view):
                if item.debt == "outside" and item.amount:
                    self._handler.execute(SettleMoneyOwed(order_id, item=item.key, note="credited"), actor="clerk")
                    self.repaid[item.amount.currency] += item.amount.amount

    def replacement_orders(self) -> int:
        return self.action_counts["exchanged"] + self.action_counts["reshipped"]

    def review_holds(self) -> None:
        """Review the orders that have been held for at least `REVIEW_DELAY`."""
        now = self._handler.now()
        for row, _ in self._runtime.queries.orders.find(OrderFilter(stage="held"), limit=200):
            for hold in row.holds:
                if now - row.updated_at >= REVIEW_DELAY:
                    self._decide(row.order_id, hold, f"demo:{row.order_id}:{row.position}")

    def _decide(self, order_id: str, hold: str, key: str) -> None:
        match scenario.hold_action(order_id, hold):
            case "release":
                command = ReleaseOrder(decode_id(order_id), reason=HoldReason(hold), note="reviewed")
                with suppress(CommandRefused):  # the order list can lag behind an expired hold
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


def _edit_command(order: Mapping[str, Any], action: str) -> EditOrder:
    line = order["lines"][0]
    if action == "edited to a higher total":
        extra = NewLine(sku=scenario.EDIT_SKU, quantity=1, amount=1800)
        return EditOrder(order["order_id"], add=[extra], payment=order["payment"]["token"], notify=True)
    amount = line["amount"] // 2 if action == "edited to a lower total" else None
    return EditOrder(order["order_id"], swap=[Swap(line=1, sku=scenario.EDIT_SKU, amount=amount)], notify=True)


def _after_sales_commands(order_id: str, action: str) -> list[OrderCommand]:
    if action == "refunded":
        return [RefundOrder(order_id, lines={1: 1})]
    if action == "reshipped":
        return [ResolveParcel(order_id, parcel=1, problem=ParcelProblem.DAMAGED, resolution=Resolution.REPLACE)]
    resolution = Resolution.REFUND if action == "returned" else Resolution.REPLACE
    return [
        CreateReturn(order_id, lines={1: 1}),
        ReceiveReturn(order_id, number=1, restock=action == "returned", resolution=resolution),
    ]
