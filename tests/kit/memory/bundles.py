"""In-memory fake of the store for the recipes of bundles."""

from collections.abc import Collection, Sequence

from orderwright.application.pipeline.ports.bundles import RecipeChange
from orderwright.domain.bundles import Recipe, Recipes, stock_recipe
from orderwright.domain.variations import Variation, Variations


class MemoryBundles:
    """A `BundleStore`. It keeps no audit log."""

    def __init__(self) -> None:
        self._recipes: dict[str, Recipe] = {}
        self.variations: dict[str, Variation] = {}

    def recipes(self, skus: Collection[str]) -> Recipes:
        return {sku: stock_recipe(self._recipes[sku], self.variations) for sku in skus if sku in self._recipes}

    def definitions(self, skus: Collection[str]) -> tuple[Recipes, Variations]:
        parents = [self.variations[sku].parent_sku for sku in skus if sku in self.variations]
        recipes = {sku: self._recipes[sku] for sku in (*skus, *parents) if sku in self._recipes}
        named = {*skus, *(part.sku for recipe in recipes.values() for part in recipe)} - recipes.keys()
        return recipes, {sku: each for sku, each in self.variations.items() if sku in named}

    def save_variations(self, shop: str, variations: Variations, others: Collection[str]) -> None:
        del shop
        self.variations = {sku: each for sku, each in self.variations.items() if sku not in others} | dict(variations)

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        return {sku: self._recipes[sku] for sku in sorted(sku for sku in self._recipes if sku > after)[:limit]}

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        del actor
        changed = self._recipes | {change.sku: change.recipe for change in changes}
        self._recipes = {sku: recipe for sku, recipe in changed.items() if recipe}
