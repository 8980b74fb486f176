"""The port `PaymentGateway` on Stripe."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Literal, assert_never

from orderwright.application.ports.webhooks import PaymentStatus, WebhookEvent
from orderwright.domain.errors import Misconfigured
from orderwright.domain.outside import (
    AuthorizePayment,
    CapturePayment,
    PaymentAnswer,
    PaymentCaptured,
    PaymentRefunded,
    PaymentRequest,
    PaymentVoided,
    Pending,
    RefundPayment,
    Refused,
    VoidPayment,
)
from orderwright.infrastructure.gateways.stripe import capture, refund, void, webhook_events
from orderwright.infrastructure.gateways.stripe.checkout_payments import CheckoutPayments
from orderwright.infrastructure.gateways.stripe.classify import KeyRefused
from orderwright.infrastructure.gateways.stripe.client import Client
from orderwright.infrastructure.gateways.stripe.intent_status import Authorization
from orderwright.infrastructure.gateways.stripe.objects import Mention, Page
from orderwright.infrastructure.gateways.stripe.payment_token import Stored, means_of
from orderwright.infrastructure.gateways.stripe.saved_payment_methods import SavedPaymentMethods

API = "https://api.stripe.com"


def _now() -> datetime:
    return datetime.now(UTC)


class StripeGateway:
    """Safe for use by many threads."""

    def __init__(self, client: Client, *, now: Callable[[], datetime] = _now) -> None:
        self._client = client
        self._handed_over = CheckoutPayments(client, now)
        self._stored = SavedPaymentMethods(client, now)

    def authorize(self, request: AuthorizePayment) -> Authorization:
        means = means_of(request.token)
        if isinstance(means, Stored):
            return self._stored.charge(request, means)
        return self._handed_over.accept(request, means, self._stored.charge)

    def capture(self, request: CapturePayment) -> PaymentCaptured | Refused | Pending:
        return capture.capture(self._client, request)

    def void(self, request: VoidPayment) -> PaymentVoided | Refused | Pending:
        return void.void(self._client, request)

    def refund(self, request: RefundPayment) -> PaymentRefunded | Refused | Pending:
        return refund.refund(self._client, request)

    def inquire(self, request: PaymentRequest) -> PaymentAnswer | None:
        """By what the request has left at Stripe, which knows no look-up by key. It may be asked for as long as Stripe keeps the payment."""
        match request:
            case AuthorizePayment():
                return self._inquire_authorization(request)
            case CapturePayment():
                return capture.find(self._client, request)
            case VoidPayment():
                return void.find(self._client, request)
            case RefundPayment():
                return refund.find(self._client, request)
            case _:
                assert_never(request)

    def look_again(self, hint: WebhookEvent) -> PaymentStatus:
        """What a hint of Stripe's was about, as it is now."""
        return webhook_events.look_again(self._client, hint)

    def check(self) -> Literal["live", "test"]:
        """The mode of the secret key. Raises `Misconfigured` if Stripe refuses it, `Transient` if Stripe cannot be asked."""
        try:
            self._client.find("payment_intents", Page[Mention], {"limit": 1})
        except KeyRefused as error:
            raise Misconfigured(f"Stripe refuses the secret key: {error.reason}") from None
        return "live" if self._client.is_live else "test"

    def close(self) -> None:
        self._client.close()

    def _inquire_authorization(self, request: AuthorizePayment) -> Authorization | None:
        """To look at what was handed over changes nothing, so it is looked at again."""
        means = means_of(request.token)
        if isinstance(means, Stored):
            return self._stored.find(request, means)
        return self._handed_over.accept(request, means, self._stored.find)


def stripe_gateway(secret_key: str, *, base_url: str = API, threads: int, deadline_s: float) -> StripeGateway:
    """`deadline_s` bounds each call of Stripe; an operation makes up to three, an inquiry up to four. 0 threads: one caller makes them all.

    Raises `Misconfigured` for what is no secret key.
    """
    return StripeGateway(Client(secret_key, base_url=base_url, threads=max(1, threads), deadline_s=deadline_s))
