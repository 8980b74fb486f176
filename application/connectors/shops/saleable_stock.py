"""Calculate the stock that a shop may offer.

The units on sale are those on hand, less those of reservations, less all units that orders from any source still need,
less the units that shops have reserved for orders which Orderwright has not taken, less the safety stock.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple

from orderwright.application.connectors.shops.api import Product
from orderwright.application.connectors.shops.stock_commands import recorded_streams
from orderwright.application.pipeline.bundles.stock import complete_bundles
from orderwright.application.pipeline.damaged_orders import DamagedOrder, fail
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.order_views import PAGE, read_each, view_of
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.bundles import Component, Recipe
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process.core.context import StockBook
from orderwright.domain.stock import Stock
from orderwright.domain.streams import split_fulfillment_id, stock_stream, warehouse_and_sku


class _Demand(NamedTuple):
    """An order's units of one SKU that are in no parcel, and its highest parcel number when the order was read."""

    units: int
    last_parcel: int
    reservation: str = ""  # which has some of these units


class Figure(NamedTuple):
    """The `quantity` that a product should have in the shop, of which the shop itself subtracts the `included` units."""

    product: Product
    quantity: int
    included: int

    def change_from(self, figure: int) -> int:
        """Return how many more units we would offer than the shop does with this figure."""
        return self.quantity - max(figure, self.included)


class SkuStock(NamedTuple):
    """A SKU's `levels` by warehouse, the warehouses at which anybody has recorded it, and its recipe if it has one."""

    levels: Mapping[str, Stock]
    recorded_at: Sequence[str]
    recipe: Recipe

    def untracked_at(self) -> str:
        """Return the warehouse that ships the SKU without a count, or an empty string."""
        return next((name for name, level in self.levels.items() if not level.is_tracked), "")


class Catalog(NamedTuple):
    """A shop's products, sorted by whether their stock can be published.

    A `publishable` product comes with its recipe, which is one unit of itself unless it is a bundle. No warehouse has
    ever had the `unknown` products, and the shop keeps no stock figure for those that are `not_counted`.
    """

    publishable: list[tuple[Product, Recipe]]
    without_sku: list[Product]
    shared_sku: list[Product]
    unknown: list[Product]
    not_counted: list[Product]


