"""Verify at startup that PostgreSQL is configured to keep committed transactions after a crash."""

from collections.abc import Mapping

from orderwright.application.pipeline.ports.health_queries import ServerInfo
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.store import PostgresStore

log = get_logger()


def require_durability(
    store: PostgresStore, *, accept_data_loss: bool, durable_storage: bool = False
) -> Mapping[str, str]:
    """Return the durability settings in effect for the store's sessions; they can differ per database and role.

    Raises `Misconfigured` if one is off, unless `accept_data_loss` is set.
    """
    with store.transaction() as transaction:
        [row] = transaction.connection.execute(load("health_queries")["server"]).fetchall()
    settings = ServerInfo(*row).durability(durable_storage=durable_storage)
    disabled = " and ".join(f"{name} = off" for name, value in settings.items() if value == "off")
    if disabled and not accept_data_loss:
        raise Misconfigured(
            f"the database may lose accepted orders in a crash ({disabled}): turn these settings on in the "
            "PostgreSQL server configuration, and check that no ALTER DATABASE or ALTER ROLE override turns them "
            "off. If losing orders is acceptable, set `accept_data_loss = true` (ORDERWRIGHT_ACCEPT_DATA_LOSS). "
            "If your database host keeps data safe without fsync (Neon does), set `durable_storage = true`"
        )
    return settings


def log_durability(durability: Mapping[str, str]) -> None:
    """Log the durability settings when a long-running process starts."""
    settings = ", ".join(f"{name}={value}" for name, value in durability.items())
    if "off" in durability.values():
        log.warning("the database may lose accepted orders in a crash, as accept_data_loss allows", found=settings)
    else:
        log.info("database commits are durable", found=settings)
