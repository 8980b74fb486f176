"""Read a shop's catalog, and publish the stock on sale to it."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from orderwright.application.back_office.stock.products import save_names
from orderwright.application.connectors.shops.api import WRITE_TIME, Product, StockResult
from orderwright.application.connectors.shops.calls import ShopCalls
from orderwright.application.connectors.shops.pass_report import Entry
from orderwright.application.connectors.shops.saleable_stock import SaleableStock
from orderwright.application.connectors.shops.stock_figures import after_write, agrees
from orderwright.application.connectors.shops.stock_follower import StockFollower
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.leases.manager import Lease
from orderwright.application.pipeline.ports.product_catalog import ProductCatalog
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow, ShopStockRow, ShopStore
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused, Poison, Transient
from orderwright.domain.id_encoding import encode_id, validate_id

BATCH = 100
Products = Sequence[Product] | Transient | Poison
"""The shop's catalog, or why it could not be read. Orders are synchronized regardless."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StockPublisher:
    """Without a `follower`, it overwrites whatever the shop has."""

    name: str
    settings: ShopSettings
    calls: ShopCalls
    saleable: SaleableStock
    store: ShopStore
    catalog: ProductCatalog
    follower: StockFollower | None

    def read(self, *, with_weights: bool = False) -> Products:
        try:
            products = list(self.calls.stream(self.calls.api.products(with_weights=with_weights), size=BATCH))
        except (Transient, Poison) as error:
            return error
        return self.follower.skus.translate(products) if self.follower else products

    def save_names(self, products: Products) -> None:
        """Store the products' names, except for a SKU that is invalid or that several products share.

        A name includes the shop's SKU if that differs from ours, so that a search for either finds the product.
        """
        if isinstance(products, Exception):
            return
        products_per_sku = Counter(product.sku for product in products)
        names = {}
        for product in products:
            if products_per_sku[product.sku] == 1:
                name = f"{product.name} ({product.shop_sku})" if product.has_other_sku() else product.name
                with suppress(CommandRefused):
                    names[validate_id(product.sku)] = name
        save_names(self.catalog, names, shop=self.name)

    def preview(self, products: Products, rows: Sequence[tuple[str, ShopOrderRow]]) -> Iterator[Entry]:
        if isinstance(products, Exception):
            yield Entry("stock", "problem", f"cannot read the shop's stock: {products}")
            return
        followed = set[str]()
        if self.follower:
            compared = self.follower.preview(products, rows)
            yield from compared.entries
            yield from (Entry("stock", "problem", error) for error in compared.errors)
            followed = {entry.subject for entry in compared.entries}
        suffix = "" if self.settings.publish_stock else ", once publish_stock is on"
        problems = list[str]()
        for product, quantity in self._changes(products, rows, problems):
            if product.sku not in followed:
                yield Entry(product.sku, "stock", _describe(product, quantity) + suffix)
        yield from (Entry("stock", "problem", problem) for problem in problems)

    def publish(self, products: Products, errors: list[str], lease: Lease) -> Iterator[Entry]:
        """Write the changed quantities, if that is on. Store the follower's `errors` together with those of the writes."""
        if isinstance(products, Exception):
            errors.append(f"cannot read the shop's stock: {products}")
        elif self.settings.publish_stock:
            wrong = list(self._changes(products, self.store.units(), errors))
            skus = [encode_id(product.sku) for product, _ in wrong]
            rows = self.store.stock_rows(self.name, skus) if self.follower else {}
            has_unread = self.store.has_unread(self.name)
            changes = []
            for product, quantity in wrong:
                row = rows.get(encode_id(product.sku))
                is_raised = quantity > (product.quantity or 0)
                if row and not agrees(row, product.quantity):
                    yield Entry(product.sku, "stock later", "its last change in the shop is not explained yet")
                elif is_raised and row and row.problem:
                    yield Entry(product.sku, "stock kept", "not raised until the product is counted")
                elif is_raised and has_unread:
                    yield Entry(product.sku, "stock later", "not raised while an order is not synchronized")
                else:
                    changes.append((product, quantity))
            yield from self._write(changes, rows, errors, lease)
        self.store.save_stock_error(self.name, "; ".join(errors[:3]))
        yield from (Entry("stock", "problem", error) for error in errors)

    def _changes(
        self, products: Sequence[Product], rows: Iterable[tuple[str, ShopOrderRow]], errors: list[str]
    ) -> Iterator[tuple[Product, int]]:
        """Yield each product whose figure in the shop is wrong, with the figure that the shop should have.

        A damaged order may need any unit, so no figure is raised while one is unshipped.
        """
        damaged = list[DamagedOrder]()
        safety_stock = self.settings.safety_stock
        figures = list(self.saleable.figures(self.name, products, rows, safety_stock, on_damage=damaged.append))
        errors += (f"no quantity is raised, because {failure}" for failure in damaged)
        for product, quantity, _ in figures:
            is_withheld = bool(damaged) and quantity > (product.quantity or 0)
            if quantity != product.quantity and not is_withheld:
                yield product, quantity

    def _write(
        self, changes: Sequence[tuple[Product, int]], rows: Mapping[str, ShopStockRow], errors: list[str], lease: Lease
    ) -> Iterator[Entry]:
        for batch in batches(changes, BATCH):
            lease.check()
            intents = self._save_intents(batch, rows, lease)
            try:
                results = self.calls.call(partial(self.calls.api.set_stock, batch))
            except (Transient, Poison) as error:
                errors.append(f"cannot write the shop's stock: {error}")
                return
            self._save_results(intents, results, lease)
            for (product, quantity), result in zip(batch, results, strict=True):
                if isinstance(result, Exception):
                    errors.append(f"cannot write the stock of {product.sku}: {result}")
                elif result == "written":
                    yield Entry(product.sku, "stock", _describe(product, quantity))
                else:
                    yield Entry(product.sku, "stock later", "it changed in the shop during this pass")

    def _save_intents(
        self, batch: Sequence[tuple[Product, int]], rows: Mapping[str, ShopStockRow], lease: Lease
    ) -> dict[int, ShopStockRow]:
        """Store each change before it is sent, so that it is not taken for an edit if the reply is lost."""
        until = self.saleable.store.now() + WRITE_TIME
        intents = {
            index: replace(row, writing=quantity - (product.quantity or 0), writing_until=until)
            for index, (product, quantity) in enumerate(batch)
            if (row := rows.get(encode_id(product.sku)))
        }
        if intents:
            self.store.save_stock(self.name, intents.values(), {}, lease.guard)
        return intents

    def _save_results(self, intents: Mapping[int, ShopStockRow], results: Sequence[StockResult], lease: Lease) -> None:
        finished = [
            after_write(row, is_executed=results[index] == "written")
            for index, row in intents.items()
            if not isinstance(results[index], Transient)
        ]
        if finished:
            self.store.save_stock(self.name, finished, {}, lease.guard)


def _describe(product: Product, quantity: int) -> str:
    is_oversold = (product.quantity or 0) < 0 and not quantity
    return f"{product.quantity} to {quantity}" + (" (oversold units wait as backorders)" if is_oversold else "")
