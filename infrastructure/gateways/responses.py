"""The answers of a service that speaks our protocol, as pydantic models: what they must look like to be believed.

Answers are parsed from bytes, strictly, unknown fields ignored; a union is told apart by its `result`. An answer that does not parse
is no answer: it says nothing about what was done.
"""

from datetime import timedelta
from typing import Annotated, Literal

from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, Field, TypeAdapter

from orderwright.domain import keys, outside
from orderwright.domain.payment import Operation
from orderwright.domain.reconciliation.ledgers import Movement
from orderwright.domain.values import Money, Units
from orderwright.infrastructure.gateways.card_numbers import no_card_number, without_card_numbers
from orderwright.infrastructure.gateways.connection_pool import LONGEST_KEY

Text = Annotated[str, Field(min_length=1, max_length=200), AfterValidator(no_card_number)]
Number = Annotated[str, Field(min_length=1, max_length=200)]
"""What carriers and mail services call a thing. They never see a card, and a label that is paid for is not lost by a check digit."""
Key = Annotated[str, Field(min_length=1, max_length=LONGEST_KEY)]
"""An idempotency key of ours, as it comes back."""
Amount = Annotated[int, Field(ge=0, le=10**15)]
Currency = Annotated[str, Field(pattern=r"^[A-Z]{3}$")]
LONGEST_PAUSE_S = 366 * 86_400


