"""Simulated users who submit, cancel, hold and release orders, and receive or adjust stock.

A request that gets no response is retried with the same idempotency key. A rejected request is not retried.
"""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING, Any

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.back_office.stock.commands import AdjustStock, ReceiveDelivery, ReceiveStock
from orderwright.application.pipeline.bundles.catalog import BundleCatalog
from orderwright.application.pipeline.commands.command import Command
from orderwright.application.pipeline.commands.handler import CommandHandler
from orderwright.application.pipeline.commands.result import KeyConflict
from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.intake.outcomes import Accepted, AlreadyKnown, Refused
from orderwright.application.pipeline.submission.schema import OrderSubmission
from orderwright.domain.errors import (
    BrokerUnavailable,
    CommandRefused,
    OrderwrightError,
    StoreUnavailable,
    VersionConflict,
)
from orderwright.domain.order import HoldReason
from orderwright.infrastructure.messaging.wakeups import WakeUps
from orderwright.models import BundleComponent
from tests.faults.simulation.database import Connection, Killed
from tests.faults.simulation.seeded_random import seeded_rng
from tests.faults.simulation.term_scenarios import terms_of
from tests.kit.orders import as_submission, order_document

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

SKUS = ("cup", "pot", "tea", "tin")
BUNDLES = ("set", "duo")
COUNTRIES = ("NO", "IT", "DE")
POLICIES = ("ship-partial", "ship-partial", "ship-complete", "cancel-remainder")
MAX_RETRY_DELAY_S = 2.0
HOLDERS = ("legal", "export")
"""The users who give their holds a name, which is the same as the user's."""


def submission(seed: int, number: int, bundle_share: float = 0.0, **terms: object) -> OrderSubmission:
    """Generate the order for a seed and order number."""
    rng = seeded_rng(seed, "order", number)
    lines = [
        {"sku": rng.choice(SKUS), "quantity": rng.randint(1, 3), "amount": rng.choice([0, 100, 999, 12345])}
        for _ in range(rng.choice([1, 1, 2, 3]))
    ]
    bundles = seeded_rng(seed, "bundles", number)
    lines = [line | {"sku": bundles.choice(BUNDLES)} if bundles.random() < bundle_share else line for line in lines]
    shipping = rng.choice([0, 1, 499])
    if not shipping and not any(line["amount"] for line in lines):
        shipping = 7
    document = order_document(
        f"o{number}",
        *lines,
        shipping=shipping,
        customer_id=f"c{number}",
        ship_to={"name": "Ada", "street": "Street 1", "city": "Oslo", "country": rng.choice(COUNTRIES)},
        token=f"tok_{number}",
        shipping_policy=rng.choice(POLICIES),
    )
    return as_submission(document | {"payment": document["payment"] | terms})


