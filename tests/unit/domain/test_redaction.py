"""A redacted repr changes no other text, and no hash."""

from hashlib import sha256

import msgspec

from orderwright.domain.personal import Person
from orderwright.domain.values import Address
from orderwright.entrypoints.web.dashboard.confirmation import Preview

FIELDS = {"name": "Recipient", "street": "1 Main Street", "city": "Oslo", "country": "NO"}
ADDRESS = Address(**FIELDS)
OPTIONAL = "region=None, postal_code=None, company=None, street2=None"
COMPLETE = f"Address(name='Recipient', street='1 Main Street', city='Oslo', country='NO', {OPTIONAL})"


def test_only_the_repr_is_redacted():
    assert str(ADDRESS) == COMPLETE
    assert COMPLETE in f"{Person(ship_to=ADDRESS)}"
    assert msgspec.to_builtins(ADDRESS) == FIELDS
    assert repr(ADDRESS) == f"Address(name=<redacted>, street=<redacted>, city=<redacted>, country='NO', {OPTIONAL})"


def test_the_digest_of_a_confirmation_covers_redacted_fields():
    preview = Preview(summary="move", effect=ADDRESS, apply=print)
    assert preview.digest == sha256(f"('move', {COMPLETE})".encode()).hexdigest()
