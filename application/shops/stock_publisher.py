"""Write the stock on sale to a shop."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from orderwright.application.concurrency.batches import batches
from orderwright.application.leases.manager import Lease
from orderwright.application.ports.shop_store import ShopOrderRow, ShopStore
from orderwright.application.settings.shop_settings import ShopSettings
from orderwright.application.shops.api import Product
from orderwright.application.shops.calls import ShopCalls
from orderwright.application.shops.pass_report import Entry
from orderwright.application.shops.stock import SaleableStock, shop_units
from orderwright.domain.errors import Poison, Transient

BATCH = 100
Products = Sequence[Product] | Transient | Poison
"""The shop's catalog, or why it could not be read. Orders are synchronized regardless."""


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
        uncounted, included = shop_units(rows, self.name)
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
