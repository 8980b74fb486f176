"""Fake external services that always succeed and store nothing.

A fake derives the IDs in its response from the request's idempotency key. A retry therefore gets the same IDs, even if
a different worker process sends it.

To simulate declined payments or service failures, use `InProcessServices` instead. That class works only within a
single process.
"""

from datetime import UTC, datetime, timedelta

from orderwright.domain.outside import (
    AssessRisk,
    AuthorizePayment,
    BuyLabel,
    CapturePayment,
    CustomerNotified,
    FollowPick,
    HandOverParcel,
    LabelBought,
    LabelRefunded,
    NotifyCustomer,
    ParcelAccepted,
    ParcelStatus,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentRefunded,
    PaymentVoided,
    PickAccepted,
    PickParcel,
    PickStatus,
    PickStoodDown,
    RefundLabel,
    RefundPayment,
    Request,
    RiskVerdict,
    StandDownPick,
    TrackParcel,
    VoidPayment,
)
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.router import GatewayRouter

_AUTHORIZATION_TTL = timedelta(days=7)
_LABEL_COST = Money(amount=450, currency="EUR")


class StatelessServices:
    """Implements every external service port."""

    def gateways(self) -> GatewayRouter:
        return GatewayRouter(risk=self, payments=self, carrier=self, mail=self, warehouse=self)

    def assess(self, request: AssessRisk) -> RiskVerdict:
        return RiskVerdict(decision="approve", score=0)

    def authorize(self, request: AuthorizePayment) -> PaymentAuthorized:
        expires_at = datetime.now(UTC) + _AUTHORIZATION_TTL
        return PaymentAuthorized(reference=f"auth_{request.key}", amount=request.amount, expires_at=expires_at)

    def capture(self, request: CapturePayment) -> PaymentCaptured:
        return PaymentCaptured(reference=f"cap_{request.key}", amount=request.amount)

    def void(self, request: VoidPayment) -> PaymentVoided:
        return PaymentVoided(reference=f"void_{request.key}")

    def refund(self, request: RefundPayment) -> PaymentRefunded:
        return PaymentRefunded(reference=f"ref_{request.key}", amount=request.amount)

    def buy_label(self, request: BuyLabel) -> LabelBought:
        return LabelBought(tracking=f"trk_{request.key}", carrier="Swallow Express", cost=_LABEL_COST)

    def refund_label(self, request: RefundLabel) -> LabelRefunded:
        return LabelRefunded(tracking=request.tracking)

    def hand_over(self, request: HandOverParcel) -> ParcelAccepted:
        return ParcelAccepted(scan_id=f"scan_{request.key}", at=datetime.now(UTC))

    def track(self, request: TrackParcel) -> ParcelStatus:
        """Report every parcel as delivered."""
        return ParcelStatus(status="delivered", at=datetime.now(UTC))

    def pick(self, request: PickParcel) -> PickAccepted:
        return PickAccepted(reference=f"pick_{request.key}")

    def follow(self, request: FollowPick) -> PickStatus:
        """Report every pick as shipped."""
        return PickStatus(status="shipped", at=datetime.now(UTC))

    def stand_down(self, request: StandDownPick) -> PickStoodDown:
        return PickStoodDown(reference=request.reference)

    def notify(self, request: NotifyCustomer) -> CustomerNotified:
        return CustomerNotified(message_id=f"msg_{request.key}")

    def inquire(self, request: Request) -> None:
        """Report the key as unknown. The caller then repeats the request and gets an equivalent response."""
