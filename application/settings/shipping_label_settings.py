"""Settings for shipping labels: a warehouse's address, and the weight and customs data of a product."""

from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict, Field

from orderwright.domain.countries import COUNTRIES
from orderwright.domain.shipping import HS_CODE_PATTERN
from orderwright.domain.values import Address


def _validate_country(code: str) -> str:
    if code not in COUNTRIES:
        raise ValueError("must be an ISO 3166 country code, such as DE")
    return code


Grams = Annotated[int, Field(ge=0, le=10**7)]
Centimeters = Annotated[float, Field(gt=0, le=1000)]
_Country = Annotated[str, AfterValidator(_validate_country)]
_Text = Annotated[str, Field(min_length=1, max_length=200)]


class TaxIdSettings(BaseModel):
    """A tax number for customs declarations, and the country that issued it."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    type: _Text
    number: _Text
    country: _Country


class SenderSettings(BaseModel):
    """The sender on a warehouse's labels."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    name: _Text
    street: _Text
    city: _Text
    country: _Country
    region: _Text | None = None
    postal_code: _Text | None = None
    company: _Text | None = None
    street2: _Text | None = None
    phone: str = ""
    email: str = ""
    tax_ids: tuple[TaxIdSettings, ...] = ()
    export_exemption: str = ""

    def address(self) -> Address:
        """Return the postal address."""
        return Address(**self.model_dump(exclude={"phone", "email", "tax_ids", "export_exemption"}))


class ProductSettings(BaseModel):
    """A product's name, the weight of one unit, its customs data, and the barcode that packers scan."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    name: Annotated[str, Field(max_length=200)] = ""
    weight_g: Grams = 0
    hs_code: Annotated[str, Field(pattern=HS_CODE_PATTERN)] | None = None
    origin_country: _Country | None = None
    barcode: Annotated[str, Field(pattern=r"^[!-~]([ -~]{0,126}[!-~])?$")] | None = None
