"""An example request for a label."""

from msgspec.structs import replace

from orderwright.domain import outside
from orderwright.domain.personal import Person
from orderwright.domain.shipping import ParcelItem
from orderwright.domain.values import Address, Money

HOME = Address(name="Test Customer", street="2 Test Ave", city="Austin", country="US", postal_code="78701")
CUPS = ParcelItem(line=1, sku="CUP", description="Cup", quantity=2, value=Money(amount=1990, currency="USD"))
REQUEST = outside.BuyLabel(
    key="o1+1:label:1", fulfillment_id="o1+1", warehouse="north", person=Person(ship_to=HOME), units=2, items=(CUPS,)
)


def send(router, request=REQUEST, **changes):
    return router.call(replace(request, **changes), inquire_first=False)
