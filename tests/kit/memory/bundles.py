"""In-memory fake of the store for the recipes of bundles."""

from collections.abc import Collection, Sequence

from orderwright.application.ports.bundles import RecipeChange
from orderwright.domain.bundles import Recipe, Recipes


class MemoryBundles:
    """A `BundleStore`. It keeps no audit log."""

    def __init__(self) -> None:
        self._recipes: dict[str, Recipe] = {}

    def recipes(self, skus: Collection[str]) -> Recipes:
        return {sku: self._recipes[sku] for sku in skus if sku in self._recipes}

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        return self.recipes(sorted(sku for sku in self._recipes if sku > after)[:limit])

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        del actor
        changed = self._recipes | {change.sku: change.recipe for change in changes}
        self._recipes = {sku: recipe for sku, recipe in changed.items() if recipe}
