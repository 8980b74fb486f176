"""Fake external services, such as the payment gateway and carrier, that run in this process without a network."""

from collections.abc import Callable
from datetime import UTC, datetime

import orjson

from orderwright.infrastructure.gateways import http
from orderwright.infrastructure.gateways.inprocess.transport import InProcessTransport
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator.embedded import EmbeddedSimulator
from orderwright.infrastructure.simulator.settings import Behavior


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
