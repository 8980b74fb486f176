"""What we send to a service that speaks our protocol: the bodies of requests, field by field, as the OpenAPI document tells them.

They are dictionaries when they are sent, with their fields in this order: a repeat must have the same bytes as the first request, also after an upgrade.
"""

from datetime import datetime
from typing import Annotated, NotRequired

from pydantic import Field
from typing_extensions import TypedDict

Amount = Annotated[int, Field(ge=0, description="in minor units: 1999 is 19.99 EUR", examples=[1999])]
Currency = Annotated[str, Field(pattern=r"^[A-Z]{3}$", description="by ISO 4217", examples=["EUR"])]
Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$", description="by ISO 3166-1", examples=["DE"])]
OrderId = Annotated[str, Field(description="the shop's own key of the order", examples=["WEB-2001"])]
CustomerId = Annotated[
    str, Field(description="the shop's own key of the customer; a guest has a name of ours", examples=["C-4711"])
]
ParcelId = Annotated[str, Field(description="the order, and which of its parcels", examples=["WEB-2001+1"])]
Warehouse = Annotated[str, Field(description="as in the setting `warehouses`", examples=["MAIN"])]
Held = Annotated[str, Field(description="the `reference` of the authorization")]
Tracking = Annotated[str, Field(description="the label's")]


class Assess(TypedDict):
    """An order to judge."""

    order_id: OrderId
    customer_id: CustomerId
    amount: Amount
    currency: Currency
    country: Annotated[Country, Field(description="where the goods go")]


class Authorize(TypedDict):
    """Money to hold."""

    order_id: OrderId
    amount: Amount
    currency: Currency
    token: Annotated[
        str, Field(description="what your checkout has put into the order's `payment`", examples=["tok_1NvX"])
    ]


class Capture(TypedDict):
    """Held money to take, for one parcel."""

    authorization: Held
    amount: Amount
    currency: Currency


class Void(TypedDict):
    """Held money to set free, as far as it was not taken."""

    authorization: Held


class Refund(TypedDict):
    """Taken money to give back."""

    authorization: Held
    capture: Annotated[str, Field(description="the `reference` of the capture")]
    amount: Amount
    currency: Currency


class Address(TypedDict):
    """Where a parcel goes."""

    name: str
    street: str
    city: str
    country: Country
    region: str | None
    postal_code: str | None
    company: NotRequired[str]
    street2: NotRequired[str]


class BuyLabel(TypedDict):
    """A parcel that needs a label."""

    fulfillment_id: ParcelId
    warehouse: Warehouse
    ship_to: Address
    units: Annotated[int, Field(ge=1, description="how many articles are in it")]


class RefundLabel(TypedDict):
    """A label that is not needed any more."""

    tracking: Tracking


class HandOver(TypedDict):
    """A parcel to accept."""

    tracking: Tracking


class PickUnits(TypedDict):
    """So many of one line of the order."""

    line: Annotated[int, Field(ge=0)]
    sku: Annotated[str, Field(description="the shop's own key of the article", examples=["TEA-500"])]
    quantity: Annotated[int, Field(ge=1)]


class Pick(TypedDict):
    """A parcel to pick, pack and send."""

    fulfillment_id: ParcelId
    warehouse: Warehouse
    ship_to: Address
    units: Annotated[list[PickUnits], Field(min_length=1)]
    service: Annotated[
        str, Field(description="how the customer wants it to come, as the order says", examples=["express"])
    ]
    tracking: Annotated[str, Field(description="of the label that was bought for it")]
    due: Annotated[datetime, Field(description="when it should have left")]


class StandDown(TypedDict):
    """A parcel not to send."""

    reference: Annotated[str, Field(description="what the pick was accepted under")]


class Notify(TypedDict):
    """A letter to write."""

    order_id: OrderId
    customer_id: CustomerId
    template: Annotated[str, Field(description="which letter", examples=["parcel_shipped"])]
    facts: Annotated[dict[str, str], Field(description="what it says", examples=[{"tracking": "1Z999"}])]
