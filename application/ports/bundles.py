"""The interface of the store for the recipes of bundles. All SKUs are encoded."""

from collections.abc import Collection, Sequence
from typing import NamedTuple, Protocol

from orderwright.domain.bundles import Recipe, Recipes


class RecipeChange(NamedTuple):
    """The new recipe of a SKU, and the text for the audit log. An empty recipe removes the bundle."""

    sku: str
    recipe: Recipe
    audit_entry: str


class BundleStore(Protocol):
    """The current recipes. Nothing is cached, so a change applies to the next call in every process."""

    def recipes(self, skus: Collection[str]) -> Recipes:
        """Return the recipes of those SKUs that are bundles, in one round trip at most."""

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        """Return the recipes of the SKUs that follow `after`, sorted by SKU."""

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        """Store the changes and their audit entries atomically, without checking them."""
