"""Find the types that hold personal data or a secret by the names of their fields, and check their `repr()` and `str()`."""

import re

import msgspec
import pydantic
import pytest
from rich.pretty import pretty_repr

from tests.unit.architecture.classes import field_types, product_classes

CANARY = "private value"
SENSITIVE_NAME = re.compile(
    r"(\w+_)?(tokens?|secrets?|password|credentials|api_key|dsn|csrf|email|phone|note|texts?|customer_ids?)"
    r"|street2?|city|postal_code|company|recipient|ship_to|bill_to|gift_message|identifiers|status_url|label_url"
    r"|body|content|data|documents?|headers|raw|cells|html"
)
PLAIN_TYPE = re.compile(r"\b(str|bytes)\b")
NOT_SENSITIVE = {
    "Asset.content",
    "Checks.data",
    "Observation.text",
    "Result.text",
    "ShopOrderRead.texts",
    "TableMapping.bill_to",
    "TableMapping.ship_to",
    "TemplateFile.text",
    "TextValue.text",
    "LineValue.text",  # inherited from `TextValue`
    "Translator.texts",
    "Wording.text",
    "_Tracking.company",
}
STR_IS_THE_VALUE = {"Mailbox"}
ALSO_SENSITIVE = {
    "Address": {"name", "region"},
    "AddressRow": {"name", "region"},
    "AwaitedPayment": {"url"},
    "Cli": {"flags"},
    "CustomStepResult": {"data"},
    "CustomerIdentity": {"names"},
    "Endpoint": {"url"},
    "EndpointStatus": {"url"},
    "ExportedLine": {"text_with_variant"},
    "Form": {"form_url"},
    "Intent": {"customer", "payment_method"},
    "LabelFile": {"base64"},
    "Mailbox": {"local_part", "domain"},
    "NewAddress": {"name", "region"},
    "NotifyCustomer": {"facts"},
    "OrderSubmission": {"fields"},
    "Person": {"fields"},
    "Preview": {"first_orders", "details", "sections"},
    "RenderedEmail": {"subject"},
    "Request": {"parameters"},
    "SavedMethod": {"customer", "method"},
    "ShipTo": {"name", "region"},
    "WebhookCredential": {"url"},
}


def is_sensitive(cls, name, annotation):
    if name in ALSO_SENSITIVE.get(cls.__name__, ()):
        return True
    # A `Note` is `Sealed` whenever a person typed it.
    is_plain = PLAIN_TYPE.search(str(annotation)) and not re.search("Sealed|Callable", str(annotation))
    return is_plain and SENSITIVE_NAME.fullmatch(name) and f"{cls.__name__}.{name}" not in NOT_SENSITIVE


def shows(cls, name):
    values = dict.fromkeys(field_types(cls), "") | {name: CANARY}
    if issubclass(cls, pydantic.BaseModel):
        instance = cls.model_construct(**values)
    elif issubclass(cls, msgspec.Struct | tuple):
        instance = cls(**values)
    else:
        concrete = type(cls.__name__, (cls,), dict.fromkeys(getattr(cls, "__abstractmethods__", ())))
        instance = object.__new__(concrete)
        for key, value in values.items():
            object.__setattr__(instance, key, value)
    text = "" if cls.__name__ in STR_IS_THE_VALUE else str(instance)
    return CANARY in text + repr(instance) + pretty_repr(instance)


def sensitive_fields():
    return [
        (cls, name)
        for cls in product_classes()
        for name, annotation in field_types(cls).items()
        if is_sensitive(cls, name, annotation)
    ]


@pytest.mark.slow
def test_no_repr_shows_personal_data_or_a_secret():
    """If this test fails, name the field in `redact_repr`, or add it to `NOT_SENSITIVE`."""
    fields = sensitive_fields()
    assert {cls.__name__ for cls, _ in fields} >= {"AuthorizePayment", "Customer", "WebUser", *ALSO_SENSITIVE}
    assert [(cls, name) for cls, name in fields if shows(cls, name)] == []
