"""The entries of the `shops` setting."""

from typing import Annotated, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, SecretStr, model_validator
from pydantic_core import PydanticCustomError

from orderwright.application.pipeline.settings.durations import IN_SECONDS

ShopName = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]{0,31}$")]
SHOP_SECRETS = ("key", "secret", "token", "webhook_secret")
Interval = Annotated[float, Field(ge=0.1, le=86_400), IN_SECONDS]


class ShopSettings(BaseModel):
    """A connected shop. The platform's adapter checks that the credentials which it needs are present."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True, hide_input_in_errors=True)

    platform: Literal["woocommerce", "shopify"]
    url: Annotated[str, Field(pattern=r"^https?://[^\s@?#]+$")]
    key: SecretStr | None = None
    secret: SecretStr | None = None
    token: SecretStr | None = None
    webhook_secret: SecretStr | None = None
    id_prefix: Annotated[str, Field(max_length=32)] = ""
    emails: Literal["shop", "orderwright"] = "shop"
    include_unpaid: bool = False
    pay_later_methods: tuple[Annotated[str, Field(min_length=1)], ...] = ()
    include_test_orders: bool = False
    shipping_methods: dict[str, Literal["standard", "express", "pick-up"]] = Field(default_factory=dict)
    publish_stock: bool = False
    follow_stock: bool = False
    send_refunds: bool = False
    safety_stock: Annotated[int, Field(ge=0, le=1_000_000)] = 0
    poll_s: Interval = 30.0
    stock_interval_s: Interval = 120.0
    timeout_s: Annotated[float, Field(ge=0.1, le=120), IN_SECONDS] = 30.0
    ship_statuses: Annotated[tuple[str, ...], Field(min_length=1)] = ("processing",)
    keys_in_url: bool = False
    location: str = ""
    counter_warehouse: str = ""

    def pays_later(self, method: str) -> bool:
        """Return whether `pay_later_methods` names this payment method, ignoring case."""
        return method.casefold() in map(str.casefold, self.pay_later_methods)

    @model_validator(mode="after")
    def _validate_statuses(self) -> Self:
        if final := {"completed", "cancelled", "refunded", "trash", "failed", "pending"} & set(self.ship_statuses):
            raise PydanticCustomError("shop", "ship_statuses must not contain {status}", {"status": min(final)})
        return self


def validate_prefixes(shops: dict[str, ShopSettings]) -> dict[str, ShopSettings]:
    """Refuse shops whose order IDs could collide."""
    if len({shop.id_prefix for shop in shops.values()}) < len(shops):
        raise ValueError("two shops can use the same order numbers, so give each its own id_prefix")
    return shops
