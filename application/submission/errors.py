"""Why an order was refused: which field, and what is wrong, in plain words.

No value is ever repeated: a refusal is logged, stored and mailed around, and the input may hold what must not be (a card number pasted into
the wrong field). There are two exceptions: `order_id`, which is no part of the text, and the name of an unknown field, if it looks
like a name.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import islice
from typing import Any

from pydantic import ValidationError

from orderwright.application.submission.schema import (
    EMAIL_PATTERN,
    LABEL_PATTERN,
    LANGUAGE_PATTERN,
    TEXT_PATTERN,
    TOKEN_PATTERN,
    Fee,
    Line,
    OrderSubmission,
    Payment,
    Settled,
    ShipTo,
)
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused

ROOT = "order"
MAX_ERRORS = 20
MAX_LOOKED_AT = 1_000
CARD_DATA = "card data is not accepted: send the payment gateway's token as payment.token and nothing else of the card"

_KNOWN_FIELDS = {
    (): tuple(OrderSubmission.model_fields),
    ("lines",): tuple(Line.model_fields),
    ("ship_to",): tuple(ShipTo.model_fields),
    ("bill_to",): tuple(ShipTo.model_fields),
    ("payment",): tuple(Payment.model_fields),
    ("fees",): tuple(Fee.model_fields),
    ("settled",): tuple(Settled.model_fields),
}
_CARD_FIELDS = ("card", "cvv", "cvc", "csc", "pan", "expir", "exp_", "securitycode", "security_code")
_PRICE_FIELDS = re.compile(r"price")
_MONEY_FIELDS = frozenset({"amount", "shipping", "total", "tax", "discount"})
_NAME = re.compile(r"(?!(?:\D*\d){5})[A-Za-z][A-Za-z0-9_ -]{0,39}")  # with four digits at most
_OTHERS_SAY = {  # names that other programs have for our fields
    "order_id": ("id", "order", "number", "order_number", "order_no", "reference"),
    "customer_id": ("customer", "client", "user_id"),
    "email": ("e-mail", "mail", "email_address", "contact_email"),
    "phone": ("telephone", "phone_number", "mobile", "tel"),
    "bill_to": ("billing_address", "billing", "invoice_address"),
    "language": ("locale", "customer_locale", "lang"),
    "tax": ("vat", "tax_total", "total_tax", "tax_amount", "sales_tax"),
    "discount": ("discount_total", "total_discounts", "discount_amount", "coupon"),
    "fees": ("fee", "fee_lines", "surcharge"),
    "settled": ("paid_by", "payments", "gift_card"),
    "service": ("shipping_method", "service_level", "ship_service_level"),
    "not_before": ("release_date", "ship_after", "delivery_date"),
    "ordered_at": ("created_at", "order_date", "purchase_date", "date_created", "date"),
    "channel": ("source", "source_name", "sales_channel"),
    "fields": ("attributes", "note_attributes", "custom_fields", "meta_data", "metadata"),
    "weight_g": ("weight", "grams", "weight_kg"),
    "text": ("personalization", "personalisation", "engraving", "properties"),
    "lines": ("items", "line_items", "products", "positions", "articles"),
    "shipping": ("shipping_cost", "shipping_fee", "shipping_total", "delivery_fee", "postage"),
    "total": ("grand_total", "order_total", "sum", "total_amount"),
    "ship_to": ("address", "shipping_address", "delivery_address", "recipient"),
    "payment": ("payment_token", "token", "payment_method"),
    "note": ("comment", "comments", "remark", "message", "customer_note", "notes"),
    "sku": ("article", "product", "product_id", "item", "ean", "gtin"),
    "quantity": ("qty", "count", "units", "pieces"),
    "name": ("title", "description", "full_name", "recipient"),
    "company": ("organization", "organisation", "firm"),
    "street": ("address", "address1", "address_1", "street1", "line1"),
    "street2": ("address2", "address_2", "line2"),
    "city": ("town", "place"),
    "region": ("state", "province", "county"),
    "postal_code": ("zip", "zip_code", "zipcode", "postcode", "plz"),
    "country": ("country_code",),
}

_PATTERNS = {
    TOKEN_PATTERN: "must be a gateway token: letters, digits and . _ : / + = - only, beginning with a letter or digit",
    TEXT_PATTERN: "must have a visible character and no control, invisible or text-direction characters",
    LABEL_PATTERN: "must have a visible character and no @, control, invisible or text-direction characters",
    EMAIL_PATTERN: "must be an e-mail address, such as ada@example.com",
    LANGUAGE_PATTERN: "must be a language, such as de or pt-BR",
}
_WORDS = {
    "key": keys.RULE,
    "missing": "is missing",
    "string_type": "must be text",
    "int_type": "must be an integer, without quotes, decimal point or exponent",
    "int_parsing_size": "is out of range",
    "model_type": "must be an object",
    "tuple_type": "must be a list",
    "dict_type": "must be an object",
    "bool_type": "must be true or false",
    "string_too_short": "must have at least {min_length} characters",
    "string_too_long": "must have at most {max_length} characters",
    "greater_than_equal": "must be at least {ge}",
    "less_than_equal": "must be at most {le}",
    "too_short": "must have at least {min_length} entry",
    "too_long": "must have at most {max_length} entries",
    "enum": "must be one of {expected}",
    "unknown_currency": "must be an ISO 4217 currency code in capitals, such as EUR",
    "unknown_country": "must be an ISO 3166 country code of two capitals, such as DE",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldError:
    """`field` is a pointer like `lines[0].quantity`, or `order` for the document as a whole."""

    field: str
    reason: str


class Refusal(CommandRefused):
    """The document is not an order that this program takes. `undecodable`: it is not even a JSON document."""

    def __init__(self, errors: Sequence[FieldError], *, order_id: str | None = None, undecodable: bool = False) -> None:
        self.errors = tuple(errors)
        self.order_id = order_id
        self.undecodable = undecodable
        super().__init__("; ".join(f"{error.field}: {error.reason}" for error in self.errors))


def unreadable(reason: str, *, order_id: str | None = None) -> Refusal:
    """The refusal of something that is not a JSON document at all."""
    return Refusal([FieldError(field=ROOT, reason=reason)], order_id=order_id, undecodable=True)


def refusal_of(invalid: ValidationError, *, order_id: str | None = None) -> Refusal:
    """In our own words what pydantic found, at most `MAX_ERRORS` of it."""
    found = invalid.errors(include_url=False, include_input=False)
    if found[0]["type"] == "json_invalid":
        return unreadable(f"is not a JSON document: {_where(found[0]['ctx']['error'])}", order_id=order_id)
    errors = list(islice(_distinct(found), MAX_ERRORS + 1))
    if len(errors) > MAX_ERRORS:
        errors[MAX_ERRORS:] = [FieldError(field=ROOT, reason="and more; the rest is not listed")]
    return Refusal(errors, order_id=order_id)


def _distinct(found: Sequence[Any]) -> Iterator[FieldError]:
    seen = set()
    looked_at = found[:MAX_LOOKED_AT]
    deeper = {error["loc"][:1] for error in looked_at if len(error["loc"]) > 1}
    for error in looked_at:
        if error["type"] == "too_short" and error["loc"] in deeper:
            continue  # pydantic counts only the good entries of a list
        translated = _translate(error)
        if translated not in seen:
            seen.add(translated)
            yield translated


def _translate(error: Mapping[str, Any]) -> FieldError:
    kind, place = error["type"], error["loc"]
    if kind == "extra_forbidden":
        return FieldError(field=pointer(place[:-1]), reason=_unknown_field(place))
    if kind == "int_type" and place[-1] in _MONEY_FIELDS:
        return FieldError(field=pointer(place), reason="must be an integer in cents: 1990, not 19.90")
    context = error.get("ctx", {})
    if kind == "string_pattern_mismatch":
        return FieldError(field=pointer(place), reason=_PATTERNS[context["pattern"]])
    return FieldError(field=pointer(place), reason=_WORDS.get(kind, "is not valid").format(**context))


def pointer(place: Sequence[int | str]) -> str:
    """`("lines", 0, "quantity")` as `lines[0].quantity`. Of the shop's own fields only those are named that look like names."""
    if place[:1] == ("fields",):
        place = place[:2] if _NAME.fullmatch(str(place[-1])) else place[:1]
    text = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place)
    return text.removeprefix(".") or ROOT


def _unknown_field(place: Sequence[int | str]) -> str:
    """Name the field and the one that was probably meant."""
    known = _KNOWN_FIELDS[tuple(part for part in place[:-1] if isinstance(part, str))]
    name = str(place[-1])
    asked = name.lower()[:64]
    if any(asked.startswith(start) for start in _CARD_FIELDS):
        return CARD_DATA
    shown = f"has an unknown field {name}" if _NAME.fullmatch(name) else "has an unknown field"
    if _PRICE_FIELDS.search(asked):
        return f"{shown}: amount is the final price of all units of a line"
    meanings = {other: field for field in known for other in _OTHERS_SAY.get(field, ())} | {
        field: field for field in known
    }
    close = get_close_matches(asked, meanings, n=1)
    hint = f"did you mean {meanings[close[0]]}?" if close else f"known are {', '.join(known)}"
    return f"{shown}; {hint}"


def _where(problem: str) -> str:
    """The parser's message names a place and what it wanted there, never what it found; bounded all the same."""
    return problem.replace("EOF", "the end came")[:120]
