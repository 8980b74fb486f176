"""Turn pydantic's validation errors for a submitted order into a field name and a readable reason.

Error messages are logged, stored and emailed. They omit submitted values, because a value could contain a card number.
There are two exceptions. An error can include the order ID. It can also include the name of an unknown field, if that
name looks like an ordinary identifier.
"""

from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from itertools import islice
from typing import Any
from unicodedata import category

from pydantic import ValidationError

from orderwright.application.pipeline.submission import schema
from orderwright.application.pipeline.submission.refusal import (
    DISPLAYABLE_NAME,
    ROOT,
    FieldError,
    Refusal,
    pointer,
    unreadable,
)
from orderwright.domain import id_encoding

MAX_ERRORS = 20
MAX_INSPECTED = 1_000
CARD_DATA = "card data is not accepted: remove it and send only the payment gateway's token as payment.token"

_CARD_FIELDS = ("card", "cvv", "cvc", "csc", "pan", "expir", "exp_", "securitycode", "security_code")
_MONEY_FIELDS = frozenset(
    {"amount", "shipping", "total", "tax", "added_tax", "shipping_tax", "tax_in_total", "discount", "shipping_discount"}
    | {"cash_on_delivery"}
)
_SYNONYMS = {  # field names used by other systems, for suggestions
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

_PATTERN_MESSAGES = {
    schema.TOKEN_PATTERN: "must be a gateway token: letters, digits and . _ : / + = - only, beginning with a letter or digit",
    schema.TEXT_PATTERN: "must have a visible character and no control, invisible or text-direction characters",
    schema.LABEL_PATTERN: "must have a visible character and no @, control, invisible or text-direction characters",
    schema.EMAIL_PATTERN: "must be an email address, such as ada@example.com",
    schema.LANGUAGE_PATTERN: "must be a language tag, such as de or pt-BR",
}
_MESSAGES = {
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
    "literal_error": "must be one of {expected}",
}


def refusal_of(invalid: ValidationError, *, order_id: str | None = None) -> Refusal:
    """Convert a pydantic error to a `Refusal` that lists up to `MAX_ERRORS` problems."""
    details = invalid.errors(include_url=False)
    if details[0]["type"] == "json_invalid":
        return unreadable(f"is not a JSON document: {_syntax_error(details[0]['ctx']['error'])}", order_id=order_id)
    errors = list(islice(_distinct(details), MAX_ERRORS + 1))
    if len(errors) > MAX_ERRORS:
        errors[MAX_ERRORS:] = [FieldError(field=ROOT, reason="has more errors, which are not listed")]
    return Refusal(errors, order_id=order_id)


def _distinct(details: Sequence[Any]) -> Iterator[FieldError]:
    reported = set()
    inspected = details[:MAX_INSPECTED]
    with_nested_errors = {error["loc"][:1] for error in inspected if len(error["loc"]) > 1}
    for error in inspected:
        if error["type"] == "too_short" and error["loc"] in with_nested_errors:
            continue  # pydantic counts only valid list entries
        translated = _translate(error)
        if translated not in reported:
            reported.add(translated)
            yield translated


def _translate(error: Mapping[str, Any]) -> FieldError:
    kind, path = error["type"], error["loc"]
    if kind == "extra_forbidden":
        return FieldError(field=pointer(path[:-1]), reason=_unknown_field(path))
    if kind == "int_type" and path[-1] in _MONEY_FIELDS:
        return FieldError(field=pointer(path), reason="must be an integer in cents: 1990, not 19.90")
    if kind in {"timestamp", "unknown_currency", "unknown_country"}:
        return FieldError(field=pointer(path), reason=error["msg"])
    context = error.get("ctx", {})
    if kind == "key":
        reason = id_encoding.ID_RULE + id_encoding.describe_unprintable(error["input"][:MAX_INSPECTED])
        return FieldError(field=pointer(path), reason=reason)
    if kind == "string_pattern_mismatch":
        rule = _PATTERN_MESSAGES[context["pattern"]]
        return FieldError(field=pointer(path), reason=rule + _invisible_character(error["input"]))
    return FieldError(field=pointer(path), reason=_MESSAGES.get(kind, "is not valid").format(**context))


def _invisible_character(text: str) -> str:
    """Name the first character that the sender cannot see, apart from spaces and joiners."""
    for character in text[:MAX_INSPECTED]:
        if category(character).startswith("C") and character not in "\u200c\u200d":
            return id_encoding.describe_unprintable(character)
    return ""


def _unknown_field(path: Sequence[int | str]) -> str:
    """Describe an unknown field and suggest the closest valid one."""
    model = schema.NESTED_MODELS[str(path[0])] if len(path) > 1 else schema.OrderSubmission
    valid_fields = model.model_fields
    name = str(path[-1])
    lowercase = name.lower()[:64]
    if any(lowercase.startswith(start) for start in _CARD_FIELDS):
        return CARD_DATA
    message = f"has an unknown field {name}" if DISPLAYABLE_NAME.fullmatch(name) else "has an unknown field"
    if "price" in lowercase:
        return f"{message}: amount is the final price of all units of a line"
    candidates = {synonym: field for field in valid_fields for synonym in _SYNONYMS.get(field, ())}
    candidates |= {field: field for field in valid_fields}
    close = get_close_matches(lowercase, candidates, n=1)
    hint = f"did you mean {candidates[close[0]]}?" if close else f"valid fields are {', '.join(valid_fields)}"
    return f"{message}; {hint}"


def _syntax_error(problem: str) -> str:
    """Reword and truncate the JSON parser's message, which gives a position but never quotes the input."""
    return problem.replace("EOF", "unexpected end of input")[:120]
