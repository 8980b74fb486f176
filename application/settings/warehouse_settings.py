"""The entries of the `warehouses` setting."""

from typing import Annotated, Self

from pydantic import BaseModel, ConfigDict, Field, SecretStr, model_validator
from pydantic_core import PydanticCustomError

Country = Annotated[str, Field(pattern=r"^[A-Z]{2}$")]
Identifier = Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9_.]{0,31}$")]
URL = r"https?(\+insecure)?://\S+"
FACTORY = r"[A-Za-z_][\w.]*:[A-Za-z_]\w*"
WarehouseService = Annotated[str, Field(pattern=rf"^(manual|{URL}|{FACTORY})?$")]


class WarehouseSettings(BaseModel):
    """A warehouse, the destination countries for which it is preferred, and how it ships.

    `service` replaces the setting `warehouse_service`, and `service_token` is the only token that it receives.
    """

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    id: Identifier
    countries: tuple[Country, ...] = ()
    service: WarehouseService = ""
    service_token: SecretStr | None = None
    buys_labels: bool = False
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


def token_setting(warehouse_id: str) -> str:
    """Return the name under which the environment holds a warehouse's `service_token`, without the prefix."""
    return f"warehouse_{warehouse_id.lower().replace('.', '_')}_service_token"
