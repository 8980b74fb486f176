"""Load the settings and create the dependency container (`Runtime`) that the Python client classes use."""

import logging

from orderwright.application.settings.startup_settings import load
from orderwright.entrypoints.bootstrap import Runtime

log = logging.getLogger("orderwright")  # prints warnings to standard error unless the program configures logging


def open_runtime(*, database_url: str | None = None, broker_url: str | None = None) -> Runtime:
    """Load the settings. Warn if they lead to a new embedded database, which usually means a missing variable."""
    settings, _ = load({"database_url": database_url, "broker_url": broker_url}, warn=log.warning)
    uses_database = broker_url is None or broker_url == "pgmq://"
    if uses_database and not settings.database_url and not (settings.data_dir / "postgres").exists():
        log.warning(
            "DATABASE_URL is not set, so Orderwright is creating a new, empty database in %s. No worker processes its "
            "orders until you run `orderwright dev` on it. To use an existing installation, set DATABASE_URL or "
            "ORDERWRIGHT_DATA_DIR.",
            settings.data_dir.absolute(),
        )
    return Runtime(settings)
