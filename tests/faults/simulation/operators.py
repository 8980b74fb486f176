"""Simulated operators who retry or manually resolve dead letters with the production tools.

Before resolving an unknown outcome, an operator checks the external service's records, as if contacting its support.
"""

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from orderwright.application.pipeline.dead_letters import DeadLetterManager
from orderwright.application.pipeline.dead_letters.decisions import MessageRetrier, Operator
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, Filter
from orderwright.domain.errors import Incident, KeyExpired
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.steps.definitions import is_payment
from orderwright.infrastructure.messaging.wakeups import WakeUps
from tests.faults.simulation.database import Connection
from tests.kit.memory.dead_letters import MemoryDeadLetters

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

OPERATOR = Operator(by="ann", reason="fixed")


class FlakyDeadLetters:
    """The dead-letter store, accessed over an unreliable connection."""

    def __init__(self, dead_letters: MemoryDeadLetters, connection: Connection) -> None:
        self._dead_letters = dead_letters
        self._connection = connection

    def __getattr__(self, name: str) -> Any:
        return self._connection.wrap(getattr(self._dead_letters, name))

    def transaction(self) -> Any:
        return self._connection.wrap_transaction(self._dead_letters.transaction)


class Operators:
    """Processes dead letters over an unreliable connection, like the other simulated users."""

    def __init__(self, world: "World") -> None:
        self._world = world
        connection = Connection(world.database, world.users)
        self._dead_letters = MemoryDeadLetters(world.database.store)
        self._manager = DeadLetterManager(
            store=connection,
            dead_letters=FlakyDeadLetters(self._dead_letters, connection),
            publisher=world.broker,  # type: ignore[arg-type]
            send_wakeups=world.ignore_broker_errors(WakeUps(world.broker).send),  # type: ignore[arg-type]
            policy=world.policy,
            warehouses=world.warehouses,
            messages=MessageRetrier(queues=frozenset(), validator=lambda _: "", previewer=lambda _: ""),
        )

    def dead_letters(self) -> Sequence[DeadLetterRecord]:
        """Return all dead letters."""
        return self._dead_letters.page(Filter(), limit=1000)

    def process_pending(self) -> None:
        """Retry or resolve every open dead letter."""
        for dead_letter in self.dead_letters():
            if dead_letter.run is not None and dead_letter.state == "open":
                self._world.users.run_with_retries(f"resolves {dead_letter.run}", partial(self._resolve, dead_letter))

    def _resolve(self, dead_letter: DeadLetterRecord) -> None:
        run = dead_letter.run
        assert run is not None
        is_pending_hand_over = run.step is Step.HAND_OVER and dead_letter.reason.startswith(Incident.__name__)
        if is_pending_hand_over or dead_letter.reason.startswith(KeyExpired.__name__):
            reference = self._provider_reference(run)
            self._manager.resolve(dead_letter.id, bool(reference), reference, OPERATOR)
        elif (
            run.step is Step.REFUND
            and not self._world.oracle.may_repeat_refund(run)
            and not self._world.oracle.orders[run.order_id].pending_payment_key
            and self._world.services.is_sampled(0.3, "paid elsewhere", dead_letter.id)
        ):
            self._manager.resolve(dead_letter.id, True, "by bank transfer", OPERATOR)
        else:
            self._manager.retry([dead_letter.id], OPERATOR)

    def _provider_reference(self, run: JobKey) -> str:
        """Return the provider's reference for the run's pending call, even if its idempotency key has expired."""
        order = self._world.oracle.orders[run.order_id]
        if run.step is Step.SURCHARGE:
            return self._world.services.records.reference_of(order.edits.surcharges[run.part].key)
        parcel = order.parcels.get(f"{run.order_id}+{run.part}")
        key = order.pending_payment_key if is_payment(run.step) or parcel is None else parcel.pending_key
        return self._world.services.records.reference_of(key)