class _Answer(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")


class _WithMoney(_Answer):
    amount: Amount
    currency: Currency

    @property
    def money(self) -> Money:
        return Money(amount=self.amount, currency=self.currency)


class Assessed(_Answer):
    result: Literal["assessed"]
    decision: Literal["approve", "review", "reject"]
    score: Annotated[int, Field(ge=0, le=100)]
    reasons: Annotated[list[Text], Field(max_length=50)]

    def meaning(self) -> outside.RiskVerdict:
        return outside.RiskVerdict(decision=self.decision, score=self.score, reasons=tuple(self.reasons))


class Authorized(_WithMoney):
    """`one_capture`, `one_use`: see `PaymentAuthorized`."""

    result: Literal["authorized"]
    reference: Text
    expires_at: AwareDatetime
    one_capture: bool = False
    one_use: bool = False

    def meaning(self) -> outside.PaymentAuthorized:
        return outside.PaymentAuthorized(
            reference=self.reference,
            amount=self.money,
            expires_at=self.expires_at,
            one_capture=self.one_capture,
            one_use=self.one_use,
        )


class Declined(_Answer):
    result: Literal["declined"]
    code: Text
    hard: bool

    def meaning(self) -> outside.PaymentDeclined:
        return outside.PaymentDeclined(code=self.code, hard=self.hard)


class Captured(_WithMoney):
    result: Literal["captured"]
    reference: Text

    def meaning(self) -> outside.PaymentCaptured:
        return outside.PaymentCaptured(reference=self.reference, amount=self.money)


class Voided(_Answer):
    result: Literal["voided"]
    reference: Text

    def meaning(self) -> outside.PaymentVoided:
        return outside.PaymentVoided(reference=self.reference)


class MoneyRefunded(_WithMoney):
    result: Literal["refunded"]
    reference: Text

    def meaning(self) -> outside.PaymentRefunded:
        return outside.PaymentRefunded(reference=self.reference, amount=self.money)


class Bought(_Answer):
    result: Literal["bought"]
    tracking: Number
    carrier: Text
    cost: Amount
    currency: Currency

    def meaning(self) -> outside.LabelBought:
        cost = Money(amount=self.cost, currency=self.currency)
        return outside.LabelBought(tracking=self.tracking, carrier=self.carrier, cost=cost)


class Refunded(_Answer):
    result: Literal["refunded"]
    tracking: Number

    def meaning(self) -> outside.LabelRefunded:
        return outside.LabelRefunded(tracking=self.tracking)


class Accepted(_Answer):
    result: Literal["accepted"]
    scan_id: Number
    at: AwareDatetime

    def meaning(self) -> outside.ParcelAccepted:
        return outside.ParcelAccepted(scan_id=self.scan_id, at=self.at)


class MissingUnits(_Answer):
    line: Annotated[int, Field(ge=0, le=10**9)]
    sku: Number
    quantity: Annotated[int, Field(gt=0, le=10**9)]

    def meaning(self) -> Units:
        return Units(line=self.line, sku=keys.encode_id(self.sku), quantity=self.quantity)


class _Short(_Answer):
    result: Literal["short"]
    missing: Annotated[list[MissingUnits], Field(min_length=1, max_length=10_000)]

    @property
    def units(self) -> tuple[Units, ...]:
        return tuple([some.meaning() for some in self.missing])


class PickAccepted(_Answer):
    result: Literal["accepted"]
    reference: Number

    def meaning(self) -> outside.PickAccepted:
        return outside.PickAccepted(reference=self.reference)


class PickShort(_Short):
    def meaning(self) -> outside.PickShort:
        return outside.PickShort(missing=self.units)


class PickStoodDown(_Answer):
    result: Literal["stood_down"]
    reference: Number

    def meaning(self) -> outside.PickStoodDown:
        return outside.PickStoodDown(reference=self.reference)


class Picking(_Answer):
    result: Literal["picking"]
    at: AwareDatetime

    def meaning(self) -> outside.PickStatus:
        return outside.PickStatus(status="picking", at=self.at)


class Shipped(_Answer):
    """`tracking` and `carrier` are empty if the parcel left with the label that came with the request."""

    result: Literal["shipped"]
    at: AwareDatetime
    tracking: Annotated[str, Field(max_length=200)] = ""
    carrier: Annotated[str, Field(max_length=200)] = ""

    def meaning(self) -> outside.PickStatus:
        return outside.PickStatus(status="shipped", at=self.at, tracking=self.tracking, carrier=self.carrier)


class FoundShort(_Short):
    """Somebody went to pick the units, and they were not there."""

    at: AwareDatetime

    def meaning(self) -> outside.PickStatus:
        return outside.PickStatus(status="short", at=self.at, missing=self.units)


class Tracked(_Answer):
    result: Literal["in_transit", "delivered", "lost", "returned"]
    at: AwareDatetime

    def meaning(self) -> outside.ParcelStatus:
        return outside.ParcelStatus(status=self.result, at=self.at)


class Sent(_Answer):
    result: Literal["sent"]
    message_id: Number

    def meaning(self) -> outside.CustomerNotified:
        return outside.CustomerNotified(message_id=self.message_id)


class Refused(_Answer):
    result: Literal["refused"]
    code: Text

    def meaning(self) -> outside.Refused:
        return outside.Refused(code=self.code)


class Pending(_Answer):
    """Asked for, and not decided yet."""

    result: Literal["pending"]
    reference: Text
    after_s: Annotated[float, Field(ge=0, le=LONGEST_PAUSE_S)]

    def meaning(self) -> outside.Pending:
        return outside.Pending(reference=self.reference, after=timedelta(seconds=self.after_s))


class PendingParcel(Pending):
    reference: Number


class Moved(_WithMoney):
    """A line of the payment gateway's books."""

    key: Key
    operation: Operation
    reference: Text
    at: AwareDatetime

    def meaning(self) -> Movement:
        return Movement(key=self.key, operation=self.operation, reference=self.reference, amount=self.money, at=self.at)


class Movements(_Answer):
    """A page of the books; `next` leads to the following one."""

    movements: Annotated[list[Moved], Field(max_length=10_000)]
    next: Annotated[str, Field(pattern=r"^[\x21-\x7e]{1,200}$")] | None


class Problem(_Answer):
    """The body of an answer with an error status."""

    error: Text
    message: Annotated[str, Field(max_length=10_000), AfterValidator(without_card_numbers)] = ""


class Health(_Answer):
    """That the service is there and takes us. In `test` mode nothing that it does moves money or goods; `orderwright services check` needs that word."""

    mode: Literal["test", "live"] | None = None


_Result = Field(discriminator="result")

ASSESSED = TypeAdapter(Assessed)
AUTHORIZED: TypeAdapter[Authorized | Captured | Declined | Pending] = TypeAdapter(
    Annotated[Authorized | Captured | Declined | Pending, _Result]
)
CAPTURED: TypeAdapter[Captured | Refused | Pending] = TypeAdapter(Annotated[Captured | Refused | Pending, _Result])
VOIDED: TypeAdapter[Voided | Refused | Pending] = TypeAdapter(Annotated[Voided | Refused | Pending, _Result])
MONEY_REFUNDED: TypeAdapter[MoneyRefunded | Refused | Pending] = TypeAdapter(
    Annotated[MoneyRefunded | Refused | Pending, _Result]
)
PAYMENT: TypeAdapter[Authorized | Declined | Captured | Voided | MoneyRefunded | Refused | Pending] = TypeAdapter(
    Annotated[Authorized | Declined | Captured | Voided | MoneyRefunded | Refused | Pending, _Result]
)
BOUGHT: TypeAdapter[Bought | Refused | PendingParcel] = TypeAdapter(
    Annotated[Bought | Refused | PendingParcel, _Result]
)
REFUNDED: TypeAdapter[Refunded | Refused | PendingParcel] = TypeAdapter(
    Annotated[Refunded | Refused | PendingParcel, _Result]
)
ACCEPTED: TypeAdapter[Accepted | Refused | PendingParcel] = TypeAdapter(
    Annotated[Accepted | Refused | PendingParcel, _Result]
)
PARCEL: TypeAdapter[Bought | Refunded | Accepted | Refused | PendingParcel] = TypeAdapter(
    Annotated[Bought | Refunded | Accepted | Refused | PendingParcel, _Result]
)
TRACKED = TypeAdapter(Tracked)
PICK_ASKED: TypeAdapter[PickAccepted | PickShort | Refused | PendingParcel] = TypeAdapter(
    Annotated[PickAccepted | PickShort | Refused | PendingParcel, _Result]
)
STOOD_DOWN: TypeAdapter[PickStoodDown | Refused | PendingParcel] = TypeAdapter(
    Annotated[PickStoodDown | Refused | PendingParcel, _Result]
)
PICK: TypeAdapter[PickAccepted | PickShort | PickStoodDown | Refused | PendingParcel] = TypeAdapter(
    Annotated[PickAccepted | PickShort | PickStoodDown | Refused | PendingParcel, _Result]
)
PICK_FOLLOWED: TypeAdapter[Picking | Shipped | FoundShort] = TypeAdapter(
    Annotated[Picking | Shipped | FoundShort, _Result]
)
MOVED = TypeAdapter(Moved)
MOVEMENTS = TypeAdapter(Movements)
SENT: TypeAdapter[Sent | Refused] = TypeAdapter(Annotated[Sent | Refused, _Result])
