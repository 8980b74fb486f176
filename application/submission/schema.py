"""Pydantic models that define an order submission.

Validation is strict because accepted data is stored permanently. The models reject unknown fields, oversized values and
control characters. Amounts are integers in minor currency units, such as cents.

The models validate only individual fields. To validate a whole order, call `parse_order` instead of using the models
directly.
"""

from datetime import datetime
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, PlainValidator, WithJsonSchema
from pydantic_core import PydanticCustomError

from orderwright.application.submission.timestamps import TIMESTAMP_PATTERN, parse_timestamp
from orderwright.domain import id_encoding
from orderwright.domain.countries import COUNTRIES
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service, ShippingPolicy

TOKEN_PATTERN = r"^[A-Za-z0-9][A-Za-z0-9._:/+=-]{0,255}$"  # noqa: S105 - not a secret
# C0, DEL and C1, bidirectional controls, invisible characters, line and paragraph separators, non-characters
_FORBIDDEN = (
    r"\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b\u200e\u200f"
    r"\u2028-\u202e\u2060-\u206f\ufdd0-\ufdef\ufeff\ufff9-\uffff"
)
TEXT_PATTERN = rf"^[^{_FORBIDDEN}]*[^\s{_FORBIDDEN}][^{_FORBIDDEN}]*$"
LABEL_PATTERN = rf"^[^@{_FORBIDDEN}]*[^@\s{_FORBIDDEN}][^@{_FORBIDDEN}]*$"
EMAIL_PATTERN = rf"^[^@\s{_FORBIDDEN}]+@[^@\s{_FORBIDDEN}]+$"
LANGUAGE_PATTERN = r"^[A-Za-z]{2,3}([-_][A-Za-z0-9]{1,8}){0,4}$"

MAX_LINES = 10_000
MAX_PARTS = 20
MAX_FIELDS = 50
MAX_WEIGHT = 10**9
MAX_QUANTITY = 1_000_000
MAX_AMOUNT = 10**12
MAX_TOTAL = 10**15


def _validate_currency(code: str) -> str:
    if code not in EXPONENTS:
        raise PydanticCustomError("unknown_currency", "must be an ISO 4217 currency code in uppercase, such as EUR")
    return code


def _validate_id(text: str) -> str:
    try:
        return id_encoding.validate_id(text)
    except CommandRefused as error:
        raise PydanticCustomError("key", error.reason) from None


def _validate_country(code: str) -> str:
    if code not in COUNTRIES:
        raise PydanticCustomError(
            "unknown_country", "must be an ISO 3166 country code of two uppercase letters, such as DE"
        )
    return code


Key = Annotated[
    str,
    Field(json_schema_extra={"minLength": 1, "maxLength": id_encoding.MAX_ID_LENGTH, "pattern": r"^\S(.*\S)?$"}),
    AfterValidator(_validate_id),
]
CustomerId = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=254)]
Email = Annotated[str, Field(pattern=EMAIL_PATTERN, max_length=254)]
Language = Annotated[str, Field(pattern=LANGUAGE_PATTERN), AfterValidator(lambda tag: tag.replace("_", "-"))]
# These short texts are stored unencrypted, so their pattern excludes email addresses.
Label = Annotated[str, Field(pattern=LABEL_PATTERN, max_length=100)]
Text = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=200)]
Note = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=1_000)]
Timestamp = Annotated[
    datetime, PlainValidator(parse_timestamp), WithJsonSchema({"type": "string", "pattern": TIMESTAMP_PATTERN})
]
Amount = Annotated[int, Field(ge=0, le=MAX_AMOUNT)]
Currency = Annotated[
    str,
    Field(min_length=3, max_length=3, json_schema_extra={"enum": sorted(EXPONENTS)}),
    AfterValidator(_validate_currency),
]
Country = Annotated[
    str,
    Field(min_length=2, max_length=2, json_schema_extra={"enum": sorted(COUNTRIES)}),
    AfterValidator(_validate_country),
]


class Part(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, hide_input_in_errors=True)


class Line(Part):
    """An order line: a quantity of one SKU. A SKU may appear in several lines."""

    sku: Annotated[Key, Field(description="The product's SKU.", examples=["TEA-500"])]
    quantity: Annotated[int, Field(ge=1, le=MAX_QUANTITY, description="Number of units.", examples=[2])]
    amount: Annotated[Amount, Field(description="Total price of the line, in minor units.", examples=[2590])]
    name: Annotated[Text | None, Field(description="Product name.", examples=["Tea, 500 g"])] = None
    tax: Annotated[Amount, Field(description="Tax included in `amount`.")] = 0
    discount: Annotated[Amount, Field(description="Discount already deducted from `amount`.")] = 0
    weight_g: Annotated[int, Field(ge=0, le=MAX_WEIGHT, description="Total weight of the line, in grams.")] = 0
    digital: Annotated[
        bool, Field(description="True for items that are not shipped, such as downloads or vouchers.")
    ] = False
    text: Annotated[
        Note | None, Field(description="Personalization text, such as an engraving.", examples=["For Charles"])
    ] = None
    line_id: Annotated[
        Key | None, Field(description="Your shop's ID of this line, for the shipments report.", examples=["8812"])
    ] = None


