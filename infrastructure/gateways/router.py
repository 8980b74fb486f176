"""The whole outside world as one object: a request finds its port by its type.

After an unknown outcome the caller asks to inquire first. Only what changes something and can be asked about is inquired; a read is
simply read again, and a doubled mail is told apart by its key at the receiver.
"""

from collections.abc import Callable
from dataclasses import dataclass
from inspect import signature
from typing import Any, assert_never

from orderwright.domain.errors import Incident, KeyExpired
from orderwright.domain.outside import (
    NOT_OFFERED,
    Answer,
    AssessRisk,
    AuthorizePayment,
    BuyLabel,
    CapturePayment,
    Carrier,
    FollowPick,
    HandOverParcel,
    LabelBought,
    LabelRefunded,
    Notifier,
    NotifyCustomer,
    ParcelAccepted,
    ParcelRequest,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentDeclined,
    PaymentGateway,
    PaymentRefunded,
    PaymentRequest,
    PaymentVoided,
    Pending,
    PickAccepted,
    PickParcel,
    PickRequest,
    PickShort,
    PickStoodDown,
    RefundLabel,
    RefundPayment,
    Refused,
    Request,
    RiskAssessor,
    StandDownPick,
    TrackParcel,
    VoidPayment,
    Warehouse,
)

_REPEATABLE = (AssessRisk, NotifyCustomer, TrackParcel, FollowPick)
_FITTING: dict[type[Request], tuple[type[Answer], ...]] = {
    AuthorizePayment: (PaymentAuthorized, PaymentCaptured, PaymentDeclined, Pending),
    CapturePayment: (PaymentCaptured, Refused, Pending),
    VoidPayment: (PaymentVoided, Refused, Pending),
    RefundPayment: (PaymentRefunded, Refused, Pending),
    BuyLabel: (LabelBought, Refused, Pending),
    RefundLabel: (LabelRefunded, Refused, Pending),
    HandOverParcel: (ParcelAccepted, Refused, Pending),
    PickParcel: (PickAccepted, PickShort, Refused, Pending),
    StandDownPick: (PickStoodDown, Refused, Pending),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayRouter:
    """The ports together; `closing` is called by `close`, which may be called again. Not every shop has a warehouse that can be asked.

    `by_channel`: the services, by their names in the settings, that are asked over a `Channel` and nothing else. One thread can make all their calls.
    """

    risk: RiskAssessor
    payments: PaymentGateway
    carrier: Carrier
    mail: Notifier
    warehouse: Warehouse | None = None
    closing: tuple[Callable[[], None], ...] = ()
    by_channel: frozenset[str] = frozenset()

    def call(
        self,
        request: Request,
        *,
        inquire_first: bool,
        act: bool = True,
        before_acting: Callable[[], object] = lambda: None,
    ) -> Answer:
        """Without `act` it is only asked what became of the request: `KeyExpired` if nothing is known. A failed inquiry never acts.

        `before_acting` may raise: an inquiry can take long, and what was allowed before it may be so no more.
        """
        known = self.inquire(request) if inquire_first or not act else None
        if known is not None:
            return known
        before_acting()
        if act or isinstance(request, _REPEATABLE):
            return self._call(request)
        raise KeyExpired(
            f"nothing is known of key {request.key}: it never happened, or it happened and the key is forgotten"
        )

    def inquire(self, request: Request) -> Answer | None:
        """What became of the request. None may also mean that its key was forgotten."""
        match request:
            case AuthorizePayment() | CapturePayment() | VoidPayment() | RefundPayment():
                return _fitting(request, self.payments.inquire(_asked(self.payments, request)))
            case BuyLabel() | RefundLabel() | HandOverParcel():
                return _fitting(request, self.carrier.inquire(_asked(self.carrier, request)))
            case PickParcel() | StandDownPick():
                return _fitting(request, self._warehouse().inquire(request))
            case AssessRisk() | NotifyCustomer() | TrackParcel() | FollowPick():
                return None
            case _:
                assert_never(request)

    def close(self) -> None:
        for close in self.closing:
            close()

    def _call(self, request: Request) -> Answer:
        match request:
            case AuthorizePayment() | CapturePayment() | VoidPayment() | RefundPayment():
                return self._pay(request)
            case BuyLabel() | RefundLabel() | HandOverParcel() | TrackParcel():
                return self._ship(request)
            case PickParcel() | StandDownPick() | FollowPick():
                return self._pick(request)
            case AssessRisk():
                return self.risk.assess(request)
            case NotifyCustomer():
                return self.mail.notify(request)
            case _:
                assert_never(request)

    def _pay(self, request: PaymentRequest) -> Answer:
        match request:
            case AuthorizePayment():
                return self.payments.authorize(request)
            case CapturePayment():
                return self.payments.capture(request)
            case VoidPayment():
                return self.payments.void(request)
            case RefundPayment():
                refund = getattr(self.payments, "refund", None)  # an adapter for the first release has none
                return refund(request) if refund else Refused(code=NOT_OFFERED)
            case _:
                assert_never(request)

    def _ship(self, request: ParcelRequest | TrackParcel) -> Answer:
        match request:
            case BuyLabel():
                return self.carrier.buy_label(request)
            case RefundLabel():
                return self.carrier.refund_label(request)
            case HandOverParcel():
                return self.carrier.hand_over(request)
            case TrackParcel():
                return self.carrier.track(request)
            case _:
                assert_never(request)

    def _pick(self, request: PickRequest | FollowPick) -> Answer:
        match request:
            case PickParcel():
                return self._warehouse().pick(request)
            case StandDownPick():
                return self._warehouse().stand_down(request)
            case FollowPick():
                return self._warehouse().follow(request)
            case _:
                assert_never(request)

    def _warehouse(self) -> Warehouse:
        if self.warehouse is None:
            raise RuntimeError("a warehouse was asked, and this outside world was made without one")
        return self.warehouse


def _asked(port: Any, request: Any) -> Any:  # noqa: ANN401 - any port that can be asked
    """What it is asked by: the request, or in an adapter that was written for the first release its key."""
    return request.key if "key" in signature(port.inquire).parameters else request


def _fitting(request: PaymentRequest | ParcelRequest | PickRequest, known: Answer | None) -> Answer | None:
    """A key that turns out to belong to another kind of operation is a mix-up that nobody may build on."""
    if known is None or isinstance(known, _FITTING[type(request)]):
        return known
    raise Incident(f"key {request.key} of {type(request).__name__} is known outside as {type(known).__name__}")
