"""Request parameter models of the fake Stripe server. Like Stripe, the server rejects unknown parameters."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, StringConstraints, ValidationError

from orderwright.infrastructure.simulator.stripe.errors import ApiError, invalid_request

Metadata = dict[
    Annotated[str, StringConstraints(max_length=40)],
    Annotated[str, StringConstraints(max_length=500)],
]
Amount = Annotated[int, Field(gt=0, lt=10**12)]
CaptureMethod = Literal["automatic", "automatic_async", "manual"]


class Body(BaseModel):
    """The parameters that every request accepts."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    expand: list[str] = []


class Created(BaseModel):
    """A list filter on the creation time (Unix seconds)."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    gt: int = -1
    gte: int = 0
    lt: int = 2**63
    lte: int = 2**63

    def includes(self, created: int) -> bool:
        return self.gt < created < self.lt and self.gte <= created <= self.lte


class Page(Body):
    limit: Annotated[int, Field(ge=1, le=100)] = 10
    starting_after: str | None = None
    ending_before: str | None = None
    created: Created = Created()


class ListIntents(Page):
    customer: str | None = None


class ListChargesOrSessions(Page):
    customer: str | None = None
    payment_intent: str | None = None


class ListRefundsOrDisputes(Page):
    charge: str | None = None
    payment_intent: str | None = None


class ListInvoicePayments(Page):
    invoice: str | None = None


class ListEvents(Page):
    type: str | None = None
    types: Annotated[list[str], Field(max_length=20)] = []


class Tax(BaseModel):
    total_tax_amount: int = 0


class Shipping(BaseModel):
    amount: int = 0


class LineItem(BaseModel):
    product_name: str
    unit_cost: int
    quantity: int
    discount_amount: int = 0
    tax: Tax = Tax()

    @property
    def total(self) -> int:
        return self.unit_cost * self.quantity - self.discount_amount + self.tax.total_tax_amount


class AmountDetails(BaseModel):
    """The line items of a payment, and its other parts. An empty string unsets a part."""

    line_items: list[LineItem] | Literal[""] = ""
    tax: Tax | Literal[""] = ""
    shipping: Shipping | Literal[""] = ""
    discount_amount: int | Literal[""] = ""
    enforce_arithmetic_validation: bool = True

    def amounts(self) -> dict[str, int]:
        """Return what each part that the request names adds to the total."""
        amounts = {
            "line_items": sum(item.total for item in self.line_items or ()),
            "tax": self.tax.total_tax_amount if self.tax else 0,
            "shipping": self.shipping.amount if self.shipping else 0,
            "discount_amount": -(self.discount_amount or 0),
        }
        return {name: amount for name, amount in amounts.items() if name in self.model_fields_set}


class CreateIntent(Body):
    amount: Amount
    amount_details: AmountDetails = AmountDetails()
    currency: Annotated[str, StringConstraints(pattern="^[a-z]{3}$")]
    customer: str | None = None
    payment_method: str | None = None
    capture_method: CaptureMethod = "automatic"
    confirm: bool = False
    off_session: bool = False
    error_on_requires_action: bool = False
    allowed_payment_method_types: list[str] = []
    automatic_payment_methods: dict[str, str] = {}
    payment_method_options: dict[str, dict[str, str]] = {}
    setup_future_usage: Literal["off_session", "on_session"] | None = None
    return_url: str | None = None
    description: str | None = None
    metadata: Metadata = {}


class UpdateIntent(Body):
    description: str | None = None
    metadata: Metadata = {}


class ConfirmIntent(Body):
    payment_method: str | None = None
    return_url: str | None = None


class CaptureIntent(Body):
    amount_to_capture: Annotated[int, Field(ge=0)] | None = None
    amount_details: AmountDetails = AmountDetails()
    final_capture: bool = True
    metadata: Metadata = {}


class CancelIntent(Body):
    cancellation_reason: Literal["abandoned", "duplicate", "fraudulent", "requested_by_customer"] | None = None


class CreateRefund(Body):
    payment_intent: str | None = None
    charge: str | None = None
    amount: Amount | None = None
    reason: Literal["duplicate", "fraudulent", "requested_by_customer"] | None = None
    metadata: Metadata = {}


class Evidence(BaseModel):
    uncategorized_text: str = ""


class UpdateDispute(Body):
    """Evidence that the shop submits for a dispute."""

    evidence: Evidence = Evidence()


class Price(BaseModel):
    currency: str
    unit_amount: Amount


class Item(BaseModel):
    price_data: Price
    quantity: Annotated[int, Field(gt=0)] = 1


class IntentData(BaseModel):
    capture_method: CaptureMethod = "automatic"
    setup_future_usage: Literal["off_session", "on_session"] | None = None
    metadata: Metadata = {}


class SubscriptionData(BaseModel):
    trial_period_days: Annotated[int, Field(ge=0)] = 0


class CreateSession(Body):
    mode: Literal["payment", "subscription"]
    line_items: Annotated[list[Item], Field(min_length=1)]
    payment_intent_data: IntentData = IntentData()
    payment_method_options: dict[str, dict[str, str]] = {}
    subscription_data: SubscriptionData = SubscriptionData()
    client_reference_id: str | None = None
    customer: str | None = None
    success_url: str | None = None
    cancel_url: str | None = None
    metadata: Metadata = {}


class UpdateSession(Body):
    metadata: Metadata = {}


class CreateCustomer(Body):
    email: str | None = None
    name: str | None = None
    metadata: Metadata = {}


class Attach(Body):
    customer: str


class BankAction(Body):
    """Parameters of the `/bank` control endpoint."""

    status: str = "needs_response"
    amount: Amount | None = None
    case_type: str | None = None


def to_api_error(error: ValidationError, form: dict[str, Any]) -> ApiError:
    """Convert the first validation error to a Stripe error. It is not replayed, because execution never started."""
    first = error.errors(include_url=False, include_input=False, include_context=False)[0]
    param = "".join([f"[{part}]" if number else str(part) for number, part in enumerate(first["loc"])])
    if "payment_method_types" in form:
        return invalid_request(
            "payment_method_types is no longer supported; use allowed_payment_method_types",
            code="payment_method_types_no_longer_supported",
            param="payment_method_types",
            replayable=False,
        )
    code = {"extra_forbidden": "parameter_unknown", "missing": "parameter_missing"}.get(first["type"])
    return invalid_request(f"{param}: {first['msg']}", code=code or "parameter_invalid", param=param, replayable=False)
