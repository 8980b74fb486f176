"""The entries of the settings that say how goods ship: `warehouses`, and `ship_from` and `products` for labels."""

from typing import Annotated, Self

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, SecretStr, model_validator
from pydantic_core import PydanticCustomError

from orderwright.domain.countries import COUNTRIES
from orderwright.domain.redaction import redact_repr
from orderwright.domain.shipping import HS_CODE_PATTERN
from orderwright.domain.values import Address


def _validate_country(code: str) -> str:
    if code not in COUNTRIES:
        raise ValueError("must be an ISO 3166 country code, such as DE")
    return code


Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$")]
Identifier = Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.]{0,31}$")]
URL = r"https?(\+insecure)?://\S+"
FACTORY = r"[A-Za-z_][\w.]*:[A-Za-z_]\w*"
WarehouseService = Annotated[str, Field(pattern=rf"^(manual|{URL}|{FACTORY})?$")]
Grams = Annotated[int, Field(ge=0, le=10**7)]
Centimeters = Annotated[float, Field(gt=0, le=1000)]
_IsoCountry = Annotated[str, AfterValidator(_validate_country)]
_Text = Annotated[str, Field(min_length=1, max_length=200)]


class _Entry(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


class WarehouseSettings(_Entry):
    """A warehouse, the destination countries for which it is preferred, and how it ships.

    `service` replaces the setting `warehouse_service`, and `service_token` is the only token that it receives.
    """

    id: Identifier
    countries: tuple[Country, ...] = ()
    service: WarehouseService = ""
    service_token: SecretStr | None = None
    buys_labels: bool = False
    reports_times: bool = True
    track_stock: bool = True
    skus: tuple[Annotated[str, Field(min_length=1)], ...] | None = None

    @property
    def has_external_service(self) -> bool:
        """Whether the warehouse names a service that Orderwright calls."""
        return self.service not in {"", "manual"}

    @model_validator(mode="after")
    def _validate_combination(self) -> Self:
        for is_wrong, problem in (
            (self.skus is None and not self.track_stock, "has track_stock = false, so list what it supplies in skus"),
            (self.skus is not None and self.track_stock, "has skus, which requires track_stock = false"),
            (self.service_token and "://" not in self.service, "has a service_token, which requires a URL in service"),
            (self.buys_labels and not self.service, "has buys_labels = true, so set its service to manual or a URL"),
        ):
            if is_wrong:
                raise PydanticCustomError("warehouse", "warehouse {id} {problem}", {"id": self.id, "problem": problem})
        return self


class TaxIdSettings(_Entry):
    """A tax number for customs declarations, and the country that issued it."""

    type: _Text
    number: _Text
    country: _IsoCountry


@redact_repr("street", "city", "postal_code", "company", "street2", "phone", "email")
class SenderSettings(_Entry):
    """The sender on a warehouse's labels."""

    name: _Text
    street: _Text
    city: _Text
    country: _IsoCountry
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


class ProductSettings(_Entry):
    """A product's name, the weight of one unit, its customs data, and the barcode that packers scan.

    With `made_by_shop`, the shop is the manufacturer, so the SKU is also the manufacturer's product ID.
    """

    name: Annotated[str, Field(max_length=200)] = ""
    weight_g: Grams = 0
    hs_code: Annotated[str, Field(pattern=HS_CODE_PATTERN)] | None = None
    origin_country: _IsoCountry | None = None
    barcode: Annotated[str, Field(pattern=r"^[!-~]([ -~]{0,126}[!-~])?$")] | None = None
    manufacturer_product_id: Annotated[str, Field(max_length=64, pattern=r"^\S(.*\S)?$")] | None = None
    made_by_shop: bool | None = None


def _validate_products(products: dict[str, ProductSettings]) -> dict[str, ProductSettings]:
    if "*" in products and products["*"].manufacturer_product_id:
        raise ValueError("manufacturer_product_id identifies one product, so the entry * cannot have it")
    return products


Products = Annotated[dict[str, ProductSettings], AfterValidator(_validate_products)]


def token_setting(warehouse_id: str) -> str:
    """Return the name under which the environment holds a warehouse's `service_token`, without the prefix."""
    return f"warehouse_{warehouse_id.lower().replace('.', '_')}_service_token"
