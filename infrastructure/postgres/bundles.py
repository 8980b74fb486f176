"""Stores the recipes of bundles in PostgreSQL."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any

import msgspec

from orderwright.application.ports.bundles import RecipeChange
from orderwright.domain.bundles import Recipe, Recipes
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.event_rows import Texts
from orderwright.infrastructure.postgres.queries import load

_SQL = load("bundles")
_decode = msgspec.json.Decoder(Recipe).decode


class PostgresBundles:
    """Implements `BundleStore`. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection

    def recipes(self, skus: Collection[str]) -> Recipes:
        return self._read("recipes", {"skus": Texts(skus)}) if skus else {}

    def page(self, after: str = "", limit: int | None = None) -> Recipes:
        return self._read("page", {"after": after, "limit": limit})

    def save(self, changes: Sequence[RecipeChange], actor: str) -> None:
        arguments = {
            "skus": [change.sku for change in changes],
            "recipes": [msgspec.json.encode(change.recipe).decode() for change in changes],
            "entries": [change.audit_entry for change in changes],
            "actor": actor,
        }
        with self._connection() as connection:
            connection.execute(_SQL["save"], arguments, prepare=False)

    def _read(self, name: str, arguments: Mapping[str, Any]) -> Recipes:
        with self._connection() as connection:
            # Not prepared, because a plan cached while the table was small would scan all of it.
            return {sku: _decode(recipe) for sku, recipe in connection.execute(_SQL[name], arguments, prepare=False)}
