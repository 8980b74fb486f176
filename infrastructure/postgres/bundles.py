"""Stores the recipes of bundles in PostgreSQL."""

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import AbstractContextManager
from typing import Any

import msgspec

from orderwright.application.ports.bundles import RecipeChange
from orderwright.domain.bundles import Recipe, Recipes
from orderwright.infrastructure.postgres.array_parameters import Texts
from orderwright.infrastructure.postgres.database import Connection, column_arrays, fetch_all
from orderwright.infrastructure.postgres.queries import load

_SQL = load("bundles")
_decode = msgspec.json.Decoder(Recipe).decode


class PostgresBundles:
    """Implements `BundleStore`. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection

    def recipes(self, skus: Collection[str]) -> Recipes:
        if not skus:
            return {}
        with self._connection() as connection:
            return _recipes(fetch_all(connection, _SQL["recipes"], {"skus": Texts(skus)}))

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        with self._connection() as connection:
            return _recipes(connection.execute(_SQL["page"], {"after": after, "limit": limit}, prepare=False))

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        rows = [(change.sku, msgspec.json.encode(change.recipe).decode(), change.audit_entry) for change in changes]
        arguments = {**column_arrays(rows, "skus", "recipes", "entries"), "actor": actor}
        with self._connection() as connection:
            connection.execute(_SQL["save"], arguments, prepare=False)


def _recipes(rows: Iterable[tuple[Any, ...]]) -> Recipes:
    return {sku: _decode(recipe) for sku, recipe in rows}
