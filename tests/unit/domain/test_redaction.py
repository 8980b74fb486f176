"""Redaction covers `repr()` and `str()`, and changes no stored value or hash."""

from inspect import signature

import msgspec
import pytest

from orderwright import StepOrder, adapters, events
from orderwright.application.back_office.api.models import Order
from orderwright.domain.personal import Person
from orderwright.domain.values import Address
from orderwright.entrypoints.web.dashboard.confirmation import Preview

FIELDS = {"name": "Recipient", "street": "1 Main Street", "city": "Oslo", "country": "NO"}
ADDRESS = Address(**FIELDS)
OPTIONAL = "region=None, postal_code=None, company=None, street2=None"


def test_only_the_text_is_redacted():
    assert str(ADDRESS) == repr(ADDRESS)
    assert ADDRESS.street not in f"{Person(ship_to=ADDRESS)}"
    assert msgspec.to_builtins(ADDRESS) == FIELDS
    assert repr(ADDRESS) == f"Address(name=<redacted>, street=<redacted>, city=<redacted>, country='NO', {OPTIONAL})"


@pytest.mark.parametrize(
    "kind",
    [
        adapters.AssessRisk,
        adapters.BuyLabel,
        adapters.LabelBought,
        adapters.NotifyCustomer,
        adapters.PickParcel,
        events.ShippingAddressChanged,
        Order,
        StepOrder,
    ],
)
def test_the_text_of_an_object_hides_the_redacted_objects_in_it(kind):
    value = kind(**dict.fromkeys(signature(kind).parameters, ADDRESS))
    assert ADDRESS.street not in f"{value} {value!s} {value!r}"


def test_the_digest_of_a_confirmation_covers_redacted_fields():
    other = Address(**FIELDS | {"street": "2 Main Street"})
    digests = [Preview(summary="move", effect=effect, apply=print).digest for effect in (ADDRESS, ADDRESS, other)]
    assert repr(other) == repr(ADDRESS)
    assert digests[0] == digests[1] != digests[2]
