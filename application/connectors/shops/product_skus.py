"""Know each product by the shop's ID, and give it one SKU in Orderwright, under which its stock and orders are kept.

That SKU is the one that the product had when the connector first saw it, so a later change in the shop books nothing.
A new product joins those that show the same SKU now, in this shop or in another. It gets a generated SKU if it has no
valid one, or if its SKU stays with a renamed product. Products of one shop that share a SKU separate once staff give
them different ones.

A new product inherits the stock of one that last showed its SKU and is no longer listed. If that one comes back while
its successor is listed, it gets a generated SKU. Known products never merge, because both have booked stock.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from orderwright.application.connectors.shops.api import NO_PRODUCT, Product, ShopApi
from orderwright.application.pipeline.ports.shop_store import ShopProductRow, ShopStore
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import MAX_ID_LENGTH, validate_id

REPLACED = "\ufffd"
"""The stored `shop_sku` of a product whose stock another one has inherited. No valid SKU equals it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProductSkus:
    """The SKUs of the products of the shop `name`. Not thread-safe. With `dry_run`, it stores nothing."""

    name: str
    api: ShopApi
    store: ShopStore
    dry_run: bool
    _unsaved: dict[str, ShopProductRow] = field(default_factory=dict)  # what a dry run has learned

    def translate(self, catalog: Iterable[Product]) -> list[Product]:
        """Return the shop's whole catalog with Orderwright's SKUs. Omit what can have no stock here."""
        products = list(catalog)
        stored, others = self._rows()
        products = [product for product in products if product.id in stored or _may_have_stock(product)]
        shown = {product.id: _valid(product.sku) for product in products}
        successions = self._successions(shown, stored, others)
        own = stored | successions
        products_per_sku = Counter(own[key].sku for key in shown if key in own)
        as_first_seen = {own[key].sku for key in shown if key in own and own[key].sku == shown[key]}
        kept = dict(own)
        for key in shown.keys() & own.keys():
            # The product may have been renamed while the other one with its SKU was not on sale.
            must_separate = own[key].sku in as_first_seen and shown[key] != own[key].sku
            if shown[key] == own[key].shop_sku and not must_separate:
                continue
            if products_per_sku[own[key].sku] > 1:
                del kept[key]
            else:
                kept[key] = own[key]._replace(shop_sku=shown[key])
        rows = self._with_new(shown, kept, others, listed=shown)
        if successions and not self.dry_run:
            self._wake_open_orders()
        self._save([row for key, row in rows.items() if row != stored.get(key)])
        of_unlisted = {row.sku for key, row in rows.items() if key not in shown}
        return [
            replace(each, sku=rows[each.id].sku, shop_sku=shown[each.id], is_successor=rows[each.id].sku in of_unlisted)
            for each in products
        ]

    def known(self, ids: Collection[str]) -> dict[str, ShopProductRow]:
        """Return the existing rows of these products."""
        rows = self.store.products(self.name, ids) if ids else ()
        return {row.product_id: row for row in rows} | self._unsaved

    def of_ordered(self, products: Mapping[str, str]) -> dict[str, ShopProductRow]:
        """Return the rows for the shop's SKUs by product ID. Read the catalog only if a new product has a known SKU."""
        without_id = {key: sku for key, sku in products.items() if key.startswith(NO_PRODUCT)}
        products = {key: sku for key, sku in products.items() if key not in without_id}
        known = self.known(products)
        new = {key: _valid(sku) for key, sku in products.items() if key not in known}
        if new:
            own, others = self._rows()
            in_use = {sku for row in (*own.values(), *others) for sku in (row.sku, row.shop_sku) if sku}
            if not in_use.isdisjoint(new.values()):
                self.translate(self.api.products())
                own, others = self._rows()
            known = self._with_new(new, own, others, listed=())
            self._save([known[key] for key in new if key not in own])
        for key, sku in self._of_unknown_products(without_id).items():
            known[key] = ShopProductRow(self.name, key, sku, REPLACED)
        return known

    def _successions(
        self, shown: Mapping[str, str], own: Mapping[str, ShopProductRow], others: Sequence[ShopProductRow]
    ) -> dict[str, ShopProductRow]:
        """Return the rows that change because a product replaces an unlisted one, or comes back after its replacement."""
        unlisted = [own[key] for key in sorted(own.keys() - shown.keys(), key=lambda key: (len(key), key))]
        vacant = {row.shop_sku: row.sku for row in unlisted if row.shop_sku}  # the newest product decides
        staying = {key for key in shown if key in own and own[key].shop_sku != REPLACED}
        held = {own[key].sku for key in staying}
        still_shown = {shown[key] for key in staying}
        taken = {row.sku for row in (*own.values(), *others)}
        changed = {}
        for key in sorted(shown.keys() - staying):
            sku = vacant.get(shown[key], "")
            if key in own:
                sku = _generated(own[key].sku, key, taken) if own[key].sku in held else own[key].sku
            elif not sku or sku in held or shown[key] in still_shown:
                continue
            changed[key] = ShopProductRow(self.name, key, sku, shown[key])
            held.add(sku)
        inherited = {row.sku for row in changed.values()}
        return changed | {row.product_id: row._replace(shop_sku=REPLACED) for row in unlisted if row.sku in inherited}

    def _wake_open_orders(self) -> None:
        """Have the orders read again whose units the figure of a replaced product included."""
        self.store.wake_orders(self.name, self.store.unshipped_orders())
        for shop, row in list(self.store.units()):
            if shop == self.name and not row.order_id:
                self.store.wake(shop, row.shop_order_id)

    def _of_unknown_products(self, shown: Mapping[str, str]) -> dict[str, str]:
        """Keep each SKU, unless it may mean a product that has another SKU here. Then return one that has no stock."""
        if not shown:
            return {}
        own, _ = self._rows()
        ambiguous = {row.shop_sku for row in own.values() if row.shop_sku != row.sku}
        return {key: _generated(sku, "unknown", ()) if sku in ambiguous else sku for key, sku in shown.items()}

    def _rows(self) -> tuple[dict[str, ShopProductRow], list[ShopProductRow]]:
        """Return the rows of this shop by product ID, and those of the other shops."""
        rows = self.store.all_products()
        own = {row.product_id: row for row in rows if row.shop == self.name}
        return own | self._unsaved, [row for row in rows if row.shop != self.name]

    def _with_new(
        self,
        shown: Mapping[str, str],
        own: Mapping[str, ShopProductRow],
        others: Sequence[ShopProductRow],
        *,
        listed: Collection[str],
    ) -> dict[str, ShopProductRow]:
        """Add a row for each new product. `listed` has the products that are certain to show their `shop_sku` now."""
        rows = dict(own)
        taken_here = {row.sku for row in own.values()}
        taken = taken_here | {row.sku for row in others}
        in_this_shop = {row.shop_sku: row.sku for key, row in own.items() if key in listed}
        in_other_shops = {row.shop_sku: row.sku for row in others}
        for key, shop_sku in shown.items():
            if key in rows:
                continue
            if shop_sku and shop_sku in in_this_shop:
                sku = in_this_shop[shop_sku]
            elif shop_sku and shop_sku in in_other_shops and in_other_shops[shop_sku] not in taken_here:
                sku = in_other_shops[shop_sku]
            elif shop_sku and shop_sku not in taken:
                sku = shop_sku
            else:
                sku = _generated(shop_sku or self.name, key, taken)
            rows[key] = ShopProductRow(self.name, key, sku, shop_sku)
            in_this_shop[shop_sku] = sku
            taken_here.add(sku)
            taken.add(sku)
        return rows

    def _save(self, rows: Sequence[ShopProductRow]) -> None:
        if self.dry_run:
            self._unsaved.update({row.product_id: row for row in rows})
        elif rows:
            self.store.save_products(rows)
            if any(not row.shop_sku for row in rows):  # an order may have been refused for the missing SKU
                self.store.wake_problems(self.name)


def is_generated(sku: str) -> bool:
    """Return whether the SKU has the form of one that the connector has generated."""
    return "~" in sku


def _may_have_stock(product: Product) -> bool:
    """Staff may have counted a variation here under its own SKU, although it uses its parent's stock."""
    return product.is_sold or (bool(product.sku) and product.quantity is None)


def _valid(sku: str) -> str:
    try:
        return "" if "\ufffd" in sku else validate_id(sku)  # an order with a damaged SKU is refused
    except CommandRefused:
        return ""


def _generated(prefix: str, product_id: str, taken: Collection[str]) -> str:
    suffix = f"~{product_id}"
    while (sku := prefix[: MAX_ID_LENGTH - len(suffix)] + suffix) in taken:
        suffix = f"~{suffix}"
    return sku
