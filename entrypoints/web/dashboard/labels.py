"""Plain words of the pages for what the program has names for."""

import re
from collections.abc import Mapping

from orderwright.application.queries.labels import SERVICES, STEPS, format_duration, spaced
from orderwright.domain.keys import decode_id
from orderwright.domain.process import Template

__all__ = [
    "ADDRESS",
    "BREAKERS",
    "FULFILLMENTS",
    "PAGES",
    "PAYMENTS",
    "SERVICES",
    "STAGES",
    "STEPS",
    "decode_id",
    "format_duration",
    "letter",
    "sentence",
    "spaced",
]

PAGES: Mapping[str, str] = {
    "orders": "Orders",
    "warehouse": "Warehouse",
    "letters": "Dead letters",
    "pipeline": "Pipeline",
    "stock": "Stock",
    "settings": "Settings",
    "people": "People",
}
"""What stands at the top of each page, by the names of the routes."""
ADDRESS = (
    ("name", "Name", True),
    ("company", "Company", False),
    ("street", "Street", True),
    ("street2", "Second line", False),
    ("postal_code", "Postal code", False),
    ("city", "City", True),
    ("region", "Region", False),
    ("country", "Country (two letters)", True),
)
"""The fields of an address, what they are called, and whether they must be there."""
STAGES: Mapping[str, str] = {
    "placed": "waits for the risk check",
    "approved": "waits for the authorization",
    "held": "a person has to release a hold",
    "authorized": "waits for a plan",
    "planned": "a parcel has no label yet",
    "labelled": "a parcel waits to be sent",
    "backordered": "waits for stock",
    "handed_over": "a parcel is on its way",
    "delivered": "only the closing is left",
    "cancelling": "is being cancelled",
    "cancelled": "nothing was delivered",
    "closed": "nothing will happen any more",
}
PAYMENTS = (
    "none",
    "authorized",
    "partially_paid",
    "paid",
    "partially_refunded",
    "refunded",
    "voided",
    "overcharged",
    "unpaid",
    "written_off",
)
FULFILLMENTS = ("unfulfilled", "backordered", "partial", "fulfilled", "delivered", "cancelled")
BREAKERS: Mapping[str, str] = {
    "closed": "closed: it is called",
    "open": "open: nobody calls it",
    "half_open": "half-open: a few calls try it",
    "recovering": "recovering: what waited goes on, a little at a time",
}


def letter(part: int, ordinal: int) -> str:
    """What the customer was written, by the run that did it."""
    match ordinal:
        case Template.SHIPPED:
            return f"parcel {part} is on its way"
        case Template.PLACED:
            return "the order is there"
        case Template.DELAYED:
            return "some of it comes later"
        case number if number > Template.REFUNDED:
            return "money goes back"
        case number if number > Template.CANCELLED:
            return "something was cancelled"
        case _:
            return "the payment did not go through"


def sentence(name: str) -> str:
    """`OrderPlaced` as people write it."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).capitalize()
