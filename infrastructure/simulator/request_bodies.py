"""Schemas for the bodies of requests to the fake external services.

Validation rejects values of the wrong type, oversized values and unknown fields. As at most payment gateways, an amount
of money is an integer in minor units (such as cents) plus an ISO 4217 currency code.
"""

from typing import Annotated

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field

Text = Annotated[str, Field(min_length=1, max_length=200)]
Amount = Annotated[int, Field(gt=0, le=10**15)]
Currency = Annotated[str, Field(pattern=r"^[A-Z]{3}$")]
Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$")]


class Body(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="forbid")


class Assessment(Body):
    order_id: Text
    customer_id: Text
    amount: Annotated[int, Field(ge=0, le=10**15)]
    currency: Currency
    country: Country


class Authorization(Body):
    order_id: Text
    amount: Amount
    currency: Currency
    token: Text


class Capture(Body):
    authorization: Text
    amount: Amount
    currency: Currency


class Void(Body):
    authorization: Text


class Refund(Body):
    authorization: Text
    capture: Text
    amount: Amount
    currency: Currency


class Recipient(Body):
    name: Text
    street: Text
    city: Text
    country: Country
    region: Text | None = None
    postal_code: Text | None = None
    company: Text | None = None
    street2: Text | None = None


class Shipment(Body, extra="ignore"):
    ship_from: Recipient
    service: Text
    weight_g: int | None


class Label(Body):
    fulfillment_id: Text
    warehouse: Text
    ship_to: Recipient
    units: Annotated[int, Field(gt=0, le=10**9)]
    shipment: Shipment | None = Field(None, exclude=True)  # excluded so that stored body hashes stay valid


class LabelRefund(Body):
    tracking: Text


class HandOver(Body):
    tracking: Text


class PickUnits(Body):
    line: Annotated[int, Field(ge=0, le=10**9)]
    sku: Text
    quantity: Annotated[int, Field(gt=0, le=10**9)]


class Pick(Body):
    fulfillment_id: Text
    warehouse: Text
    ship_to: Recipient
    units: Annotated[list[PickUnits], Field(min_length=1, max_length=10_000)]
    service: Annotated[str, Field(max_length=200)]
    tracking: Text
    due: AwareDatetime
    buy_label: bool = False


class StandDown(Body):
    reference: Text


class ShipUnit(Body):
    reference: Text
    sku: Text


class Message(Body):
    order_id: Text
    customer_id: Text
    template: Text
    facts: Annotated[dict[Text, Annotated[str, Field(max_length=2000)]], Field(max_length=50)] = {}