@dataclass(frozen=True, slots=True, kw_only=True)
class SaleableStock:
    """The stock on sale at `warehouses`. `untracked` has the encoded SKUs of the warehouses without tracked stock."""

    store: TransactionalStore
    unshipped_orders: Callable[[], Sequence[str]]
    warehouses: Sequence[str]
    untracked: Collection[str]

    def classify(self, products: Iterable[Product]) -> Catalog:
        """Sort the products by whether their stock can be published. Omit those of warehouses without tracked stock."""
        products = list(products)
        products_per_sku = Counter(product.sku for product in products)
        on_sale = {encode_id(sku) for sku in products_per_sku if sku}
        recipes = self.store.bundles.recipes(on_sale)
        known = self._known(on_sale.union(part.sku for recipe in recipes.values() for part in recipe))
        catalog = Catalog(publishable=[], without_sku=[], shared_sku=[], unknown=[], not_counted=[])
        for product in products:
            sku = encode_id(product.sku) if product.sku else ""
            recipe = recipes.get(sku) or (Component(sku=sku, quantity=1),)
            skus = {part.sku for part in recipe}
            if not sku:
                catalog.without_sku.append(product)
            elif any(part in self.untracked for part in skus):
                continue
            elif not skus <= known:
                catalog.unknown.append(product)
            elif products_per_sku[product.sku] > 1:
                catalog.shared_sku.append(product)
            elif product.quantity is None:
                catalog.not_counted.append(product)
            else:
                catalog.publishable.append((product, recipe))
        return catalog

    def figures(
        self,
        shop: str,
        products: Sequence[Product],
        rows: Iterable[tuple[str, ShopOrderRow]],
        safety_stock: int,
        *,
        on_damage: Callable[[DamagedOrder], object] = fail,
    ) -> Iterator[Figure]:
        """Yield each publishable product with the figure that the shop should have.

        After a call of `on_damage`, a figure can be too high, because it ignores what that order still needs.
        """
        uncounted = Counter[str]()  # all shops' reserved units that no order here covers
        included = Counter[str]()  # the reserved units in this shop's figures
        for name, row in rows:
            uncounted.update(row.uncounted)
            if name == shop:
                included.update(row.included)
        publishable = self.classify(products).publishable
        demand = self._demand(on_damage)  # before the stock, so that an allocation in between cannot be missed
        for product, on_sale in self._quantities(publishable, demand, uncounted, safety_stock):
            yield Figure(product, on_sale + included[product.sku], included[product.sku])

    def stock_of(self, skus: Collection[str]) -> dict[str, SkuStock]:
        """Describe these encoded SKUs."""
        found = {}
        for page in batches(skus, PAGE):
            recipes = self.store.bundles.recipes(page)
            book = self._book(page)
            streams = [stock_stream(name, sku) for sku in page for name in self.warehouses]
            recorded = recorded_streams(self.store, book, streams)
            for sku in page:
                levels = {name: book[stock_stream(name, sku)] for name in self.warehouses}
                recorded_at = [name for name in self.warehouses if stock_stream(name, sku) in recorded]
                found[sku] = SkuStock(levels, recorded_at, recipes.get(sku, ()))
        return found

    def lacking(self, units: Mapping[str, int]) -> dict[str, set[str]]:
        """Return, for each of the shop's SKUs, the encoded SKUs of which too few are available for all these units."""
        recipes = self.store.bundles.recipes({encode_id(sku) for sku in units})
        parts = {sku: recipes.get(encode_id(sku)) or (Component(sku=encode_id(sku), quantity=1),) for sku in units}
        needed = Counter[str]()
        for sku, recipe in parts.items():
            needed.update({part.sku: part.quantity * units[sku] for part in recipe if part.sku not in self.untracked})
        stocks = self._stocks(needed)
        for sku, levels in stocks.items():
            needed[sku] -= sum(level.allocatable() - level.backordered for level in levels.values())
        return {sku: {part.sku for part in recipe if needed[part.sku] > 0} for sku, recipe in parts.items()}

    def _quantities(
        self,
        products: Sequence[tuple[Product, Recipe]],
        demand: Mapping[str, Mapping[str, _Demand]],
        uncounted: Counter[str],
        safety_stock: int,
    ) -> Iterator[tuple[Product, int]]:
        """Yield the units on sale. `uncounted` are those that shops reserved for orders which Orderwright lacks."""
        recipes = self.store.bundles.recipes({encode_id(sku) for sku in uncounted})
        reserved = Counter[str]()
        for sku, count in uncounted.items():
            for part in recipes.get(encode_id(sku)) or (Component(sku=encode_id(sku), quantity=1),):
                reserved[part.sku] += count * part.quantity
        for page in batches(products, PAGE):
            stocks = self._stocks({part.sku for _, recipe in page for part in recipe})
            free = {
                decode_id(sku): _free(list(levels.values()), demand.get(sku, {})) - reserved[sku] - safety_stock
                for sku, levels in stocks.items()
            }
            for product, recipe in page:
                is_limited = (all(level.is_tracked for level in stocks[part.sku].values()) for part in recipe)
                if not any(is_limited):
                    continue
                in_one_warehouse = 0  # a bundle needs all its components at the same warehouse
                for name in self.warehouses:
                    unallocated = {decode_id(part.sku): stocks[part.sku][name].allocatable() for part in recipe}
                    in_one_warehouse += complete_bundles(recipe, unallocated)
                yield product, min(in_one_warehouse, complete_bundles(recipe, free))

    def _known(self, skus: Collection[str]) -> set[str]:
        """Return those of the SKUs that a warehouse has ever had."""
        streams = (stock_stream(name, sku) for sku in skus for name in self.warehouses)
        known = set[str]()
        for page in batches(streams, 5000):
            moved = self.store.stock.moved_by(page, self.store.now() + timedelta(days=1))
            known.update(warehouse_and_sku(stream)[1] for stream in moved)
        return known

    def _demand(self, on_damage: Callable[[DamagedOrder], object]) -> Mapping[str, Mapping[str, _Demand]]:
        """Return, by SKU and order, the units that are backordered or wait for their allocation."""
        demand = defaultdict[str, dict[str, _Demand]](dict)
        for order_ids in batches(self.unshipped_orders(), PAGE):
            for view in read_each(self.store, order_ids, view_of).values():
                if isinstance(view, DamagedOrder):
                    on_damage(view)
                    continue
                digital = {line.number for line in view.placed.lines if line.digital}
                physical = [units for units in view.order.to_plan() if units.line not in digital]
                last_parcel = max(view.fulfillments, default=0)
                linked = view.order.reservation if view.order.reserved else None
                for units in physical:
                    earlier = demand[units.sku].get(view.order_id, _Demand(0, 0)).units
                    demand[units.sku][view.order_id] = _Demand(
                        earlier + units.quantity, last_parcel, linked.reservation if linked else ""
                    )
        return demand

    def _book(self, skus: Collection[str]) -> StockBook:
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=False)
        streams = [stock_stream(name, sku) for sku in skus for name in self.warehouses]
        cache.read(streams)
        return cache.book(streams)

    def _stocks(self, skus: Collection[str]) -> dict[str, dict[str, Stock]]:
        book = self._book(skus)
        return {sku: {name: book[stock_stream(name, sku)] for name in self.warehouses} for sku in skus}


def _free(levels: Sequence[Stock], demand: Mapping[str, _Demand]) -> int:
    """Return the allocatable units less the demand that is neither reserved nor allocated since the orders were read."""
    still_needed = Counter[str]()
    for order_id, item in demand.items():
        still_needed[order_id] = item.units - sum(stock.reserved_for(item.reservation) for stock in levels)
    for stock in levels:
        for parcel, quantity in stock.allocations.items():
            order_id, number = split_fulfillment_id(parcel)
            if order_id in demand and number > demand[order_id].last_parcel:
                still_needed[order_id] -= quantity
    return sum(stock.allocatable() for stock in levels) - (+still_needed).total()
