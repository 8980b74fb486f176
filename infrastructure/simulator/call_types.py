"""Types that the fake external services use internally: a call, the context and result of its handler, and the reply."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any

from orderwright.infrastructure.simulator.ledger import Ledger
from orderwright.infrastructure.simulator.request_bodies import Body
from orderwright.infrastructure.simulator.settings import Behavior, Fault, Operation, random_fraction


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


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutation:
    """A state-changing call with an idempotency key."""

    service: str
    operation: Operation
    key: str
    body: Body
    perform: Callable[[RequestContext, Any], OperationResult]  # takes the body of its operation
    request_digest: str = ""

    @property
    def subject(self) -> str:
        return self.key

    def body_hash(self) -> str:
        return blake2b(f"{self.operation}\n{self.body.model_dump_json()}".encode(), digest_size=16).hexdigest()


@dataclass(frozen=True, slots=True, kw_only=True)
class StatusLookup:
    """A status lookup, whose subject is an idempotency key."""

    service: str
    subject: str
    operation: Operation = "inquire"


@dataclass(frozen=True, slots=True, kw_only=True)
class Query:
    """A read of a parcel's or a pick's status."""

    service: str
    operation: Operation
    subject: str
    perform: Callable[[RequestContext, str], OperationResult]


Call = Mutation | StatusLookup | Query


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """An HTTP response, with the delay and fault to inject."""

    status: int
    body: bytes
    fault: Fault | None = None
    delay_s: float = 0.0
    retry_after_s: int | None = None


def error_reply(status: int, error: str, message: str, **fields: object) -> Reply:
    return Reply(status=status, body=json.dumps({"error": error, "message": message, **fields}).encode())
