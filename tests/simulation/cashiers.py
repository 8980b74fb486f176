"""People who give money back, who think better of it, who hear that it bounced; and who ask for what was sent and is not paid."""

from random import Random
from typing import TYPE_CHECKING, Any

from orderwright.application.commands.payments import CollectPayment, RecordRefundBounced, RefundOrder, WithdrawRefund

if TYPE_CHECKING:
    from tests.simulation.world import World


class Cashiers:
    """Whoever is refused has asked for too much, or too late, and lets it be."""

    def __init__(self, world: "World", chance: Random) -> None:
        self._world = world
        self._chance = chance

    def refund(self, order_id: str) -> None:
        """Everything, an amount, the shipping, or a unit of some line."""
        chance = self._chance
        kinds: list[dict[str, Any]] = [
            {},
            *({"amount": amount} for amount in (1, 50, 99, 5000)),
            {"shipping": True},
            {"lines": [(chance.randint(1, 3), 1)]},
        ]
        if self._world.oracle.orders[order_id].placed:
            promise = RefundOrder(order_id, **chance.choice(kinds))
            self._world.people.execute(f"refunds something of {order_id}", promise)

    def withdraw(self, order_id: str) -> None:
        """The last promise."""
        if promised := self._world.oracle.orders[order_id].refunds:
            withdrawal = WithdrawRefund(order_id, number=max(promised))
            self._world.people.execute(f"withdraws a refund of {order_id}", withdrawal)

    def bounce(self) -> None:
        """An account is closed: the money of one refund comes back, and the gateway tells so."""
        for reference, key, _ in self._world.outside.books.refunds:
            order = self._world.oracle.orders[key.partition("+")[0]]
            if reference in order.refund_references:
                self._world.outside.bounce(reference)
                order_id = key.partition("+")[0]
                self._world.people.execute(
                    f"hears of a bounce of {order_id}",
                    RecordRefundBounced(order_id, reference=reference, code="closed"),
                )
                return

    def satisfy(self) -> None:
        """Those who are unhappy when all is over get something back."""
        world = self._world
        for order_id, order in list(world.oracle.orders.items()):
            unhappy = world.outside.drawn(world.shape.unhappy, "unhappy", order_id)
            if unhappy and order.closed and sum(order.captured.values()) and not order.refunds:
                self.refund(order_id)

    def collect(self) -> None:
        """Ask again for what was sent and is not paid, or let it be paid elsewhere."""
        for order_id, order in list(self._world.oracle.orders.items()):
            if order.unpaid and not order.paying:
                how: Any = self._chance.choice(["again", "again", "elsewhere", "written_off"])
                self._world.people.execute(f"collects the money of {order_id}", CollectPayment(order_id, how=how))
