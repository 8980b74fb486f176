"""Database defaults that another application may have set."""

from collections.abc import Mapping

import psycopg
from psycopg.sql import SQL, Identifier

UNUSUAL_DEFAULTS = {
    "array_nulls": "off",
    "bytea_output": "escape",
    "client_encoding": "LATIN1",
    "DateStyle": "German, DMY",
    "default_transaction_deferrable": "on",
    "default_transaction_isolation": "serializable",
    "exit_on_error": "on",
    "extra_float_digits": "-10",
    "gin_fuzzy_search_limit": "1",
    "idle_session_timeout": "5min",
    "IntervalStyle": "iso_8601",
    "lock_timeout": "5s",
    "quote_all_identifiers": "on",
    "standard_conforming_strings": "off",
    "statement_timeout": "8s",
    "TimeZone": "Asia/Kathmandu",
    "transform_null_equals": "on",
}


def set_unusual_defaults(dsn: str) -> dict[str, str]:
    """Set and return those of `UNUSUAL_DEFAULTS` that the server's version accepts."""
    defaults = dict(UNUSUAL_DEFAULTS)
    with psycopg.connect(dsn) as connection:
        if connection.info.server_version >= 190_000:  # PostgreSQL 19 accepts only "on"
            del defaults["standard_conforming_strings"]
    set_defaults(dsn, defaults)
    return defaults


def set_defaults(dsn: str, defaults: Mapping[str, str]) -> None:
    with psycopg.connect(dsn) as connection:
        database = Identifier(connection.info.dbname)
        for name, value in defaults.items():
            connection.execute(SQL("ALTER DATABASE {} SET {} = {}").format(database, Identifier(name), value))
