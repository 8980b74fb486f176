"""The interface of the store for the shop's own product names, which any customer may see. All SKUs are encoded."""

from collections.abc import Collection, Mapping
from typing import Protocol


class ProductCatalog(Protocol):
    """The names from connected shops and from deliveries. It never holds text from an order."""

    def names(self, skus: Collection[str]) -> dict[str, str]:
        """Return the names that exist. A connected shop's name takes precedence over a delivery's."""

    def save(self, names: Mapping[str, str], *, shop: str = "") -> None:
        """Store names from a connected shop, or else from a delivery. Other SKUs keep theirs."""
