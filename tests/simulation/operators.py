"""Operators who go through the dead letters with the program's own tools: try again what was mended, conclude what nobody knows.

Who concludes looks into the books of the other side first, as a person does who calls the gateway's support.
"""

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from orderwright.application.dead_letters import DeadLetterManager
from orderwright.application.dead_letters.decision import Operator
from orderwright.application.dead_letters.message_decisions import Messages
from orderwright.application.ports.dead_letters import DeadLetterRecord, Filter
from orderwright.domain.errors import KeyExpired
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps.definitions import is_payment
from orderwright.infrastructure.messaging.wakeups import WakeUps
from tests.memory.dead_letters import MemoryDeadLetters
from tests.simulation.database import Connection

if TYPE_CHECKING:
    from tests.simulation.world import World

ANN = Operator(by="ann", reason="mended")


class FlakyLetters:
    """The dead letters over a connection."""

    def __init__(self, letters: MemoryDeadLetters, connection: Connection) -> None:
        self._letters = letters
        self._connection = connection

    def __getattr__(self, name: str) -> Any:
        return self._connection.over(getattr(self._letters, name))

    def deciding(self) -> Any:
        return self._connection.within(self._letters.deciding)


class Operators:
    """They share the flaky connection of all people."""

    def __init__(self, world: "World") -> None:
        self._world = world
        connection = Connection(world.database, world.people)
        self._letters = MemoryDeadLetters(world.database.store)
        self._review = DeadLetterManager(
            store=connection,
            letters=FlakyLetters(self._letters, connection),
            publisher=world.bus,  # type: ignore[arg-type]
            announce=world.quietly(WakeUps(world.bus).announce),  # type: ignore[arg-type]
            policy=world.policy,
            warehouses=world.warehouses,
            messages=Messages(queues=frozenset(), judge=lambda _: ""),
        )

    def letters(self) -> Sequence[DeadLetterRecord]:
        """All there are."""
        return self._letters.page(Filter(), limit=1000)

    def go_through(self) -> None:
        """Decide about every letter that is open."""
        for letter in self.letters():
            if letter.run is not None and letter.state == "open":
                self._world.people.persist(f"decides about {letter.run}", partial(self._decide, letter))

    def _decide(self, letter: DeadLetterRecord) -> None:
        run = letter.run
        assert run is not None
        if letter.reason.startswith(KeyExpired.__name__):
            reference = self._what_happened(run)
            self._review.conclude(letter.id, bool(reference), reference, ANN)
        elif (
            run.step is Step.REFUND
            and not self._world.oracle.orders[run.order_id].paying
            and self._world.outside.drawn(0.3, "paid elsewhere", letter.id)
        ):
            self._review.conclude(letter.id, True, "by bank transfer", ANN)
        else:
            self._review.retry([letter.id], ANN)

    def _what_happened(self, run: RunKey) -> str:
        """What the books say of the key that was asked under, however long ago it was."""
        order = self._world.oracle.orders[run.order_id]
        parcel = order.parcels.get(f"{run.order_id}+{run.part}")
        key = order.paying if is_payment(run.step) or parcel is None else parcel.asked
        return self._world.outside.books.reference_of(key)
