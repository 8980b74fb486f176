"""An outside world that says yes, and answers from the request alone: references and tracking numbers are made of the key.

It keeps no books, so any number of processes can have one each: where one has bought a label, another can hand the parcel over, and a
repeat hears the same wherever it is asked. What needs books (declines, limits, faults) is in `InProcessWorld`, for one process.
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

_AUTHORIZED_FOR = timedelta(days=7)
_LABEL = Money(amount=450, currency="EUR")


class StatelessWorld:
    """All services at once."""

    def outside(self) -> GatewayRouter:
        return GatewayRouter(risk=self, payments=self, carrier=self, mail=self, warehouse=self)

    def assess(self, request: AssessRisk) -> RiskVerdict:
        return RiskVerdict(decision="approve", score=0)

    def authorize(self, request: AuthorizePayment) -> PaymentAuthorized:
        expires_at = datetime.now(UTC) + _AUTHORIZED_FOR
        return PaymentAuthorized(reference=f"auth_{request.key}", amount=request.amount, expires_at=expires_at)

    def capture(self, request: CapturePayment) -> PaymentCaptured:
        return PaymentCaptured(reference=f"cap_{request.key}", amount=request.amount)

    def void(self, request: VoidPayment) -> PaymentVoided:
        return PaymentVoided(reference=f"void_{request.key}")

    def refund(self, request: RefundPayment) -> PaymentRefunded:
        return PaymentRefunded(reference=f"ref_{request.key}", amount=request.amount)

    def buy_label(self, request: BuyLabel) -> LabelBought:
        return LabelBought(tracking=f"trk_{request.key}", carrier="Swallow Express", cost=_LABEL)

    def refund_label(self, request: RefundLabel) -> LabelRefunded:
        return LabelRefunded(tracking=request.tracking)

    def hand_over(self, request: HandOverParcel) -> ParcelAccepted:
        return ParcelAccepted(scan_id=f"scan_{request.key}", at=datetime.now(UTC))

    def track(self, request: TrackParcel) -> ParcelStatus:
        """Parcels arrive at once."""
        return ParcelStatus(status="delivered", at=datetime.now(UTC))

    def pick(self, request: PickParcel) -> PickAccepted:
        return PickAccepted(reference=f"pick_{request.key}")

    def follow(self, request: FollowPick) -> PickStatus:
        """Parcels leave at once."""
        return PickStatus(status="shipped", at=datetime.now(UTC))

    def stand_down(self, request: StandDownPick) -> PickStoodDown:
        return PickStoodDown(reference=request.reference)

    def notify(self, request: NotifyCustomer) -> CustomerNotified:
        return CustomerNotified(message_id=f"msg_{request.key}")

    def inquire(self, request: Request) -> None:
        """Nothing is remembered. Whoever acts again then gets the answer that he would have got."""