class ShipTo(Part):
    """A shipping or billing address."""

    name: Annotated[Text, Field(description="Name of the person or company.", examples=["Ada Byron"])]
    street: Annotated[Text, Field(description="Street and number.", examples=["12 St James's Square"])]
    city: Annotated[Text, Field(examples=["London"])]
    country: Annotated[Country, Field(description="ISO 3166 alpha-2 code.", examples=["GB"])]
    region: Annotated[Text | None, Field(description="State, province or county.")] = None
    postal_code: Annotated[Text | None, Field(max_length=32, examples=["SW1Y 4JH"])] = None
    company: Annotated[Text | None, Field(description="Company name, if `name` is a person.")] = None
    street2: Annotated[Text | None, Field(description="Second address line: apartment, floor, building or c/o.")] = None


class Payment(Part):
    """The payment method, as a payment gateway token. Card data is never accepted."""

    token: Annotated[
        str,
        Field(pattern=TOKEN_PATTERN, max_length=256, description="Payment gateway token.", examples=["tok_1NvX"]),
    ]


class Fee(Part):
    """A charge in addition to the goods and shipping."""

    name: Annotated[Label, Field(examples=["Gift wrapping"])]
    amount: Amount


class Settled(Part):
    """A part of the total that is paid outside the payment gateway."""

    by: Annotated[
        Label,
        Field(
            description="The party or payment method that covers this amount.", examples=["Marketplace", "Gift card"]
        ),
    ]
    amount: Amount


class OrderSubmission(Part):
    """An order submitted by a shop."""

    order_id: Annotated[
        Key,
        Field(
            description="Your unique order ID. Resubmitting the same order with this ID is safe and has no effect.",
            examples=["SHOP-2026-000123"],
        ),
    ]
    customer_id: Annotated[
        CustomerId | None,
        Field(
            description="Your customer ID, which may be an email address. Omit it for guest orders.",
            examples=["C-4711"],
        ),
    ] = None
    currency: Annotated[Currency, Field(description="ISO 4217 currency code for all amounts.", examples=["EUR"])]
    lines: Annotated[tuple[Line, ...], Field(min_length=1, max_length=MAX_LINES)]
    shipping: Annotated[Amount, Field(description="The shipping fee; 0 if free.", examples=[490])]
    total: Annotated[
        int,
        Field(
            ge=0,
            le=MAX_TOTAL,
            description="Sum of all lines, `shipping`, `fees` and `tax`, minus `discount`, in minor units.",
            examples=[3080],
        ),
    ]
    ship_to: Annotated[
        ShipTo | None,
        Field(description="Shipping address. Optional for store pickup, and for digital orders with `bill_to`."),
    ] = None
    payment: Annotated[
        Payment | None,
        Field(description="Payment method. Required unless the order is free or fully covered by `settled`."),
    ] = None
    shipping_policy: Annotated[
        ShippingPolicy,
        Field(
            description="How to handle out-of-stock items: ship them later, wait for all items, or cancel them.",
        ),
    ] = ShippingPolicy.PARTIAL
    note: Annotated[Note | None, Field(description="Single-line order note.", examples=["Leave at the door"])] = None
    email: Annotated[Email | None, Field(examples=["ada@example.com"])] = None
    phone: Annotated[Text | None, Field(max_length=50, examples=["+44 20 7946 0018"])] = None
    bill_to: Annotated[ShipTo | None, Field(description="Billing address, if different from `ship_to`.")] = None
    language: Annotated[
        Language | None, Field(description="BCP 47 language tag for customer emails.", examples=["pt-BR"])
    ] = None
    tax: Annotated[Amount, Field(description="Order-level tax that is not already included in the other amounts.")] = 0
    shipping_tax: Annotated[
        Amount, Field(description="The part of `tax` that is on shipping. It is captured and refunded with shipping.")
    ] = 0
    discount: Annotated[
        Amount, Field(description="Order-level discount that is not already deducted from the other amounts.")
    ] = 0
    fees: Annotated[tuple[Fee, ...], Field(max_length=MAX_PARTS)] = ()
    settled: Annotated[
        tuple[Settled, ...],
        Field(max_length=MAX_PARTS, description="Parts of `total` that the payment gateway does not collect."),
    ] = ()
    service: Annotated[Service, Field(description="Shipping service level, or `pick-up` for store pickup.")] = (
        Service.STANDARD
    )
    pickup_at: Annotated[
        Key | None,
        Field(description="For store pickup, the store's warehouse ID. Defaults to the first configured warehouse."),
    ] = None
    not_before: Annotated[
        Timestamp | None,
        Field(description="For preorders, the earliest time to charge or ship.", examples=["2026-12-24"]),
    ] = None
    gift_message: Annotated[
        Note | None, Field(description="Gift message to include in the parcel.", examples=["Happy birthday!"])
    ] = None
    ordered_at: Annotated[
        Timestamp | None,
        Field(description="Time at which the customer placed the order.", examples=["2026-12-06T10:37:31-05:00"]),
    ] = None
    shop: Annotated[
        Label | None, Field(description="Name of the shop that an imported order came from.", examples=["Shopify"])
    ] = None
    shop_order_id: Annotated[
        Key | None,
        Field(description="An imported order's ID in the shop, for the shipments report.", examples=["6798481555755"]),
    ] = None
    shop_order_number: Annotated[
        Key | None,
        Field(description="Order number shown in the shop, used to detect repeated imports.", examples=["#1051"]),
    ] = None
    channel: Annotated[Label | None, Field(description="Sales channel.", examples=["web", "Amazon.de"])] = None
    tags: Annotated[tuple[Label, ...], Field(max_length=MAX_PARTS, description="Custom tags.")] = ()
    fields: Annotated[
        dict[Label, Text],
        Field(
            default_factory=dict,  # much faster than copying a default value for every order
            max_length=MAX_FIELDS,
            description="Custom key-value metadata.",
            examples=[{"PO number": "4500-17"}],
        ),
    ]
