"""Query current stock levels by warehouse and SKU."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from orderwright.application.pipeline.projections.query_interface import (
    DeliveryRow,
    ReadModelRouter,
    ReadModels,
    StockRow,
)
from orderwright.domain.bundles import Recipe
from orderwright.domain.id_encoding import decode_id


@dataclass(frozen=True, slots=True, kw_only=True)
class StockQuery:
    models: ReadModelRouter

    def levels(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        after: tuple[str, str] | None = None,
        limit: int = 100_000,
        at_least: int | None = None,
    ) -> list[StockRow]:
        """Return the rows that follow the cursor `after` (warehouse, SKU). `skus` limits them to these SKUs.

        Reads the primary, unless `at_least` allows a replica that has reached that event position.
        """

        def read(models: ReadModels) -> list[StockRow]:
            return models.stock(sku=sku, skus=skus, warehouse=warehouse, after=after, limit=limit)

        if at_least is None:
            rows = read(self.models.on_primary())
        else:
            rows = self.models.query(read, models=["stock_levels"], at_least=at_least)
        return [replace(row, sku=decode_id(row.sku)) for row in rows]

    def is_unknown(self, sku: str, *, is_supplied: bool) -> bool:
        """Return whether a backorder of this SKU gets an `unknown_sku_item` in the needs-attention list.

        It does if no warehouse has ever received or expected the SKU. A SKU that a supplier ships (`is_supplied`) waits
        only if the supplier cannot ship that order, so it gets the item if no other warehouse has or expects it now.
        """
        rows = self.levels(sku=sku)  # empty until the read model has the backorder
        if is_supplied:
            return bool(rows) and not any(row.on_hand or row.incoming for row in rows)
        return bool(rows) and not any(row.known for row in rows)

    def deliveries(
        self,
        *,
        sku: str | None = None,
        skus: Sequence[str] | None = None,
        warehouse: str | None = None,
        delivery: str | None = None,
        after: tuple[str, str, str] | None = None,
        limit: int = 100_000,
    ) -> list[DeliveryRow]:
        """Return the incoming deliveries that follow the cursor `after` (warehouse, SKU, delivery).

        As in `levels`, SKUs are encoded in the arguments and decoded in the rows.
        """
        models = self.models.on_primary()
        rows = models.deliveries(sku=sku, skus=skus, warehouse=warehouse, delivery=delivery, after=after, limit=limit)
        return [replace(row, sku=decode_id(row.sku)) for row in rows]

    def of_components(self, recipe: Recipe, warehouse: str | None = None) -> list[StockRow]:
        return [row for part in recipe for row in self.levels(sku=part.sku, warehouse=warehouse)]
