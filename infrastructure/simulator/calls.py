"""What can be asked of the outside world, and how it replies: the values between the doors, the desk and the connections."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any

from orderwright.infrastructure.simulator.behaviour import Fault, Operation
from orderwright.infrastructure.simulator.request_bodies import Body
from orderwright.infrastructure.simulator.request_context import Answer, RequestContext


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutation:
    """A call that changes something, under an idempotency key."""

    service: str
    operation: Operation
    key: str
    body: Body
    perform: Callable[[RequestContext, Any], Answer]  # takes the body of its operation

    @property
    def subject(self) -> str:
        return self.key

    def body_hash(self) -> str:
        return blake2b(f"{self.operation}\n{self.body.model_dump_json()}".encode(), digest_size=16).hexdigest()


@dataclass(frozen=True, slots=True, kw_only=True)
class Inquiry:
    """Asks what became of a key."""

    service: str
    key: str
    operation: Operation = "inquire"

    @property
    def subject(self) -> str:
        return self.key


@dataclass(frozen=True, slots=True, kw_only=True)
class Query:
    """Asks how things are with a parcel or a pick."""

    operation: Operation
    subject: str
    perform: Callable[[RequestContext, str], Answer]


Call = Mutation | Inquiry | Query


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """What to send, when, and how to spoil it."""

    status: int
    body: bytes
    fault: Fault | None = None
    delay_s: float = 0.0
    retry_after_s: int | None = None


def problem(status: int, error: str, message: str, **more: object) -> Reply:
    return Reply(status=status, body=json.dumps({"error": error, "message": message, **more}).encode())
