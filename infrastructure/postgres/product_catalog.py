"""Stores the shop's own product names in PostgreSQL."""

from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager

from orderwright.infrastructure.postgres.database import Connection, column_arrays
from orderwright.infrastructure.postgres.queries import load

_SQL = load("products")


class PostgresProductCatalog:
    """Implements `ProductCatalog`. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection

    def names(self, skus: Collection[str]) -> dict[str, str]:
        if not skus:
            return {}
        with self._connection() as connection:
            return dict(connection.execute(_SQL["catalog_names"], {"skus": list(skus)}, prepare=False).fetchall())

    def save(self, names: Mapping[str, str], *, shop: str = "") -> None:
        if not names:
            return
        rows = sorted(names.items())  # a fixed order prevents deadlocks
        arguments = {**column_arrays(rows, "skus", "names"), "shop": shop}
        with self._connection() as connection:
            connection.execute(_SQL["save_catalog_names"], arguments, prepare=False)
