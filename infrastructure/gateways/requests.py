"""The JSON request bodies that Orderwright sends to external services, such as the payment gateway and carrier.

Do not reorder fields: a retry must be byte-identical to the original request, even after an upgrade.
"""

from datetime import datetime
from typing import Annotated, NotRequired

from pydantic import Field
from typing_extensions import TypedDict

Amount = Annotated[int, Field(ge=0, description="Amount in minor units: 1999 is 19.99 EUR", examples=[1999])]
Currency = Annotated[str, Field(pattern=r"^[A-Z]{3}$", description="ISO 4217 currency code", examples=["EUR"])]
Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$", description="ISO 3166-1 country code", examples=["DE"])]
OrderId = Annotated[str, Field(description="The shop's order ID", examples=["WEB-2001"])]
CustomerId = Annotated[
    str, Field(description="The shop's customer ID, or a generated ID for a guest", examples=["C-4711"])
]
ParcelId = Annotated[str, Field(description="Order ID and parcel number", examples=["WEB-2001+1"])]
Warehouse = Annotated[str, Field(description="Warehouse code from the `warehouses` setting", examples=["MAIN"])]
AuthorizationReference = Annotated[str, Field(description="The `reference` of the authorization")]
Tracking = Annotated[str, Field(description="Tracking number of the label")]


class Assess(TypedDict):
    """Request to assess the fraud risk of an order."""

    order_id: OrderId
    customer_id: CustomerId
    amount: Amount
    currency: Currency
    country: Annotated[Country, Field(description="Destination country; ZZ for a store pickup without an address")]


class Authorize(TypedDict):
    """Request to authorize a payment."""

    order_id: OrderId
    amount: Amount
    currency: Currency
    token: Annotated[
        str, Field(description="The token that your checkout set in the order's `payment`", examples=["tok_1NvX"])
    ]


class Capture(TypedDict):
    """Request to capture the amount for one parcel."""

    authorization: AuthorizationReference
    amount: Amount
    currency: Currency


class Void(TypedDict):
    """Request to release the uncaptured part of an authorization."""

    authorization: AuthorizationReference


class Refund(TypedDict):
    """Request to refund a captured amount."""

    authorization: AuthorizationReference
    capture: Annotated[str, Field(description="The `reference` of the capture")]
    amount: Amount
    currency: Currency


class Address(TypedDict):
    """Shipping address."""

    name: str
    street: str
    city: str
    country: Country
    region: str | None
    postal_code: str | None
    company: NotRequired[str]
    street2: NotRequired[str]


class ParcelItem(TypedDict):
    """The units of one order line. `value` and `weight_g` cover all units. Unknown values are null."""

    sku: str
    description: str
    quantity: Annotated[int, Field(ge=1)]
    value: Amount
    currency: Currency
    weight_g: int | None
    hs_code: str | None
    origin_country: Country | None


class Shipment(TypedDict):
    """Details for a label, sent only if the `ship_from` setting includes the warehouse. Unknown values are null."""

    ship_from: Address
    sender_phone: str | None
    recipient_phone: str | None
    service: Annotated[str, Field(description="Shipping service selected in the order", examples=["express"])]
    weight_g: Annotated[int | None, Field(description="Weight including the packaging")]
    size_cm: Annotated[list[float] | None, Field(description="Length, width and height")]
    needs_customs: bool
    chosen_service: NotRequired[Annotated[str, Field(description="Service that staff chose, as Carrier:Service")]]
    export_exemption: NotRequired[Annotated[str, Field(description="US export filing exemption that staff entered")]]
    items: list[ParcelItem]


class BuyLabel(TypedDict):
    """Request to buy a shipping label."""

    fulfillment_id: ParcelId
    warehouse: Warehouse
    ship_to: Address
    units: Annotated[int, Field(ge=1, description="Number of units in the parcel")]
    shipment: NotRequired[Shipment]


class RefundLabel(TypedDict):
    """Request to refund an unused label."""

    tracking: Tracking


class HandOver(TypedDict):
    """Request to hand a parcel over to the carrier."""

    tracking: Tracking


class PickUnits(TypedDict):
    """Quantity to pick for one order line."""

    line: Annotated[int, Field(ge=0)]
    sku: Annotated[str, Field(description="The shop's SKU", examples=["TEA-500"])]
    quantity: Annotated[int, Field(ge=1)]


class Pick(TypedDict):
    """Request to pick, pack and ship a parcel."""

    fulfillment_id: ParcelId
    warehouse: Warehouse
    ship_to: Address
    units: Annotated[list[PickUnits], Field(min_length=1)]
    service: Annotated[str, Field(description="Shipping service selected in the order", examples=["express"])]
    tracking: Annotated[str, Field(description="Tracking number of the label, or a reference if there is none")]
    due: Annotated[datetime, Field(description="Ship-by deadline")]
    buy_label: NotRequired[
        Annotated[bool, Field(description="Present if the warehouse buys the label and reports its tracking number")]
    ]


class StandDown(TypedDict):
    """Request to cancel a pick."""

    reference: Annotated[str, Field(description="The `reference` returned when the pick was accepted")]


class Notify(TypedDict):
    """Request to email a customer."""

    order_id: OrderId
    customer_id: CustomerId
    template: Annotated[str, Field(description="Email template name", examples=["parcel_shipped", "amount_changed"])]
    facts: Annotated[
        dict[str, str],
        Field(
            description="Template variables. Ignore those that you do not use. `parcel_shipped` has `tracking`, and "
            "`carrier` and `tracking_url` if they are known. `amount_changed` has `amount` (what is still to pay, in "
            "minor units) and `currency`",
            examples=[{"tracking": "1Z999", "carrier": "UPS", "tracking_url": "https://carrier.example/1Z999"}],
        ),
    ]
