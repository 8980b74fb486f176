"""Fake external services, such as the payment gateway and carrier, that need no network.

`InProcessServices` simulates realistic behavior, including declined payments and failures. `StatelessServices` always
succeeds, so that benchmarks measure only Orderwright's own overhead.

A stateless fake derives the IDs in its response from the request's idempotency key. A retry therefore gets the same
IDs, even if a different worker process sends it. `InProcessServices` works only within a single process.
"""

import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta

import orjson

from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways import http
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.router import GatewayRouter
from orderwright.infrastructure.simulator.router import Request
from orderwright.infrastructure.simulator.server import EmbeddedSimulator
from orderwright.infrastructure.simulator.settings import Behavior

_CONNECTION_FAULTS = frozenset({"drop_before", "drop_after", "reset", "garbage", "drip", "huge"})

_AUTHORIZATION_TTL = timedelta(days=7)
_LABEL_COST = Money(amount=450, currency="EUR")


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

    def post(self, path: str, *, key: str, body: bytes, headers: Mapping[str, str] | None = None) -> HttpResponse:
        all_headers = {"idempotency-key": key, "content-type": "application/json", **(headers or {})}
        encoded = {name.encode(): value.encode() for name, value in all_headers.items()}
        return self._exchange(Request(method="POST", path=path, headers=encoded, body=body))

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


class StatelessServices:
    """Implements every external service port, and stores nothing."""

    def gateways(self) -> GatewayRouter:
        return GatewayRouter(risk=self, payments=self, carrier=self, mail=self, warehouse=self)

    def assess(self, request: outside.AssessRisk) -> outside.RiskVerdict:
        return outside.RiskVerdict(decision="approve", score=0)

    def authorize(self, request: outside.AuthorizePayment) -> outside.PaymentAuthorized:
        expires_at = datetime.now(UTC) + _AUTHORIZATION_TTL
        return outside.PaymentAuthorized(reference=f"auth_{request.key}", amount=request.amount, expires_at=expires_at)

    def capture(self, request: outside.CapturePayment) -> outside.PaymentCaptured:
        return outside.PaymentCaptured(reference=f"cap_{request.key}", amount=request.amount)

    def void(self, request: outside.VoidPayment) -> outside.PaymentVoided:
        return outside.PaymentVoided(reference=f"void_{request.key}")

    def refund(self, request: outside.RefundPayment) -> outside.PaymentRefunded:
        return outside.PaymentRefunded(reference=f"ref_{request.key}", amount=request.amount)

    def buy_label(self, request: outside.BuyLabel) -> outside.LabelBought:
        return outside.LabelBought(tracking=f"trk_{request.key}", carrier="Swallow Express", cost=_LABEL_COST)

    def refund_label(self, request: outside.RefundLabel) -> outside.LabelRefunded:
        return outside.LabelRefunded(tracking=request.tracking)

    def hand_over(self, request: outside.HandOverParcel) -> outside.ParcelAccepted:
        return outside.ParcelAccepted(scan_id=f"scan_{request.key}", at=datetime.now(UTC))

    def track(self, request: outside.TrackParcel) -> outside.ParcelStatus:
        """Report every parcel as delivered."""
        return outside.ParcelStatus(status="delivered", at=datetime.now(UTC))

    def pick(self, request: outside.PickParcel) -> outside.PickAccepted:
        return outside.PickAccepted(reference=f"pick_{request.key}")

    def follow(self, request: outside.FollowPick) -> outside.PickStatus:
        """Report every pick as shipped."""
        return outside.PickStatus(status="shipped", at=datetime.now(UTC))

    def stand_down(self, request: outside.StandDownPick) -> outside.PickStoodDown:
        return outside.PickStoodDown(reference=request.reference)

    def notify(self, request: outside.NotifyCustomer) -> outside.CustomerNotified:
        return outside.CustomerNotified(message_id=f"msg_{request.key}")

    def inquire(self, request: outside.Request) -> None:
        """Report the key as unknown. The caller then repeats the request and gets an equivalent response."""
