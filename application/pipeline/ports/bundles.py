"""The interface of the store for the recipes of bundles and for variations. All SKUs are encoded."""

from collections.abc import Collection, Sequence
from typing import NamedTuple, Protocol

from orderwright.domain.bundles import Recipe, Recipes
from orderwright.domain.variations import Variations


class RecipeChange(NamedTuple):
    """The new recipe of a SKU, and the text for the audit log. An empty recipe removes the bundle."""

    sku: str
    recipe: Recipe
    audit_entry: str


class BundleStore(Protocol):
    """The current recipes. Nothing is cached, so a change applies to the next call in every process."""

    def recipes(self, skus: Collection[str]) -> Recipes:
        """Return the recipes of those SKUs that are bundles, in one round trip at most. Each is a `stock_recipe`."""

    def definitions(self, skus: Collection[str]) -> tuple[Recipes, Variations]:
        """Return what `expand_lines` needs for lines with these SKUs, in one round trip at most.

        That includes the recipes of their parents, and the variations among the components. A bundle is no variation.
        """

    def save_variations(self, shop: str, variations: Variations, others: Collection[str]) -> None:
        """Store a shop's variations, and remove those whose SKU is among `others`."""

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        """Return the recipes of the SKUs that follow `after`, sorted by SKU."""

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        """Store the changes and their audit entries atomically, without checking them."""
