"""Give each line of a shop's order its SKU in Orderwright.

That is the SKU of the product that holds the line's stock. Another product can hold it later: a variation gets or loses
its own stock, or a replaced product comes back. The line then keeps its first SKU, under which its units are booked, so
its order neither stops nor counts twice. If the shop restocks it to the other product, that is a typed change there.

A variation that is a bundle here keeps its own SKU even if it uses its parent's stock, so that its components ship.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from orderwright.application.connectors.shops.api import NO_PRODUCT, LineSku, OrderedProduct
from orderwright.application.connectors.shops.product_skus import REPLACED, ProductSkus
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.order_views import read_views
from orderwright.application.pipeline.ports.shop_store import ShopProductRow
from orderwright.domain.id_encoding import decode_id, encode_id


class _Earlier(NamedTuple):
    """The SKU that a line had, or else the SKUs of an order that is not linked to the shop's lines yet."""

    of_line: str = ""
    of_order: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class LineSkus:
    """The `SkuLookup` of one shop. It reads stored orders only for the lines that can have had another SKU."""

    products: ProductSkus
    events: TransactionalStore
    id_prefix: str

    def __call__(self, lines: Sequence[OrderedProduct]) -> list[LineSku]:
        rows = self.products.known({line.other_id for line in lines if line.other_id})
        rows |= self.products.of_ordered({line.product_id: line.sku for line in lines})
        alternatives = {line: list(_alternatives(line, rows)) for line in lines}
        earlier = self._earlier([line for line in lines if alternatives[line] or _has_no_product(line)])
        variations = {line: alternatives[line][0] for line in lines if line.other_sku}
        bundles = (
            self.events.bundles.recipes({encode_id(each.sku) for each in variations.values()}) if variations else {}
        )
        chosen = []
        for line in lines:
            present = _of_row(rows[line.product_id])
            before = earlier.get(line, _Earlier())
            if _has_no_product(line) and before.of_line:
                present = present._replace(sku=before.of_line)
            skus = {before.of_line, *before.of_order}
            is_bundle = line in variations and bundles.get(encode_id(variations[line].sku))
            default = variations[line] if is_bundle else present
            chosen.append(next((each for each in (present, *alternatives[line]) if each.sku in skus), default))
        return chosen

    def _earlier(self, lines: Sequence[OrderedProduct]) -> dict[OrderedProduct, _Earlier]:
        if not lines:
            return {}
        shop = self.products.name
        store = self.products.store
        order_ids = {line.order_id: encode_id(self.id_prefix + line.order_id) for line in lines}  # as from a file
        order_ids |= {row.shop_order_id: row.order_id for row in store.rows(shop, list(order_ids)) if row.order_id}
        views = {view.order_id: view for view in read_views(self.events, list(order_ids.values()))}
        deductions = store.deductions(shop, list(order_ids))
        earlier = {}
        for line in lines:
            view = views[order_ids[line.order_id]]
            if read := view.process.shop.last_read:
                skus = {each.id: each.sku for each in (*read.lines, *read.agreed_lines)}
                earlier[line] = _Earlier(of_line=skus.get(line.line_id, ""))
            elif view.order.placed:
                earlier[line] = _Earlier(of_order=[decode_id(each.sku) for each in view.placed.ordered_lines()])
            else:
                earlier[line] = _Earlier(of_order=[decode_id(sku) for sku in deductions.get(line.order_id, ())])
        return earlier


def _alternatives(line: OrderedProduct, rows: Mapping[str, ShopProductRow]) -> Iterator[LineSku]:
    """Yield the other SKUs that the line's goods can have had."""
    if line.other_id in rows:
        yield _of_row(rows[line.other_id])
    elif line.other_sku:  # from a file, or from before `follow_stock` was on
        yield LineSku(line.other_sku, line.other_id, is_detached=False)
    sku = rows[line.product_id].sku
    if sku.endswith(f"~{line.product_id}"):
        yield LineSku(sku.rpartition("~")[0], line.product_id, is_detached=True)


def _of_row(row: ShopProductRow) -> LineSku:
    return LineSku(row.sku, row.product_id, is_detached=row.shop_sku == REPLACED)


def _has_no_product(line: OrderedProduct) -> bool:
    return line.product_id.startswith(NO_PRODUCT)