class Users:
    """Issues user commands over an unreliable database connection."""

    name = "users"
    alive = True

    def __init__(self, world: "World", rng: Random) -> None:
        self._world = world
        self._rng = rng
        connection: Any = Connection(world.database, self)
        wakeups = WakeUps(world.broker)  # type: ignore[arg-type]
        self._store = connection
        self.handler = CommandHandler(
            store=connection,
            send_wakeups=world.ignore_broker_errors(wakeups.send),
            policy=world.policy,
            key_store=world.key_store,
        )
        clock = lambda: world.scheduler.active_s  # noqa: E731
        self._intake = Intake(connection, wakeups.send, world.policy, key_store=world.key_store, clock=clock)
        self._commands = 0

    def die(self) -> None:
        """Do nothing: a disconnected user retries."""

    # --- customers ---

    def submit(self, number: int) -> None:
        """Submit an order until it is acknowledged, sometimes with duplicates."""
        scenario = self._world.scenario
        order = submission(scenario.seed, number, scenario.bundle_share, **terms_of(scenario, f"o{number}"))
        if self._world.scenario.bundle_share:
            self._set_recipes(number)
        self._world.oracle.attempted.add(order.order_id)
        self.run_with_retries(f"submits {order.order_id}", lambda: self._submit(order))
        if self._world.should_inject("submitted again"):
            for _ in range(self._rng.randint(1, 3)):
                delay = self._rng.choice([0.0, 0.001, 0.5, 20.0])
                resubmit = lambda: self.run_with_retries(f"submits {order.order_id} again", lambda: self._submit(order))  # noqa: E731
                self._world.scheduler.after(delay, "users", "", resubmit)

    def _set_recipes(self, number: int) -> None:
        """Change the recipes before each new order, while earlier orders are still being resubmitted."""
        rng = seeded_rng(self._world.scenario.seed, "recipes", number)
        recipes = {
            name: [
                BundleComponent(sku=sku, quantity=rng.randint(1, 2), price_weight=1)
                for sku in rng.sample(SKUS, rng.randint(2, 3))
            ]
            for name in BUNDLES
        }
        BundleCatalog(self._world.database.store).set(recipes, actor="staff")

    def _submit(self, order: OrderSubmission) -> None:
        (outcome,) = self._intake.accept([order], is_checkout=sum(order.order_id.encode()) % 2 == 0)
        match outcome:
            case Accepted() | AlreadyKnown():
                self._world.oracle.acknowledged.add(order.order_id)
                if self._world.should_inject("submitted again"):
                    self.run_with_retries(
                        f"submits {order.order_id} with other content", lambda: self._submit_conflicting(order)
                    )
            case Refused(errors=errors):
                self._world.oracle.report(order.order_id, f"was rejected: {errors}")

    def _submit_conflicting(self, order: OrderSubmission) -> None:
        """Check that reusing an accepted order's key with different content is rejected."""
        other = order.model_copy(update={"customer_id": "somebody-else"})
        (outcome,) = self._intake.accept([other])
        if not isinstance(outcome, Refused):
            self._world.oracle.report(order.order_id, f"with other content: {outcome}")

    def cancel(self, order_id: str) -> None:
        self.execute(f"cancels {order_id}", CancelOrder(order_id), "customer")

    def cancel_line(self, order_id: str) -> None:
        """Cancel one unit of the first line. The command is rejected if none is left."""
        self.execute(f"cancels a line of {order_id}", CancelOrder(order_id, lines={1: 1}), "customer")

    # --- operators ---

    def hold(self, order_id: str) -> None:
        reason = self._rng.choice([r for r in HoldReason if r not in {HoldReason.SHOP_CHANGE, HoldReason.RECOVERY}])
        name = (None, None, *HOLDERS)[self._commands % 4]
        hold = HoldOrder(order_id, reason=reason, name=name, note=f"ticket {self._commands % 3}")
        self.execute(f"holds {order_id} as {name}", hold, name or "ann")

    def release(self, order_id: str) -> None:
        """Release the only hold, or else each unnamed one. Then one holder releases its named hold."""
        self.execute(f"releases {order_id}", ReleaseOrder(order_id))
        order = self._world.oracle.orders.get(order_id)
        for unnamed in [name for name in order.holds if name.isupper()] if order else []:
            self.execute(f"releases {unnamed} of {order_id}", ReleaseOrder(order_id, name=unnamed))
        if name := next((name for name in HOLDERS if order and name in order.holds), None):
            self.execute(f"releases {name} of {order_id}", ReleaseOrder(order_id, name=name), name)

    def execute(self, description: str, command: Command, actor: str = "ann") -> None:
        """Run a command, retrying with the same key until it has a result."""
        key = self.command_id()
        self.run_with_retries(description, lambda: self.handler.execute(command, actor=actor, key=key))

    # --- goods ---

    def deliver(self, warehouse: str, sku: str, quantity: int) -> None:
        """Receive stock. The delivery ID makes retries idempotent."""
        receive = ReceiveStock(warehouse, sku, quantity, delivery=self.command_id())
        self.execute(f"brings {quantity} {sku} to {warehouse}", receive, "truck")

    def deliver_all(self, items: list[tuple[str, str, int]]) -> None:
        """Receive (warehouse, SKU, quantity) rows as one delivery."""
        self.execute(f"brings {items}", ReceiveDelivery(self.command_id(), items), "truck")

    def lose(self, warehouse: str, sku: str, quantity: int) -> None:
        """Reduce the stock, as after an inventory count."""
        loss = AdjustStock(warehouse, sku, -quantity, reason="broken")
        self.execute(f"loses {quantity} {sku} at {warehouse}", loss, "eve")

    def command_id(self) -> str:
        self._commands += 1
        return f"command-{self._commands}"

    def run_with_retries(self, description: str, action: Callable[[], object]) -> None:
        """Retry the action until it succeeds or is rejected."""
        try:
            action()
            self._world.trace.note("users", description)
        except (Killed, StoreUnavailable, BrokerUnavailable, VersionConflict):
            pause = MAX_RETRY_DELAY_S * self._rng.random()
            self._world.scheduler.after(pause, "users", "", lambda: self.run_with_retries(description, action))
        except KeyConflict as conflict:
            self._world.oracle.report("users", f"{description}: an identical retry was rejected: {conflict}")
        except CommandRefused as rejection:
            self._world.trace.note("users", f"{description}, rejected: {rejection}")
        except OrderwrightError as error:
            self._world.oracle.report("users", f"{description}: {error!r}")
