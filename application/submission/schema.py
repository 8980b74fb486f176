"""What a shop sends: the schema of an order submission.

It is strict on purpose. Whatever passes here is kept for ever as an event, so every string is bounded and free of characters that a
terminal, a database or a spreadsheet takes for a command; every number is a bounded integer; every unknown field is refused. Money
is integer minor units of the order's one currency. What is kept in plain text for ever (`Label`) has no room for an e-mail address.

These models only describe one field at a time; `parse_order` is the door, and adds what concerns the document as a whole.
"""

from datetime import datetime
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, PlainValidator, WithJsonSchema
from pydantic_core import PydanticCustomError

from orderwright.application.submission.countries import COUNTRIES
from orderwright.application.submission.timestamps import MOMENT_PATTERN, read_moment
from orderwright.domain import keys
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import Service, ShippingPolicy

TOKEN_PATTERN = r"^[A-Za-z0-9][A-Za-z0-9._:/+=-]{0,255}$"  # noqa: S105 - a pattern, no token
# C0, DEL and C1, bidirectional controls, invisible characters, line and paragraph separators, non-characters
_REFUSED = r"\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufdd0-\ufdef\ufeff\ufff9-\uffff"
TEXT_PATTERN = rf"^[^{_REFUSED}]*[^\s{_REFUSED}][^{_REFUSED}]*$"
LABEL_PATTERN = rf"^[^@{_REFUSED}]*[^@\s{_REFUSED}][^@{_REFUSED}]*$"
EMAIL_PATTERN = rf"^[^@\s{_REFUSED}]+@[^@\s{_REFUSED}]+$"
LANGUAGE_PATTERN = r"^[A-Za-z]{2,3}([-_][A-Za-z0-9]{1,8}){0,4}$"

MAX_LINES = 10_000
MAX_PARTS = 20
MAX_FIELDS = 50
MAX_WEIGHT = 10**9
MAX_QUANTITY = 1_000_000
MAX_AMOUNT = 10**12
MAX_TOTAL = 10**15


def _known_currency(code: str) -> str:
    if code not in EXPONENTS:
        raise PydanticCustomError("unknown_currency", "must be an ISO 4217 currency code in capitals, such as EUR")
    return code


def _checked_key(text: str) -> str:
    try:
        return keys.checked(text)
    except CommandRefused as refused:
        raise PydanticCustomError("key", refused.reason) from None


def _known_country(code: str) -> str:
    if code not in COUNTRIES:
        raise PydanticCustomError("unknown_country", "must be an ISO 3166 country code of two capitals, such as DE")
    return code


Key = Annotated[
    str,
    Field(json_schema_extra={"minLength": 1, "maxLength": keys.LONGEST, "pattern": r"^\S(.*\S)?$"}),
    AfterValidator(_checked_key),
]
CustomerKey = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=254)]
Email = Annotated[str, Field(pattern=EMAIL_PATTERN, max_length=254)]
Language = Annotated[str, Field(pattern=LANGUAGE_PATTERN), AfterValidator(lambda tag: tag.replace("_", "-"))]
Label = Annotated[str, Field(pattern=LABEL_PATTERN, max_length=100)]
Text = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=200)]
Note = Annotated[str, Field(pattern=TEXT_PATTERN, max_length=1_000)]
Moment = Annotated[datetime, PlainValidator(read_moment), WithJsonSchema({"type": "string", "pattern": MOMENT_PATTERN})]
Amount = Annotated[int, Field(ge=0, le=MAX_AMOUNT)]
Currency = Annotated[
    str,
    Field(min_length=3, max_length=3, json_schema_extra={"enum": sorted(EXPONENTS)}),
    AfterValidator(_known_currency),
]
Country = Annotated[
    str,
    Field(min_length=2, max_length=2, json_schema_extra={"enum": sorted(COUNTRIES)}),
    AfterValidator(_known_country),
]


class Part(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, hide_input_in_errors=True)


class Line(Part):
    """So many units of one article. The same article may stand in several lines."""

    sku: Annotated[Key, Field(description="The article's key.", examples=["TEA-500"])]
    quantity: Annotated[int, Field(ge=1, le=MAX_QUANTITY, description="Whole units.", examples=[2])]
    amount: Annotated[Amount, Field(description="What all its units cost.", examples=[2590])]
    name: Annotated[Text | None, Field(description="What people call the article.", examples=["Tea, 500 g"])] = None
    tax: Annotated[Amount, Field(description="The tax that `amount` contains.")] = 0
    discount: Annotated[Amount, Field(description="What was taken off before; `amount` is the price after it.")] = 0
    weight_g: Annotated[int, Field(ge=0, le=MAX_WEIGHT, description="The weight of all its units, in grams.")] = 0
    digital: Annotated[bool, Field(description="A download, a licence, a voucher: nothing is shipped.")] = False
    text: Annotated[
        Note | None, Field(description="Made for the person, such as an engraving.", examples=["For Charles"])
    ] = None


