"""Fake external services that always succeed and store nothing.

A fake derives the IDs in its response from the request's idempotency key. A retry therefore gets the same IDs, even if
a different worker process sends it.

To simulate declined payments or service failures, use `InProcessServices` instead. That class works only within a
single process.
"""

from datetime import UTC, datetime, timedelta

from orderwright.domain import outside
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.router import GatewayRouter

_AUTHORIZATION_TTL = timedelta(days=7)
_LABEL_COST = Money(amount=450, currency="EUR")


class StatelessServices:
    """Implements every external service port."""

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
