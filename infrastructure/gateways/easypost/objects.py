"""Pydantic models for EasyPost's API responses. The models define only the fields that Orderwright uses."""

from decimal import ROUND_HALF_UP, Decimal
from typing import Annotated

from pydantic import AwareDatetime, Field, JsonValue

from orderwright.domain.currencies import DECIMAL_CONTEXT, EXPONENTS
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.responses import Currency, ResponseModel, TrackingUrl

ObjectId = Annotated[str, Field(pattern=r"^[A-Za-z0-9_]{1,100}$")]
Name = Annotated[str, Field(pattern=r"^[^\x00-\x1f]{1,200}$")]
_OPTIONAL_FORMS = frozenset({"label_qr_code", "rma_qr_code", "return_packing_slip"})
"""Forms that exist only on request, and that no border needs."""


class Rate(ResponseModel):
    id: ObjectId
    carrier: Name
    service: Name
    rate: Annotated[str, Field(pattern=r"^[0-9]{1,12}(\.[0-9]{1,8})?$")]
    currency: Currency
    delivery_days: int | None = None

    @property
    def name(self) -> str:
        return f"{self.carrier}:{self.service}"

    @property
    def is_nominal(self) -> bool:
        """Whether the price is a placeholder, from a carrier that bills the account later."""
        return Decimal(self.rate) <= Decimal("0.01")

    @property
    def cost(self) -> Money:
        """The price, or zero if it is unknown."""
        price = Decimal(0 if self.is_nominal else self.rate)
        minor_units = price.scaleb(EXPONENTS.get(self.currency, 2), DECIMAL_CONTEXT)
        return Money(amount=int(minor_units.to_integral_value(ROUND_HALF_UP)), currency=self.currency)


class RateList(ResponseModel):
    rates: list[Rate]


@redact_repr("label_url")
class PostageLabel(ResponseModel):
    created_at: AwareDatetime
    label_url: Annotated[str, Field(pattern=r"^[!-~]+$")]


@redact_repr("form_url")
class Form(ResponseModel):
    """A document such as a commercial invoice."""

    form_type: str | None = None
    form_url: str | None = None
    submitted_electronically: bool | None = None


class TrackingDetail(ResponseModel):
    status: str | None = None
    datetime: AwareDatetime | None = None


class Tracker(ResponseModel):
    status: str
    shipment_id: ObjectId | None = None
    public_url: TrackingUrl = None
    tracking_details: list[TrackingDetail] = Field(default_factory=list)


class TrackerList(ResponseModel):
    trackers: list[Tracker]


class CarrierMessage(ResponseModel):
    """Explains why a carrier offered no rates."""

    carrier: str | None = None
    message: JsonValue = None


class Shipment(ResponseModel):
    """`postage_label` is required but nullable, so that an incomplete response does not look like "not bought"."""

    id: ObjectId
    created_at: AwareDatetime
    postage_label: PostageLabel | None
    reference: str | None = None
    rates: list[Rate] = Field(default_factory=list)
    messages: list[CarrierMessage] = Field(default_factory=list)
    selected_rate: Rate | None = None
    tracking_code: Name | None = None
    tracker: Tracker | None = None
    refund_status: str | None = None
    forms: list[Form] | None = None

    @property
    def paper_forms(self) -> list[Form]:
        """The forms that must travel with the parcel. A form of an unknown type counts as one."""
        forms = [form for form in self.forms or () if form.form_type not in _OPTIONAL_FORMS]
        return [form for form in forms if not form.submitted_electronically]

    @property
    def is_voided(self) -> bool:
        """Whether a refund was accepted. Carriers that bill only scanned labels report `not_applicable`."""
        return self.refund_status in {"submitted", "refunded", "not_applicable"}


class ShipmentList(ResponseModel):
    shipments: list[Shipment]
    has_more: bool


class ErrorDetail(ResponseModel):
    code: Name
    message: JsonValue = None
    errors: JsonValue = None


class ErrorBody(ResponseModel):
    error: ErrorDetail