class ShipTo(Part):
    """Where the parcels go, or the bill."""

    name: Annotated[Text, Field(description="The person or company.", examples=["Ada Byron"])]
    street: Annotated[Text, Field(description="Street and number.", examples=["12 St James's Square"])]
    city: Annotated[Text, Field(examples=["London"])]
    country: Annotated[Country, Field(description="ISO 3166 alpha-2 code.", examples=["GB"])]
    region: Annotated[Text | None, Field(description="State, province or county.")] = None
    postal_code: Annotated[Text | None, Field(max_length=32, examples=["SW1Y 4JH"])] = None
    company: Annotated[Text | None, Field(description="If `name` is a person there.")] = None
    street2: Annotated[Text | None, Field(description="A second line: flat, floor, building, care of.")] = None


class Payment(Part):
    """How it is paid: only ever a token of the payment gateway, never card data."""

    token: Annotated[
        str,
        Field(pattern=TOKEN_PATTERN, max_length=256, description="The gateway's token.", examples=["tok_1NvX"]),
    ]


class Fee(Part):
    """Something that is paid beside the goods and the shipping."""

    name: Annotated[Label, Field(examples=["Gift wrapping"])]
    amount: Amount


class Settled(Part):
    """A part of the total that somebody else collects."""

    by: Annotated[Label, Field(description="Who or what collects it.", examples=["Marketplace", "Gift card"])]
    amount: Amount


class OrderSubmission(Part):
    """An order as a shop submits it."""

    order_id: Annotated[
        Key,
        Field(
            description="Your own key of the order. Submitting the same order again under it is safe and changes nothing.",
            examples=["SHOP-2026-000123"],
        ),
    ]
    customer_id: Annotated[
        CustomerKey | None,
        Field(
            description="Your own key of the customer, which may be an e-mail address. A guest has none.",
            examples=["C-4711"],
        ),
    ] = None
    currency: Annotated[Currency, Field(description="ISO 4217 code of all amounts.", examples=["EUR"])]
    lines: Annotated[tuple[Line, ...], Field(min_length=1, max_length=MAX_LINES)]
    shipping: Annotated[Amount, Field(description="The shipping fee; 0 if free.", examples=[490])]
    total: Annotated[
        int,
        Field(
            ge=0,
            le=MAX_TOTAL,
            description="What the customer pays: all lines, `shipping`, `fees` and `tax`, less `discount`.",
            examples=[3080],
        ),
    ]
    ship_to: Annotated[
        ShipTo | None,
        Field(description="Where the parcels go. Needed unless all lines are digital and there is a `bill_to`."),
    ] = None
    payment: Annotated[
        Payment | None, Field(description="Needed unless everything is free or `settled` elsewhere.")
    ] = None
    shipping_policy: Annotated[
        ShippingPolicy,
        Field(
            description="What to do with what is not in stock: send what is there, wait for all, or give the rest up.",
        ),
    ] = ShippingPolicy.PARTIAL
    note: Annotated[Note | None, Field(description="For people; one line of text.", examples=["Leave at the door"])] = (
        None
    )
    email: Annotated[Email | None, Field(examples=["ada@example.com"])] = None
    phone: Annotated[Text | None, Field(max_length=50, examples=["+44 20 7946 0018"])] = None
    bill_to: Annotated[ShipTo | None, Field(description="Where the bill goes, if not to `ship_to`.")] = None
    language: Annotated[
        Language | None, Field(description="BCP 47: the language of letters to the customer.", examples=["pt-BR"])
    ] = None
    tax: Annotated[Amount, Field(description="Tax that comes on top of all amounts; none that they contain.")] = 0
    discount: Annotated[
        Amount, Field(description="What is taken off the whole order; nothing that is off already.")
    ] = 0
    fees: Annotated[tuple[Fee, ...], Field(max_length=MAX_PARTS)] = ()
    settled: Annotated[
        tuple[Settled, ...],
        Field(max_length=MAX_PARTS, description="Parts of `total` that the payment gateway does not collect."),
    ] = ()
    service: Annotated[Service, Field(description="How the customer wants the goods to come.")] = Service.STANDARD
    not_before: Annotated[
        Moment | None, Field(description="Nothing is paid or sent before: a preorder.", examples=["2026-12-24"])
    ] = None
    gift_message: Annotated[Note | None, Field(description="Goes with the goods.", examples=["Happy birthday!"])] = None
    ordered_at: Annotated[
        Moment | None, Field(description="When the customer ordered.", examples=["2026-12-06T10:37:31-05:00"])
    ] = None
    channel: Annotated[Label | None, Field(description="Where it was sold.", examples=["web", "Amazon.de"])] = None
    tags: Annotated[tuple[Label, ...], Field(max_length=MAX_PARTS, description="Words of your own.")] = ()
    fields: Annotated[
        dict[Label, Text],
        Field(
            default_factory=dict,  # a default value would be copied for every order, which takes longer than the rest
            max_length=MAX_FIELDS,
            description="Short texts of your own.",
            examples=[{"PO number": "4500-17"}],
        ),
    ]
