"""Simulated finance staff who issue and withdraw refunds, record failed refunds and collect unpaid amounts."""

from random import Random
from typing import TYPE_CHECKING, Any

from orderwright.application.back_office.payments.commands import CollectPayment
from orderwright.application.back_office.payments.refund_commands import (
    RecordRefundBounced,
    RefundOrder,
    WithdrawRefund,
)
from orderwright.application.back_office.payments.retry_commands import RetryPayment, StopPaymentRetries

if TYPE_CHECKING:
    from tests.faults.simulation.world import World


class FinanceStaff:
    """Issues payment commands. A command that is rejected as too large or too late is not retried."""

    def __init__(self, world: "World", rng: Random) -> None:
        self._world = world
        self._rng = rng

    def refund(self, order_id: str) -> None:
        """Refund the whole order, a fixed amount, the shipping cost or one unit of a random line."""
        rng = self._rng
        variants: list[dict[str, Any]] = [
            {},
            *({"amount": amount} for amount in (1, 50, 99, 5000)),
            {"shipping": True},
            {"lines": [(rng.randint(1, 3), 1)]},
        ]
        if self._world.oracle.orders[order_id].placed:
            command = RefundOrder(order_id, **rng.choice(variants))
            self._world.users.execute(f"refunds {order_id}", command)

    def withdraw(self, order_id: str) -> None:
        """Withdraw the order's most recent refund."""
        if refunds := self._world.oracle.orders[order_id].refunds:
            withdrawal = WithdrawRefund(order_id, number=max(refunds))
            self._world.users.execute(f"withdraws a refund of {order_id}", withdrawal)

    def retry_payment(self, order_id: str) -> None:
        self._world.users.execute(f"retries the payment of {order_id}", RetryPayment(order_id))

    def stop_retries(self, order_id: str) -> None:
        self._world.users.execute(f"stops the retries of {order_id}", StopPaymentRetries(order_id))

    def follow_retries(self) -> None:
        """Sometimes retry a payment between its scheduled retries, or stop them."""
        for order_id, order in list(self._world.oracle.orders.items()):
            if order.awaits_retry() and self._rng.random() < 0.2:
                self._rng.choice([self.retry_payment, self.retry_payment, self.stop_retries])(order_id)

    def bounce(self) -> None:
        """Fail one completed refund, as if the customer's account were closed, and record the failure."""
        for reference, key, _ in self._world.services.records.refunds:
            order = self._world.oracle.orders[key.partition("+")[0]]
            if reference in order.refund_references:
                self._world.services.bounce(reference)
                order_id = key.partition("+")[0]
                self._world.users.execute(
                    f"records a failed refund of {order_id}",
                    RecordRefundBounced(order_id, reference=reference, code="closed"),
                )
                return

    def refund_closed_orders(self) -> None:
        """Refund a share of the closed, paid orders."""
        world = self._world
        for order_id, order in list(world.oracle.orders.items()):
            wants_refund = world.services.is_sampled(world.scenario.refund_share, "unhappy", order_id)
            if wants_refund and order.closed and sum(order.captured.values()) and not order.refunds:
                self.refund(order_id)

    def collect(self) -> None:
        """Resolve unpaid shipments: charge again, record an external payment or write them off."""
        for order_id, order in list(self._world.oracle.orders.items()):
            if order.unpaid and not order.pending_payment_key:
                how: Any = self._rng.choice(["again", "again", "elsewhere", "written_off"])
                self._world.users.execute(f"collects payment for {order_id}", CollectPayment(order_id, how=how))
