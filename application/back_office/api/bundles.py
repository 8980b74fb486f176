"""API operations that list, set and remove bundles."""

from collections.abc import Iterator, Sequence
from typing import Annotated

from msgspec import Meta, Struct, structs

from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.cursors import Cursor, Limit, Paginator
from orderwright.application.back_office.api.models import Page
from orderwright.application.back_office.api.operation import Id, Operation
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.pipeline.bundles.catalog import BundleCatalog
from orderwright.application.pipeline.bundles.models import Bundle, BundleChange, BundleComponent
from orderwright.domain.bundles import Recipe, lacks_weights
from orderwright.domain.id_encoding import decode_id


class NewComponent(Struct, frozen=True, forbid_unknown_fields=True):
    """One product in a bundle. See `BundleComponent`."""

    sku: Id
    quantity: int
    price_weight: int | None = None
    name: str = ""


def list_bundles(context: Context, *, limit: Limit = 50, cursor: Cursor | None = None) -> Page[Bundle]:
    """List the bundles and their components, sorted by SKU."""
    paginator = Paginator(limit, "bundles")
    after = paginator.start(cursor, Annotated[str, Meta(pattern=r"^[\w.%-]+$")]) or ""
    return paginator.page(list(context.backend.bundles.page(after, limit + 1).items()), lambda row: row[0], to_models)


def set_bundle(
    context: Context, *, sku: Id, components: tuple[NewComponent, ...], dry_run: bool = False
) -> BundleChange:
    """Define a bundle, or replace its components. Orders that were already accepted do not change."""
    parts = [BundleComponent(**structs.asdict(part)) for part in components]
    return _catalog(context).set({sku: parts}, actor=context.actor, dry_run=dry_run)[0]


def remove_bundle(context: Context, *, sku: Id, dry_run: bool = False) -> BundleChange:
    """Remove a bundle, which makes its SKU an ordinary product. Orders that were already accepted do not change."""
    return _catalog(context).remove(sku, actor=context.actor, dry_run=dry_run)


def to_models(rows: Sequence[tuple[str, Recipe]]) -> Iterator[Bundle]:
    for sku, recipe in rows:
        parts = [
            BundleComponent(
                sku=decode_id(part.sku),
                quantity=part.quantity,
                price_weight=None if lacks_weights(recipe) else part.price_weight,
                name=part.name,
            )
            for part in recipe
        ]
        yield Bundle(sku=decode_id(sku), components=tuple(parts))


def _catalog(context: Context) -> BundleCatalog:
    handler = context.backend.handler()
    return BundleCatalog(handler.store, handler.warehouses, handler.policy.warehouse_setups)


OPERATIONS = (
    Operation("GET", "/bundles", Scope.READ, list_bundles),
    Operation("POST", "/bundles/{sku}/set", Scope.WAREHOUSE, set_bundle),
    Operation("POST", "/bundles/{sku}/remove", Scope.WAREHOUSE, remove_bundle),
)
