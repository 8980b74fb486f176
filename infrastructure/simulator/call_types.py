"""Request and response types that the fake external services use internally."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any

from orderwright.infrastructure.simulator.request_bodies import Body
from orderwright.infrastructure.simulator.request_context import OperationResult, RequestContext
from orderwright.infrastructure.simulator.settings import Fault, Operation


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
    """A status lookup by idempotency key."""

    service: str
    key: str
    operation: Operation = "inquire"

    @property
    def subject(self) -> str:
        return self.key


@dataclass(frozen=True, slots=True, kw_only=True)
class Query:
    """A read of a parcel's or a pick's status."""

    operation: Operation
    subject: str
    perform: Callable[[RequestContext, str], OperationResult]

    @property
    def service(self) -> str:
        return "carrier" if self.operation == "track" else "warehouse"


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
