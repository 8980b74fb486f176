"""Calculate the stock that a shop may offer, and publish it to the shop.

The units on sale are those on hand, less all units that orders from any source still need, less the units that shops
have reserved for orders which Orderwright has not taken, less the safety stock.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from typing import NamedTuple

from orderwright.application.bundles.stock import complete_bundles
from orderwright.application.concurrency.batches import batches
from orderwright.application.engine.batch_processor import TransactionalStore
from orderwright.application.engine.job_queue_repair import PAGE, read_views
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.leases.manager import Lease
from orderwright.application.ports.shop_store import ShopOrderRow, ShopStore
from orderwright.application.settings.shop_settings import ShopSettings
from orderwright.application.shops.api import Product
from orderwright.application.shops.calls import ShopCalls
from orderwright.application.shops.pass_report import Entry
from orderwright.domain.bundles import Component, Recipe
from orderwright.domain.errors import Poison, Transient
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.stock import Stock
from orderwright.domain.streams import split_fulfillment_id, stock_stream, warehouse_and_sku

BATCH = 100
Products = Sequence[Product] | Transient | Poison
"""The shop's catalog, or why it could not be read. Orders are synchronized regardless."""


class _Demand(NamedTuple):
    """An order's units of one SKU that are in no parcel, and its highest parcel number when the order was read."""

    units: int
    last_parcel: int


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

    def quantities(
        self, products: Sequence[tuple[Product, Recipe]], uncounted: Counter[str], safety_stock: int
    ) -> Iterator[tuple[Product, int]]:
        """Yield the units on sale. `uncounted` are those that shops reserved for orders which Orderwright lacks."""
        recipes = self.store.bundles.recipes({encode_id(sku) for sku in uncounted})
        reserved = Counter[str]()
        for sku, count in uncounted.items():
            for part in recipes.get(encode_id(sku)) or (Component(sku=encode_id(sku), quantity=1),):
                reserved[part.sku] += count * part.quantity
        demand = self._demand()  # before the stock, so that an allocation in between cannot be missed
        for page in batches(products, PAGE):
            stocks = self._stocks({part.sku for _, recipe in page for part in recipe})
            free = {
                decode_id(sku): _free(list(levels.values()), demand.get(sku, {})) - reserved[sku] - safety_stock
                for sku, levels in stocks.items()
            }
            for product, recipe in page:
                in_one_warehouse = 0  # a bundle needs all its components at the same warehouse
                for name in self.warehouses:
                    unallocated = {decode_id(part.sku): stocks[part.sku][name].unallocated() for part in recipe}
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

    def _demand(self) -> Mapping[str, Mapping[str, _Demand]]:
        """Return, by SKU and order, the units that are backordered or wait for their allocation."""
        demand = defaultdict[str, dict[str, _Demand]](dict)
        for order_ids in batches(self.unshipped_orders(), PAGE):
            for view in read_views(self.store, order_ids):
                digital = {line.number for line in view.placed.lines if line.digital}
                physical = [units for units in view.order.to_plan() if units.line not in digital]
                last_parcel = max(view.fulfillments, default=0)
                for units in physical:
                    earlier = demand[units.sku].get(view.order_id, _Demand(0, 0)).units
                    demand[units.sku][view.order_id] = _Demand(earlier + units.quantity, last_parcel)
        return demand

    def _stocks(self, skus: Collection[str]) -> dict[str, dict[str, Stock]]:
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=False)
        streams = [stock_stream(name, sku) for sku in skus for name in self.warehouses]
        cache.read(streams)
        book = cache.book(streams)
        return {sku: {name: book[stock_stream(name, sku)] for name in self.warehouses} for sku in skus}


@dataclass(frozen=True, slots=True, kw_only=True)
class StockPublisher:
    name: str
    settings: ShopSettings
    calls: ShopCalls
    saleable: SaleableStock
    store: ShopStore

    def read(self) -> Products:
        try:
            return list(self.calls.stream(self.calls.api.products(), size=BATCH))
        except (Transient, Poison) as error:
            return error

    def preview(self, products: Products, rows: Iterable[tuple[str, ShopOrderRow]]) -> Iterator[Entry]:
        if isinstance(products, Exception):
            yield Entry("stock", "problem", f"cannot read the shop's stock: {products}")
            return
        suffix = "" if self.settings.publish_stock else ", once publish_stock is on"
        for product, quantity in self._changes(products, rows):
            yield Entry(product.sku, "stock", f"{product.quantity} to {quantity}{suffix}")

    def publish(self, products: Products, lease: Lease) -> Iterator[Entry]:
        """Write changed quantities. Only lower them while a change is unread or a parcel report is pending."""
        errors = []
        if isinstance(products, Exception):
            errors.append(f"cannot read the shop's stock: {products}")
        else:
            may_raise = not self.store.has_unread(self.name)
            changes = []
            for product, quantity in self._changes(products, self.store.units()):
                if may_raise or quantity < (product.quantity or 0):
                    changes.append((product, quantity))
                else:
                    yield Entry(product.sku, "stock later", "not raised while an order is not synchronized")
            yield from self._write(changes, errors, lease)
        self.store.save_stock_error(self.name, "; ".join(errors[:3]))
        yield from (Entry("stock", "problem", error) for error in errors)

    def _changes(
        self, products: Sequence[Product], rows: Iterable[tuple[str, ShopOrderRow]]
    ) -> Iterator[tuple[Product, int]]:
        """Yield each product whose figure in the shop is wrong, with the figure that the shop should have."""
        uncounted = Counter[str]()  # all shops' reserved units that no order here covers
        included = Counter[str]()  # the reserved units in this shop's figures
        for name, row in rows:
            uncounted.update(row.uncounted)
            if name == self.name:
                included.update(row.included)
        publishable = self.saleable.classify(products).publishable
        for product, on_sale in self.saleable.quantities(publishable, uncounted, self.settings.safety_stock):
            quantity = on_sale + included[product.sku]  # the shop subtracts these reserved units itself
            if quantity != product.quantity:
                yield product, quantity

    def _write(self, changes: Sequence[tuple[Product, int]], errors: list[str], lease: Lease) -> Iterator[Entry]:
        for batch in batches(changes, BATCH):
            lease.check()
            try:
                results = self.calls.call(partial(self.calls.api.set_stock, batch))
            except (Transient, Poison) as error:
                errors.append(f"cannot write the shop's stock: {error}")
                return
            for (product, quantity), result in zip(batch, results, strict=True):
                if isinstance(result, Exception):
                    errors.append(f"cannot write the stock of {product.sku}: {result}")
                elif result == "written":
                    yield Entry(product.sku, "stock", f"{product.quantity} to {quantity}")
                else:
                    yield Entry(product.sku, "stock later", "it changed in the shop during this pass")


def _free(levels: Sequence[Stock], demand: Mapping[str, _Demand]) -> int:
    """Return the unallocated units less the demand, except for demand that was allocated after the orders were read."""
    still_needed = Counter({order_id: item.units for order_id, item in demand.items()})
    for stock in levels:
        for parcel, quantity in stock.allocations.items():
            order_id, number = split_fulfillment_id(parcel)
            if order_id in demand and number > demand[order_id].last_parcel:
                still_needed[order_id] -= quantity
    return sum(stock.unallocated() for stock in levels) - (+still_needed).total()
