"""Data types for an operator's action on a dead letter (a failed job or rejected message), such as a retry."""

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
    """The operator's name and reason. The stored reason is encrypted with the affected customer's key."""

    by: str
    reason: Note


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionContext:
    """The state read before a decision: the affected orders and the versions of the dead letters' streams.

    `unreadable` maps each order with events that this version cannot decode to the error.
    """

    now: datetime
    orders: Mapping[str, LoadedOrder]
    versions: Mapping[str, int]
    unreadable: Mapping[str, str] = field(default_factory=dict)

    def key_owner(self, record: DeadLetterRecord) -> str:
        """Return the owner of the key that encrypts notes on this dead letter; empty for an unencrypted order."""
        order = self.orders.get(record.run.order_id) if record.run else None
        return order.view.order.placed.person.owner if order and order.view.order.placed else record.owner

    def read_error(self, record: DeadLetterRecord) -> str:
        """Return the error that blocks all decisions on this dead letter, or "" if its order is readable."""
        error = self.unreadable.get(record.run.order_id) if record.run else None
        return f"the dead letter's order cannot be read: {error}" if error else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The effects of a decision: events, the dead letter's new state, a message to publish and wake-ups to send.

    `rejection` holds the reason if the decision is rejected. A rejected plan may still set a state.
    """

    request: AppendRequest | None = None
    state: DeadLetterState | None = None
    message: Outbound | None = None
    wakeups: Sequence[tuple[str, str]] = ()
    summary: str = ""
    rejection: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a decision on one dead letter."""

    letter: int
    done: bool
    message: str


def decision_meta(record: DeadLetterRecord, action: str, operator: Operator) -> Meta:
    """Build the event metadata for a decision."""
    command_id = f"{action}:letter-{record.id}:{uuid4()}"
    order_id = record.run.order_id if record.run else ""
    return Meta(command_id=command_id, causation_id=command_id, correlation_id=order_id, actor=operator.by)
