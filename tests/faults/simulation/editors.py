"""Simulated support staff who edit orders while the workers process them."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import TYPE_CHECKING, Any

from orderwright.commands import EditOrder, NewLine, Swap
from orderwright.domain.errors import CommandRefused
from tests.faults.simulation.users import SKUS

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

DELAYS_S = (0.0, 0.02, 0.1, 0.5, 2.0, 10.0)


class Editors:
    """Edits a share of the orders up to three times, and sometimes cancels or holds them at about the same time."""

    def __init__(self, world: "World", rng: Random) -> None:
        self._world = world
        self._rng = rng

    def plan(self, order_id: str, submitted_at: float) -> None:
        """Schedule the edits of an order."""
        world, rng = self._world, self._rng
        if rng.random() >= world.scenario.edit_share:
            return
        at, users = submitted_at, world.users
        for _ in range(rng.randint(1, 3)):
            at += rng.choice(DELAYS_S) * rng.random()
            world.scheduler.after(at, "users", "", partial(self._edit, order_id))
            if rng.random() < 0.25:
                rival = rng.choice([users.cancel, users.cancel_line, users.hold])
                world.scheduler.after(at + 0.3 * rng.random(), "users", "", partial(self._act, rival, order_id))

    def _act(self, action: Any, order_id: str) -> None:
        if self._world.faults_enabled:
            action(order_id)

    def _edit(self, order_id: str) -> None:
        world, rng = self._world, self._rng
        order = world.oracle.orders.get(order_id)
        if not (world.faults_enabled and order and order.placed):
            return
        line, key = rng.randint(1, len(order.placed.lines)), world.users.command_id()
        amount = rng.choice([None, None, 1, 20_000])
        swap = {"swap": [Swap(line=line, sku=rng.choice(SKUS), quantity=rng.choice([None, 1]), amount=amount)]}
        add = {"add": [NewLine(sku=rng.choice(SKUS), quantity=rng.randint(1, 2), amount=rng.choice([0, 701]))]}
        variants: list[dict[str, Any]] = [swap, add, swap | add, {"remove": {line: 1}}]
        command = EditOrder(order_id, **rng.choice(variants))
        paid = replace(command, payment=f"tok_{key}") if rng.random() < 0.8 else replace(command, paid_by="Cash")
        world.users.run_with_retries(f"edits {order_id}", partial(self._request, command, paid, key))

    def _request(self, command: EditOrder, paid: EditOrder, key: str) -> None:
        """Offer the second payment first. If the edit needs none, it is refused."""
        handler = self._world.users.handler
        with suppress(CommandRefused):
            handler.execute(paid, actor="support", key=f"{key}-paid")
            return
        handler.execute(command, actor="support", key=key)
