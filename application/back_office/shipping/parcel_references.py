"""The reference that names a parcel in the address export, and that a carrier's portal returns in its tracking file.

The first export of a parcel has the reference `ORDER/P1`. Later ones add their version, as in `ORDER/P1V2`, so that a
tracking file shows from which export a label was made. The `P` keeps a spreadsheet from reading `2026/1` as a date.
"""

import re
from typing import NamedTuple

_REFERENCE = re.compile(r"(.+)/P([1-9][0-9]{0,5})(?:V([1-9][0-9]{0,5}))?")


class ParcelReference(NamedTuple):
    order_id: str
    number: int
    export_version: int


def parcel_reference(order_id: str, number: int, export_version: int = 1) -> str:
    """Name a parcel in a single cell."""
    return f"{order_id}/P{number}" + (f"V{export_version}" if export_version > 1 else "")


def parse_reference(text: str) -> ParcelReference | None:
    """Return the parts of a reference, or None if the text has another form. The order ID is not validated."""
    match = _REFERENCE.fullmatch(text)
    return ParcelReference(match[1], int(match[2]), int(match[3] or 1)) if match else None
