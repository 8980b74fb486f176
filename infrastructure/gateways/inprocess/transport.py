"""Deliver HTTP requests to fake external services in the same process, without opening a socket."""

import time

from orderwright.domain.errors import OutcomeUnknown
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.simulator.embedded import EmbeddedSimulator
from orderwright.infrastructure.simulator.router import Request

_CONNECTION_FAULTS = frozenset({"drop_before", "drop_after", "reset", "garbage", "drip", "huge"})


class InProcessTransport:
    """A fault that would break the connection raises `OutcomeUnknown`, as it does in `ConnectionPool`."""

    def __init__(self, simulator: EmbeddedSimulator) -> None:
        self._simulator = simulator

    def post(self, path: str, *, key: str, body: bytes) -> HttpResponse:
        headers = {b"idempotency-key": key.encode(), b"content-type": b"application/json"}
        return self._exchange(Request(method="POST", path=path, headers=headers, body=body))

    def get(self, path: str) -> HttpResponse:
        return self._exchange(Request(method="GET", path=path, headers={}, body=b""))

    def _exchange(self, request: Request) -> HttpResponse:
        reply = self._simulator.handle(request)
        if reply.delay_s:
            time.sleep(reply.delay_s)
        if reply.fault in _CONNECTION_FAULTS:
            raise OutcomeUnknown(f"no complete response from {request.path}: injected fault {reply.fault}")
        headers = {"content-type": "application/json"}
        if reply.retry_after_s is not None:
            headers["retry-after"] = str(reply.retry_after_s)
        return HttpResponse(status=reply.status, headers=headers, body=reply.body)
