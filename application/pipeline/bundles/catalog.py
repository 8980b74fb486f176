"""Set and remove the recipes of bundles. A change applies to the orders that are accepted afterward.

A bundle has no stock of its own and is no component of another. A change locks the bundle's stock streams, as a stock
delivery does, so that neither can miss the other.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from orderwright.application.pipeline.bundles.models import BundleChange, BundleComponent
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.ports.bundles import RecipeChange
from orderwright.application.pipeline.submission import parse_note
from orderwright.application.pipeline.submission.schema import MAX_AMOUNT, MAX_QUANTITY
from orderwright.domain.bundles import Component, Recipe, Recipes
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup, suppliers_by_sku
from orderwright.domain.stock import Stock
from orderwright.domain.streams import stock_stream

MAX_COMPONENTS = 100
MAX_NAME_LENGTH = 200
_LOCK = "bundles"


@dataclass(frozen=True, slots=True)
class BundleCatalog:
    """Reads and changes recipes. Thread-safe. After `CommandRefused`, nothing has changed."""

    store: TransactionalStore
    warehouses: Sequence[str] = ()
    setups: Mapping[str, WarehouseSetup] = field(default_factory=dict)

    def all(self) -> Recipes:
        """Return every recipe, sorted by the encoded SKU of its bundle."""
        return self.store.bundles.page()

    def recipe(self, sku: str) -> Recipe:
        """Return the recipe for an encoded SKU. That of an ordinary product is empty."""
        return self.store.bundles.recipes([sku]).get(sku, ())

    def stock_sku(self, sku: str) -> str:
        """Return the encoded SKU, or that of its parent if it is a variation without its own stock."""
        _, variations = self.store.bundles.definitions([sku])
        return variations[sku].parent_sku if sku in variations else sku

    def set(
        self, bundles: Mapping[str, Sequence[BundleComponent]], *, actor: str, dry_run: bool = False
    ) -> list[BundleChange]:
        """Define or redefine these bundles in one transaction. The SKUs are as the shop spells them."""
        new = {encode_id(validate_id(sku, "sku")): _recipe(sku, parts) for sku, parts in bundles.items()}
        warehouses = sorted({*self.warehouses, *self.store.stock.warehouses()})
        streams = [stock_stream(warehouse, sku) for sku in new for warehouse in warehouses]
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=False)
        cache.read(streams)
        warnings = {sku: self.warning(recipe) for sku, recipe in new.items()}
        with self.store.transaction() as transaction:
            book = cache.locked_book(transaction, streams, [_LOCK])
            old = transaction.bundles.page()
            _refuse_nesting({**old, **new})
            results = []
            changes = []
            for sku, recipe in new.items():
                stocks = {warehouse: book[stock_stream(warehouse, sku)] for warehouse in warehouses}
                if sku not in old:
                    _refuse_stock(sku, stocks, self.setups)
                status = "unchanged"
                if recipe != old.get(sku):
                    changes.append(RecipeChange(sku, recipe, f"bundle {decode_id(sku)}: set to {describe(recipe)}"))
                    status = "changed" if sku in old else "created"
                waiting = []
                for stock in stocks.values():
                    waiting += [decode_id(order_id) for order_id, units in stock.backorders.items() if units]
                results.append(
                    BundleChange(
                        sku=decode_id(sku), status=status, waiting_orders=tuple(waiting), warning=warnings[sku]
                    )
                )
            if changes and not dry_run:
                transaction.bundles.save(changes, actor)
        return results

    def warning(self, recipe: Recipe) -> str:
        """Explain why no warehouse can ship the bundle, if a component is only at a supplier that lacks the others."""
        skus = {part.sku for part in recipe}
        if any(skus <= setup.skus for setup in self.setups.values()):
            return ""
        tracked = [name for name in self.warehouses if not self.setups.get(name, WarehouseSetup()).untracked]
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=False)
        for sku, supplier in sorted(suppliers_by_sku(self.setups).items()):
            if sku not in skus:
                continue
            streams = [stock_stream(warehouse, sku) for warehouse in tracked]
            cache.read(streams)
            book = cache.book(streams)
            if not any(book[stream].on_hand or book[stream].incoming for stream in streams):
                return (
                    f"no warehouse can ship it: only {supplier} has {decode_id(sku)}, and it does not supply all "
                    f"components. Stock {decode_id(sku)} with the others, or sell it separately"
                )
        return ""

    def remove(self, sku: str, *, actor: str, dry_run: bool = False) -> BundleChange:
        """Remove a bundle, which makes its SKU an ordinary product. Raises `NotFound`."""
        stored = encode_id(validate_id(sku, "sku"))
        with self.store.transaction() as transaction:
            transaction.lock([_LOCK])
            if not transaction.bundles.recipes([stored]):
                raise NotFound(f"there is no bundle {sku}")
            if not dry_run:
                transaction.bundles.save([RecipeChange(stored, (), f"bundle {decode_id(stored)}: removed")], actor)
        return BundleChange(sku=decode_id(stored), status="removed")


def describe(recipe: Recipe) -> str:
    """Return a recipe as one line of text."""
    has_weights = any(part.price_weight != 1 or part.is_equal for part in recipe)
    return ", ".join(
        f"{part.quantity} x {decode_id(part.sku)}" + (f" (price weight {part.price_weight})" if has_weights else "")
        for part in recipe
    )


def _recipe(sku: str, parts: Sequence[BundleComponent]) -> Recipe:
    if problem := next(_problems(parts), ""):
        raise CommandRefused(f"bundle {sku} {problem}", field="components")
    is_equal = len(parts) > 1 and all(part.price_weight == 1 for part in parts)
    return tuple(
        Component(
            sku=encode_id(validate_id(part.sku, "components")),
            quantity=part.quantity,
            price_weight=1 if part.price_weight is None else part.price_weight,
            name=parse_note(part.name.strip(), f"the name of {part.sku}"),
            is_equal=is_equal,
        )
        for part in parts
    )


def _problems(parts: Sequence[BundleComponent]) -> Iterator[str]:
    if not 1 <= len(parts) <= MAX_COMPONENTS:
        yield f"must have 1 to {MAX_COMPONENTS} components, not {len(parts)}"
    skus = Counter(validate_id(part.sku, "components") for part in parts)
    yield from (f"lists {sku} twice; list it once, with its total quantity" for sku in skus if skus[sku] > 1)
    for part in parts:
        if not 1 <= part.quantity <= MAX_QUANTITY:
            yield f"needs a quantity of 1 to {MAX_QUANTITY:,} for {part.sku}, not {part.quantity}"
        if not 0 <= (part.price_weight or 0) <= MAX_AMOUNT:
            yield f"needs a price weight of 0 to {MAX_AMOUNT:,} for {part.sku}"
        if part.price_weight is None and len(parts) > 1:
            yield f"has no price weight for {part.sku}; give each component one, such as its price in cents"
        if len(part.name) > MAX_NAME_LENGTH:
            yield f"needs a name of at most {MAX_NAME_LENGTH} characters for {part.sku}"
    if all(part.price_weight == 0 for part in parts):
        yield "needs a price weight above 0 for at least one component"


def _refuse_nesting(recipes: Recipes) -> None:
    for sku, recipe in recipes.items():
        for part in recipe:
            if part.sku in recipes:
                raise CommandRefused(
                    f"{decode_id(part.sku)} cannot be both a bundle and a component of {decode_id(sku)}; a bundle "
                    "can contain only ordinary products",
                    field="components",
                )


def _refuse_stock(sku: str, stocks: Mapping[str, Stock], setups: Mapping[str, WarehouseSetup]) -> None:
    if suppliers := [warehouse for warehouse, setup in setups.items() if sku in setup.skus]:
        raise CommandRefused(
            f"{suppliers[0]} supplies {decode_id(sku)}, and a bundle ships as its components. Remove it from that "
            "warehouse's `skus` in the `warehouses` setting first, or give the bundle another SKU",
            field="sku",
        )
    for warehouse, stock in stocks.items():
        if stock.on_hand:
            raise CommandRefused(
                f"{decode_id(sku)} has {stock.on_hand} unit(s) on hand at {warehouse}, and a bundle has no stock of "
                "its own. Ship or write off those units first, or give the bundle another SKU",
                field="sku",
            )
