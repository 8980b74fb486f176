"""Value objects for shipping labels: the sender, the parcel's contents and size, and the label file."""

from typing import Literal

from msgspec import Struct

from orderwright.domain.public_model import PublicStruct
from orderwright.domain.redaction import redact_repr
from orderwright.domain.text import Text
from orderwright.domain.values import Address, Money, Units

LabelMediaType = Literal["application/pdf", "image/png", "image/svg+xml", "application/zpl"]
Size = tuple[float, float, float]
"""Length, width and height in centimeters."""
HS_CODE_PATTERN = r"^[0-9]{4}(\.?[0-9]{2}){1,3}$"

_EU_CUSTOMS_UNION = "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MC MT NL PL PT RO SE SI SK"
_SPECIAL_POSTAL_CODES = {  # by country: the prefixes of areas that count as separate customs areas
    "DE": ("27498", "78266"),  # Heligoland, Buesingen
    "ES": ("35", "38", "51", "52"),  # Canary Islands, Ceuta, Melilla
    "FI": ("22",),  # Aland
    "FR": ("97", "984", "986", "987", "988"),  # overseas departments and territories
    "IT": ("22061", "23041"),  # Campione, Livigno
    "US": ("09", "340", "962", "963", "964", "965", "966", "969", "96799"),  # military mail, Pacific islands
}
_TERRITORIES = {
    "GB": {"JE": "JE", "GY": "GG"},
    "US": {"006": "PR", "007": "PR", "008": "VI", "009": "PR"},
}
"""The country codes of territories that addresses often give as a part of another country, by postal code prefix."""


class TaxId(Struct, frozen=True, kw_only=True):
    """A sender's tax number. `type` is, for example, EORI or IOSS, and `country` issued the number."""

    type: str
    number: str
    country: str


@redact_repr("phone", "email")
class ShipFrom(Struct, frozen=True, kw_only=True):
    """A warehouse's address, contact details and data for customs declarations."""

    address: Address
    phone: str = ""
    email: str = ""
    tax_ids: tuple[TaxId, ...] = ()
    export_exemption: str = ""


class ParcelItem(Struct, frozen=True, kw_only=True, gc=False):
    """The units of one order line in a parcel. `sku` is spelled as the shop submitted it.

    `value` (excluding tax) and `weight_g` cover all units. Unknown values are 0 or empty. `manufacturer_product_id` and
    `gtin` identify the product for the EU's customs.
    """

    line: int
    sku: str
    description: str
    quantity: int
    value: Money
    weight_g: int = 0
    hs_code: str = ""
    origin_country: str = ""
    manufacturer_product_id: str = ""
    gtin: str = ""


class CustomsEntry(PublicStruct, frozen=True, kw_only=True):
    """Customs data for one order line.

    `unit_value` is the declared value of one unit, in minor units. If `unit_value` is 0 (the default), Orderwright
    calculates the declared value from the line's price.
    """

    line: int
    hs_code: str
    origin_country: str
    unit_value: int = 0


class ParcelDetails(Struct, frozen=True, kw_only=True):
    """The weight, size and customs data that an operator entered for a parcel that shipped with `units`."""

    units: tuple[Units, ...]
    weight_g: int
    size_cm: Size | None
    customs: tuple[CustomsEntry, ...]


@redact_repr("content")
class LabelDocument(Struct, frozen=True, kw_only=True):
    """A printable shipping label. It contains personal data, so it is never stored in an event."""

    media_type: LabelMediaType
    content: bytes


def describe_cost(cost: Money) -> str:
    """Return a label's cost for the timeline. Zero means that the carrier gave no price."""
    return Text("costs ", cost) if cost.amount else "cost unknown"


def needs_customs(origin: Address, destination: Address) -> bool:
    return _customs_area(origin) != _customs_area(destination)


def _customs_area(address: Address) -> str:
    postal_code = (address.postal_code or "").strip().upper()
    for prefix, territory in _TERRITORIES.get(address.country, {}).items():
        if postal_code.startswith(prefix):
            return territory
    for prefix in _SPECIAL_POSTAL_CODES.get(address.country, ()):
        if postal_code.startswith(prefix):
            return f"{address.country}-{prefix}"
    return "EU" if address.country in _EU_CUSTOMS_UNION.split() else address.country
