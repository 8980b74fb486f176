"""Types for the request handlers of the fake external services: a handler's context and its response."""

from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import blake2b

from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.settings import Behavior, random_fraction


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestContext:
    """The context of one call: the ledger in its open transaction, the time and the idempotency key."""

    ledger: Ledger
    behavior: Behavior
    seed: int
    now_ms: int
    key: str
    generation: int = 0

    def chance(self, probability: float, *subject: object) -> bool:
        return probability > 0 and random_fraction(self.seed, *subject) < probability

    def draw(self, *subject: object) -> float:
        return random_fraction(self.seed, *subject)

    def record(self, statement: str, **values: object) -> None:
        """Run a ledger statement with this call's idempotency key (`key`) and time (`at`)."""
        self.ledger.run(statement, key=self.key, at=self.now_ms, **values)

    def reference(self, prefix: str) -> str:
        """Return an ID that is unique per key and generation, and deterministic for a seed."""
        text = f"{self.seed}\0{prefix}\0{self.key}\0{self.generation}"
        return f"{prefix}_{blake2b(text.encode(), digest_size=10).hexdigest()}"


@dataclass(frozen=True, slots=True, kw_only=True)
class OperationResult:
    """The business result of an operation. A retry with the same idempotency key returns it again."""

    status: int
    body: dict[str, object]


def success(result: str, **fields: object) -> OperationResult:
    return OperationResult(status=200, body={"result": result, **fields})


def rejection(code: str) -> OperationResult:
    return OperationResult(status=402, body={"result": "refused", "code": code})


def failure(status: int, error: str, message: str) -> OperationResult:
    return OperationResult(status=status, body={"error": error, "message": message})


def iso_timestamp(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1000, UTC).isoformat(timespec="milliseconds")
