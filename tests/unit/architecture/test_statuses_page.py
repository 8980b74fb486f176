"""The reference of statuses lists exactly those that the public models declare."""

import re
from enum import EnumType
from typing import Annotated, get_args, get_origin, get_type_hints

import msgspec
import pytest

from orderwright import models
from tests.kit.docs.page import Page

PAGE = Page("docs/reference/statuses.md")
FIELDS = {
    "Order": (models.Order, "status"),
    "Payment": (models.Order, "payment_status"),
    "Fulfillment": (models.Order, "fulfillment_status"),
    "Parcel": (models.Parcel, "status"),
    "Return": (models.ReturnEntry, "status"),
    "Edit": (models.OrderEdit, "status"),
    "Email": (models.OrderEmail, "status"),
    "Custom step": (models.OrderStep, "status"),
}


def declared_statuses(model, field):
    annotation = get_type_hints(model, include_extras=True)[field]
    if isinstance(annotation, EnumType):
        return [member.value for member in annotation]
    if get_origin(annotation) is Annotated:  # an `OpenEnum` keeps its values only in the JSON schema
        return msgspec.json.schema(annotation)["enum"]
    return get_args(annotation)


@pytest.mark.parametrize("kind", FIELDS)
def test_a_table_gives_the_meaning_and_the_end_of_each_status(kind):
    section = PAGE.text.partition(f"\n## {kind} statuses\n")[2].partition("\n## ")[0]
    documented = re.findall(r"(?m)^\| `(\w+)` \| [^|]+ \| [^|]+ \|$", section)
    assert sorted(documented) == sorted(declared_statuses(*FIELDS[kind]))
