"""Fakes and order builders for the intake tests."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from orderwright.application.pipeline.intake.accept import Intake
from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.application.pipeline.ports.store import AppendRequest, AppendResult, LeaseOwner
from orderwright.application.pipeline.submission import OrderSubmission, encode_order, parse_order
from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.corpus import document
from tests.kit.memory.customer_keys import MemoryPersonKeys
from tests.kit.memory.store import MemoryStore

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


def ignore(*_: object) -> None:
    """Do nothing; the default fault hook."""


class FaultyStore(MemoryStore):
    """An in-memory store that counts appends and calls the `before` and `after` fault hooks around each."""

    def __init__(self) -> None:
        super().__init__(clock=lambda: NOW)
        self.before: Callable[[Sequence[AppendRequest]], None] = ignore
        self.after: Callable[[], None] = ignore
        self.appends = 0
        self.key_store = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))

    def append(self, units: Sequence[AppendRequest], *, holder: LeaseOwner | None = None) -> Sequence[AppendResult]:
        self.appends += 1
        self.before(units)
        results = super().append(units, holder=holder)
        self.after()
        return results

    def people(self) -> list[Any]:
        """Return the decrypted personal data of each order."""
        return [
            self.key_store.decrypt_person(recorded.event.person) for recorded in self.read_all(after=0, limit=1_000_000)
        ]

    def orders(self) -> list[str]:
        return [recorded.stream.removeprefix("order-") for recorded in self.read_all(after=0, limit=1_000_000)]


class FakeWakeUps:
    """Record wake-ups, or raise `broken` if it is set."""

    def __init__(self) -> None:
        self.steps: list[tuple[Step, str]] = []
        self.calls = 0
        self.broken: Exception | None = None

    def __call__(self, steps: Sequence[tuple[Step, str]]) -> None:
        self.calls += 1
        if self.broken is not None:
            raise self.broken
        self.steps += steps


class FakeDeadLetters:
    """Record dead letters and republished messages, calling the `before` fault hook first."""

    def __init__(self) -> None:
        self.dead_letters: list[tuple[bytes, str]] = []
        self.republished: list[Inbound] = []
        self.before: Callable[[], None] = lambda: None

    def __call__(self, inbound: Inbound, reason: str) -> None:
        self.refused(inbound, {inbound.body: reason})

    def refused(self, inbound: Inbound, parts: Mapping[bytes, str]) -> None:
        self.before()
        self.dead_letters += parts.items()
        inbound.ack()

    def republish(self, inbound: Inbound) -> None:
        self.before()
        self.republished.append(inbound)
        inbound.release()


def order(order_id: str, **changes: Any) -> OrderSubmission:
    return parse_order(encode_order(document(order_id=order_id, **changes)))


def fail_once(error: Exception) -> Callable[..., None]:
    """Return a hook that raises the error on its first call only."""
    pending = [error]

    def fail(*_: object) -> None:
        if pending:
            raise pending.pop()

    return fail


def new_intake(store: FaultyStore | None = None, wake_ups: FakeWakeUps | None = None) -> Intake:
    store = store or FaultyStore()
    return Intake(store, wake_ups or FakeWakeUps(), key_store=store.key_store)
