"""The public models of bundle definitions."""

from dataclasses import dataclass

from orderwright.domain.public_model import PublicModel


@dataclass(frozen=True, slots=True, kw_only=True)
class BundleComponent(PublicModel):
    """One product in a bundle, with its number of units in one bundle."""

    sku: str
    quantity: int
    price_weight: int | None = None
    """The value of one unit, such as its price. The bundle's price is split in proportion. It is required unless
    the bundle has only one component."""
    name: str = ""
    """The name on packing slips and customs declarations."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bundle(PublicModel):
    """A product that is sold under one SKU and shipped as its components."""

    sku: str
    components: tuple[BundleComponent, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class BundleChange(PublicModel):
    """The result of setting or removing a bundle."""

    sku: str
    status: str
    """`created`, `changed`, `unchanged` or `removed`."""
    waiting_orders: tuple[str, ...] = ()
    """The backordered orders that were accepted before the SKU became a bundle. They need stock of the SKU itself."""
    warning: str = ""
    """Why no warehouse can ship the bundle, if a component comes only from a warehouse that lacks the others."""
