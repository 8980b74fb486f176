"""What the tests of the intake share: a store in memory that can be made to fail, and orders."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from orderwright.application.intake.accept import Intake
from orderwright.application.ports.messaging import Inbound
from orderwright.application.ports.store import AppendRequest, AppendResult, Holder
from orderwright.application.submission import OrderSubmission, encode_order, parse_order
from orderwright.domain.process.runs import Step
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.corpus import document
from tests.memory.person_keys import MemoryPersonKeys
from tests.memory.store import MemoryStore

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


def ignore(*_: object) -> None:
    """Nothing goes wrong."""


class FaultyStore(MemoryStore):
    """`before` and `after` run around every append and may raise; `appends` counts them. `safe` seals the orders."""

    def __init__(self) -> None:
        super().__init__(clock=lambda: NOW)
        self.before: Callable[[Sequence[AppendRequest]], None] = ignore
        self.after: Callable[[], None] = ignore
        self.appends = 0
        self.safe = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))

    def append(self, units: Sequence[AppendRequest], *, holder: Holder | None = None) -> Sequence[AppendResult]:
        self.appends += 1
        self.before(units)
        verdicts = super().append(units, holder=holder)
        self.after()
        return verdicts

    def people(self) -> list[Any]:
        """What the orders say of them."""
        return [self.safe.person(recorded.event.person) for recorded in self.read_all(after=0, limit=1_000_000)]

    def orders(self) -> list[str]:
        return [recorded.stream.removeprefix("order-") for recorded in self.read_all(after=0, limit=1_000_000)]


class Heard:
    """What was announced; `broken` makes it fail."""

    def __init__(self) -> None:
        self.steps: list[tuple[Step, str]] = []
        self.calls = 0
        self.broken: Exception | None = None

    def __call__(self, steps: Sequence[tuple[Step, str]]) -> None:
        self.calls += 1
        if self.broken is not None:
            raise self.broken
        self.steps += steps


class Graveyard:
    """Keeps dead letters; `before` runs first and may fail."""

    def __init__(self) -> None:
        self.letters: list[tuple[bytes, str]] = []
        self.renewed: list[Inbound] = []
        self.before: Callable[[], None] = lambda: None

    def __call__(self, inbound: Inbound, reason: str) -> None:
        self.refused(inbound, {inbound.body: reason})

    def refused(self, inbound: Inbound, parts: Mapping[bytes, str]) -> None:
        self.before()
        self.letters += parts.items()
        inbound.settle()

    def afresh(self, inbound: Inbound) -> None:
        self.before()
        self.renewed.append(inbound)
        inbound.release()


def order(order_id: str, **changes: Any) -> OrderSubmission:
    return parse_order(encode_order(document(order_id=order_id, **changes)))


def once(error: Exception) -> Callable[..., None]:
    """Raise the first time only."""
    left = [error]

    def fail(*_: object) -> None:
        if left:
            raise left.pop()

    return fail


def new_intake(store: FaultyStore | None = None, heard: Heard | None = None) -> Intake:
    store = store or FaultyStore()
    return Intake(store, heard or Heard(), safe=store.safe)
