"""The payment gateway adapter for Stripe: authorize, capture, void, refund and look up payments."""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Literal, assert_never

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent
from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.domain import outside
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.gateways.stripe import call_history, payment_state, settlement, webhook_events
from orderwright.infrastructure.gateways.stripe.authorization import Authorizer
from orderwright.infrastructure.gateways.stripe.client import Client, KeyRefused
from orderwright.infrastructure.gateways.stripe.intent_status import Authorization
from orderwright.infrastructure.gateways.stripe.objects import IntentSummary, Page, Resource
from orderwright.infrastructure.gateways.stripe.payment_listing import StripePaymentListing
from orderwright.infrastructure.gateways.stripe.sandbox import StripeSandbox

API = "https://api.stripe.com"
_REQUIRED_READS = {
    "payment_intents": "payment intents",
    "charges": "charges",
    "refunds": "refunds",
    "disputes": "disputes",
    "events": "events",
    "checkout/sessions": "checkout sessions",
}
_OPTIONAL_READS = {
    "reviews": "reviews (an approval may not release the order)",
    payment_state.WARNINGS_PATH: "early fraud warnings (they do not stop the goods)",
    "invoice_payments": "invoices (orders from subscription Checkout Sessions are held)",
    "balance_transactions": "the balance (the released rest of a partial capture by other code can count as a refund)",
}


class StripeGateway:
    """Thread-safe payment gateway backed by Stripe."""

    def __init__(
        self, client: Client, *, now: Callable[[], datetime] = lambda: datetime.now(UTC), multicapture: bool = True
    ) -> None:
        self._client = client
        self._now = now
        self.listing = StripePaymentListing(client)
        self.sandbox = StripeSandbox(client, now, multicapture=multicapture)
        self._authorizer = Authorizer(client, now, multicapture=multicapture)

    def authorize(self, request: outside.AuthorizePayment) -> Authorization:
        return self._authorizer.authorize(request)

    def capture(self, request: outside.CapturePayment) -> outside.PaymentCaptured | outside.Refused | outside.Pending:
        rejection = self._client.installation.reject_shared(request)
        return rejection or settlement.capture(self._client, request, self._now())

    def void(self, request: outside.VoidPayment) -> outside.PaymentVoided | outside.Refused | outside.Pending:
        return self._client.installation.reject_shared(request) or settlement.void(self._client, request)

    def refund(self, request: outside.RefundPayment) -> outside.PaymentRefunded | outside.Refused | outside.Pending:
        return self._client.installation.reject_shared(request) or settlement.refund(self._client, request)

    def inquire(self, request: outside.PaymentRequest) -> outside.PaymentAnswer | None:
        """Look up the outcome of a request from object state and metadata; Stripe has no lookup by idempotency key.

        This works for as long as Stripe retains the payment.
        """
        match request:
            case outside.AuthorizePayment():
                return self._authorizer.find(request)
            case outside.CapturePayment():
                return settlement.find_capture(self._client, request, self._now())
            case outside.VoidPayment():
                return settlement.find_void(self._client, request)
            case outside.RefundPayment():
                return settlement.find_refund(self._client, request)
            case _:
                assert_never(request)

    def read_payment(self, order_id: str, reference: str) -> outside.PaymentState | None:
        return payment_state.read(self._client, order_id, reference, self._now())

    def list_calls(self, since: datetime) -> Iterator[outside.ListedCall]:
        return call_history.list_calls(self._client, since)

    def calls_of(self, request: outside.FindLostCalls) -> Iterator[outside.LostCall]:
        return call_history.calls_of(self._client, request, self._now())

    def list_events(self, since: datetime) -> Iterator[tuple[datetime, WebhookEvent]]:
        """List the events that webhooks would deliver, with their creation times."""
        return webhook_events.list_events(self._client, since)

    def find_order(self, webhook: WebhookEvent) -> str:
        """Return the encoded ID of the order that an event refers to, or "" if there is none."""
        return webhook_events.find_order(self._client, webhook)

    def mode(self) -> Literal["live", "test"]:
        """Return the secret key's mode. Raise `Misconfigured` if it is rejected, `Transient` if Stripe is down."""
        try:
            self._client.find("payment_intents", Page[IntentSummary], {"limit": 1})
        except KeyRefused as error:
            raise Misconfigured(f"Stripe rejected the secret key: {error.reason}") from None
        return "live" if self._client.is_live else "test"

    def check_permissions(self) -> str:
        """Try each kind of read, and describe those that a restricted key lacks although orders continue without them.

        Raise `Misconfigured`, naming the resources, if the key lacks a required one.
        """
        if problem := self._denied_reads(_REQUIRED_READS):
            advice = "open the API keys page of the Stripe Dashboard and give the key access to these resources"
            raise Misconfigured(f"{problem}: {advice}")
        return self._denied_reads(_OPTIONAL_READS)

    def close(self) -> None:
        self._client.close()

    def _denied_reads(self, reads: Mapping[str, str]) -> str:
        denied = []
        for path, name in reads.items():
            try:
                self._client.find(path, Page[Resource], {"limit": 1})
            except KeyRefused:
                denied.append(name)
        return f"the Stripe key cannot read {', '.join(denied)}" if denied else ""


def stripe_gateway(
    secret_key: str,
    *,
    base_url: str = API,
    threads: int,
    deadline_s: float,
    bindings: PaymentBindings | None = None,
    multicapture: bool = True,
) -> StripeGateway:
    """Create a Stripe gateway. Raise `Misconfigured` if the secret key is malformed.

    `deadline_s` applies to each API call; an operation makes up to six and a status lookup up to five. `threads=0`
    means a single caller. `multicapture` is the setting `stripe_multicapture`.
    """
    return StripeGateway(
        Client(secret_key, base_url=base_url, threads=max(1, threads), deadline_s=deadline_s, bindings=bindings),
        multicapture=multicapture,
    )
