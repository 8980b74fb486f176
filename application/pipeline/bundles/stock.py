"""Derive the stock of a bundle from that of its components, and keep stock from being added under its own SKU."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from orderwright.application.pipeline.ports.bundles import BundleStore
from orderwright.application.pipeline.projections.query_interface import StockRow
from orderwright.domain.bundles import Recipe
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.context import StockBook
from orderwright.domain.stock import StockAdjusted, StockReceived
from orderwright.domain.streams import warehouse_and_sku


def bundle_levels(sku: str, recipe: Recipe, components: Sequence[StockRow]) -> list[StockRow]:
    """Return a row for each warehouse that has a row for any component. The figures count complete bundles."""
    rows = []
    for warehouse in sorted({row.warehouse for row in components}):
        here = [row for row in components if row.warehouse == warehouse]
        on_hand = complete_bundles(recipe, {row.sku: row.on_hand for row in here})
        unallocated = complete_bundles(recipe, {row.sku: row.on_hand - row.allocated for row in here})
        unreserved = complete_bundles(recipe, {row.sku: row.on_hand - row.allocated - row.reserved for row in here})
        available = complete_bundles(recipe, {row.sku: row.available for row in here})
        with_incoming = complete_bundles(recipe, {row.sku: row.on_hand + row.incoming for row in here})
        with_transfers = complete_bundles(recipe, {row.sku: row.on_hand + row.in_transit for row in here})
        rows.append(
            StockRow(
                warehouse=warehouse,
                sku=decode_id(sku),
                on_hand=on_hand,
                allocated=on_hand - unallocated,
                reserved=unallocated - unreserved,
                backordered=unreserved - available,
                available=available,
                received=0,
                shipped=0,
                adjusted=0,
                updated_at=max(row.updated_at for row in here),
                incoming=with_incoming - on_hand,
                in_transit=with_transfers - on_hand,
            )
        )
    return rows


def complete_bundles(recipe: Recipe, units: Mapping[str, int]) -> int:
    """Return how many bundles these units make. Their SKUs are as the shop spells them."""
    return max(0, min(units.get(decode_id(part.sku), 0) // part.quantity for part in recipe))


def refuse_bundle_stock(
    bundles: BundleStore, book: StockBook, streams: Iterable[str], events: Iterable[tuple[str, object]]
) -> None:
    """Refuse added units of a bundle's SKU, except those that orders from before its definition wait for.

    `book` includes the events, and `streams` has each of their SKUs at every warehouse.
    """
    added = {
        warehouse_and_sku(stream)[1]
        for stream, event in events
        if isinstance(event, StockReceived | StockAdjusted) and event.quantity > 0
    }
    recipes = bundles.recipes(added)
    if not recipes:
        return
    unneeded = Counter[str]()
    for stream in streams:
        unneeded[warehouse_and_sku(stream)[1]] += book[stream].available()
    for sku, recipe in sorted(recipes.items()):
        if unneeded[sku] > 0:
            components = ", ".join(f"{part.quantity} x {decode_id(part.sku)}" for part in recipe)
            raise CommandRefused(
                f"{decode_id(sku)} is a bundle, which has no stock of its own; add its components to the stock "
                f"instead ({components} per bundle)",
                field="sku",
            )
