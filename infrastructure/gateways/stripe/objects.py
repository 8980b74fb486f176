"""Pydantic models for Stripe's API responses. The models reject values of the wrong type and ignore unknown fields."""

import re
from typing import Annotated, Generic, Literal, TypeVar

from pydantic import AfterValidator, BeforeValidator, Field

from orderwright.domain import outside_text
from orderwright.domain.redaction import redact_repr
from orderwright.infrastructure.gateways.card_number_masking import mask_card_numbers, reject_card_number
from orderwright.infrastructure.gateways.responses import Amount, ResponseModel

KEY_PREFIXES = ("sk_live_", "rk_live_", "sk_test_", "rk_test_", "rkcs_test_")
"""The prefixes of the secret keys that are accepted and redacted. `stripe sandbox create` issues the last kind."""
KEY_PREFIX_PATTERN = f"(?:{'|'.join(KEY_PREFIXES)})"

_KEY_IN_TEXT = re.compile(KEY_PREFIX_PATTERN + r"[^\s'\"]+")


def _redact_keys(text: str) -> str:
    """Redact secret keys that a server may have echoed."""
    return _KEY_IN_TEXT.sub("(a secret key)", text)


Id = Annotated[str, Field(min_length=1, max_length=255), AfterValidator(reject_card_number)]
Code = Annotated[str, Field(max_length=200), AfterValidator(mask_card_numbers), AfterValidator(_redact_keys)]
Message = Annotated[str, Field(max_length=10_000), AfterValidator(mask_card_numbers), AfterValidator(_redact_keys)]
Metadata = Annotated[dict[str, str], BeforeValidator(lambda value: {} if value is None else value)]
Timestamp = Annotated[int, Field(ge=0, le=10**11)]
"""Unix time in seconds."""


class Resource(ResponseModel):
    """A Stripe object with an ID."""

    id: Id


T = TypeVar("T", bound=Resource)


class Problem(ResponseModel):
    """Stripe's error object (/api/errors). `param` names the invalid parameter."""

    type: Code
    code: Code | None = None
    decline_code: Code | None = None
    advice_code: Code | None = None
    param: Code | None = None
    message: Message | None = None

    @property
    def reason(self) -> str:
        """The most specific error code available."""
        return self.decline_code or self.code or self.type

    def describe(self) -> str:
        """Return the reason and the start of Stripe's message, which is marked as text from outside."""
        return f"{self.reason}: {outside_text.quote(self.message[:300])}" if self.message else self.reason


class ErrorResponse(ResponseModel):
    """The body of an error response."""

    error: Problem


class Feature(ResponseModel):
    status: Code


class Card(ResponseModel):
    capture_before: Timestamp | None = None
    multicapture: Feature | None = None


class PaymentMethodDetails(ResponseModel):
    type: Code = "card"
    card: Card | None = None


class Charge(Resource):
    amount_refunded: Amount = 0
    disputed: bool = False
    created: Timestamp
    payment_method_details: PaymentMethodDetails | None = None

    @property
    def card(self) -> Card:
        """The card details, which are empty for other payment methods."""
        return (self.payment_method_details and self.payment_method_details.card) or Card()

    @property
    def supports_multicapture(self) -> bool:
        """Whether multicapture is available. Stripe reports it per charge, not per account (/payments/multicapture)."""
        multicapture = self.card.multicapture
        return multicapture is not None and multicapture.status == "available"


class CardOptions(ResponseModel):
    setup_future_usage: Code | None = None


class PaymentMethodOptions(ResponseModel):
    card: CardOptions | None = None


@redact_repr("customer", "payment_method")
class Intent(Resource):
    """A PaymentIntent retrieved with `expand[]=latest_charge`."""

    status: Literal[
        "requires_payment_method",
        "requires_confirmation",
        "requires_action",
        "processing",
        "requires_capture",
        "canceled",
        "succeeded",
    ]
    created: Timestamp
    currency: Code
    amount: Amount
    amount_capturable: Amount = 0
    amount_received: Amount = 0
    cancellation_reason: Code | None = None
    customer: Id | None = None
    payment_method: Id | None = None
    payment_method_options: PaymentMethodOptions | None = None
    setup_future_usage: Code | None = None
    metadata: Metadata = Field(default_factory=dict)
    last_payment_error: Problem | None = None
    latest_charge: Charge | None = None
    review: Id | None = None

    @property
    def supports_multicapture(self) -> bool:
        return self.latest_charge is not None and self.latest_charge.supports_multicapture


class IntentSummary(Resource):
    """A PaymentIntent in a list, with only the fields needed to identify it."""

    metadata: Metadata = Field(default_factory=dict)


class Session(Resource):
    """A checkout session."""

    status: Code | None = None
    currency: Code | None = None
    payment_intent: Id | None = None
    invoice: Id | None = None
    payment_status: Code | None = None
    created: Timestamp
    metadata: Metadata = Field(default_factory=dict)


class InvoicePaymentSource(ResponseModel):
    payment_intent: Id | None = None


class InvoicePayment(Resource):
    status: Code
    payment: InvoicePaymentSource


class Review(Resource):
    open: bool
    opened_reason: Code
    reason: Code


class FraudWarning(Resource):
    actionable: bool
    fraud_type: Code


class BalanceTransaction(Resource):
    reporting_category: Code


class Refund(Resource):
    status: Code | None
    amount: Amount
    currency: Code
    created: Timestamp = 0
    balance_transaction: Id | None = None
    failure_reason: Code | None = None
    payment_intent: Id | None = None
    metadata: Metadata = Field(default_factory=dict)

    @property
    def failure(self) -> str:
        """The reason why the refund failed, or an empty string if it has not failed."""
        return (self.failure_reason or self.status) if self.status in {"failed", "canceled"} else ""


class DisputedCard(ResponseModel):
    case_type: Code | None = None


class DisputedMethod(ResponseModel):
    card: DisputedCard | None = None


class Dispute(Resource):
    status: Code
    created: Timestamp = 0
    payment_method_details: DisputedMethod | None = None
    reason: Code
    amount: Amount
    currency: Code


class Page(ResponseModel, Generic[T]):
    data: list[T]
    has_more: bool
