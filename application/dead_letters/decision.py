"""A decision about one letter, before it is written; and what became of it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from uuid import uuid4

from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.ports.dead_letters import DeadLetterRecord, DeadLetterState
from orderwright.application.ports.messaging import Outbound
from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.domain.personal import Note


@dataclass(frozen=True, slots=True, kw_only=True)
class Operator:
    """Who decides, and why. Both are kept in the event, the reason sealed for whom the letter is about."""

    by: str
    reason: Note


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionContext:
    """What was read before deciding: the orders of the letters, and how long the letters' own streams are.

    `unreadable` orders hold events that this version of the program does not know; the value says which.
    """

    now: datetime
    orders: Mapping[str, LoadedOrder]
    versions: Mapping[str, int]
    unreadable: Mapping[str, str] = field(default_factory=dict)

    def owner(self, letter: DeadLetterRecord) -> str:
        """Whose key seals what is said about a letter; none for an order in plain text."""
        known = self.orders.get(letter.run.order_id) if letter.run else None
        return known.view.order.placed.person.owner if known and known.view.order.placed else letter.owner

    def refusal(self, letter: DeadLetterRecord) -> str:
        """Why nothing can be decided about a letter; empty if its order was read."""
        why = self.unreadable.get(letter.run.order_id) if letter.run else None
        return f"its order cannot be read: {why}" if why else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What will be written: the events, what the letter becomes, a message to send, work to announce.

    `refused` says why nothing is done; a state may be noted even so.
    """

    unit: AppendRequest | None = None
    state: DeadLetterState | None = None
    message: Outbound | None = None
    announce: Sequence[tuple[str, str]] = ()
    words: str = ""
    refused: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What became of a decision about one letter."""

    letter: int
    done: bool
    words: str


def meta(letter: DeadLetterRecord, verb: str, person: Operator) -> Meta:
    """Where the events of a decision come from."""
    command = f"{verb}:letter-{letter.id}:{uuid4()}"
    order_id = letter.run.order_id if letter.run else ""
    return Meta(command_id=command, causation_id=command, correlation_id=order_id, actor=person.by)
