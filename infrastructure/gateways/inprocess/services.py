"""Fake external services, such as the payment gateway and carrier, that run in this process without a network."""

import time
from collections.abc import Callable
from datetime import UTC, datetime

import orjson

from orderwright.domain.errors import OutcomeUnknown
from orderwright.infrastructure.gateways import http
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator.embedded import EmbeddedSimulator
from orderwright.infrastructure.simulator.router import Request
from orderwright.infrastructure.simulator.settings import Behavior

_CONNECTION_FAULTS = frozenset({"drop_before", "drop_after", "reset", "garbage", "drip", "huge"})


class InProcessServices:
    """Thread-safe gateways backed by a private in-memory ledger that lives as long as this object."""

    def __init__(
        self,
        behaviour: Behavior | None = None,
        *,
        seed: int = 0,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self.simulator = EmbeddedSimulator(
            behaviour or Behavior(), seed=seed, clock_ms=lambda: int(clock().timestamp() * 1000)
        )
        self._transport = InProcessTransport(self.simulator)
        self.risk = http.HttpRiskAssessor(self._transport)
        self.payments = http.HttpPaymentGateway(self._transport)
        self.carrier = http.HttpCarrier(self._transport, clock=clock)
        self.mail = http.HttpNotifier(self._transport)
        self.warehouse = http.HttpWarehouse(self._transport)

    def gateways(self) -> GatewayRouter:
        return GatewayRouter(
            risk=self.risk, payments=self.payments, carrier=self.carrier, mail=self.mail, warehouse=self.warehouse
        )

    def behave(self, **changes: object) -> None:
        """Change fields of the `Behavior`, like `PUT /control`."""
        processor = self.simulator.processor
        processor.behavior = Behavior.model_validate(vars(processor.behavior) | changes)

    def summary(self) -> dict[str, dict[str, int]]:
        """Return the totals of `GET /ledger/summary`."""
        totals: dict[str, dict[str, int]] = orjson.loads(self._transport.get("/ledger/summary").body)
        return totals


class InProcessTransport:
    """A fault that would break the connection raises `OutcomeUnknown`, as it does in `ConnectionPool`."""

    def __init__(self, simulator: EmbeddedSimulator) -> None:
        self._simulator = simulator

    def post(self, path: str, *, key: str, body: bytes, request_digest: str = "") -> HttpResponse:
        headers = {b"idempotency-key": key.encode(), b"content-type": b"application/json"}
        if request_digest:
            headers[b"request-digest"] = request_digest.encode()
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
