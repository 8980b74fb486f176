"""Whether what was committed survives a crash of the database's server: whoever writes orders asks before it begins."""

from collections.abc import Mapping

import structlog

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.diagnosis import server_of
from orderwright.infrastructure.postgres.store import PostgresStore

log = structlog.get_logger()


def require_durability(store: PostgresStore, *, accept_data_loss: bool) -> Mapping[str, str]:
    """The settings that decide it, as the store's own sessions have them. Raises `Misconfigured` if one is off, unless that is accepted."""
    with store.transaction() as transaction:
        found = server_of(transaction.connection).durability
    off = " and ".join(f"{name} = off" for name, value in found.items() if value == "off")
    if off and not accept_data_loss:
        raise Misconfigured(
            f"the database may lose accepted orders in a crash ({off}): switch that on, for the server or where this database"
            " or login has its own value; where losing orders does no harm, set accept_data_loss = true"
            " (ORDERWRIGHT_ACCEPT_DATA_LOSS)"
        )
    return found


def tell(durability: Mapping[str, str]) -> None:
    """Say once what a long-running role works with."""
    found = ", ".join(f"{name}={value}" for name, value in durability.items())
    if "off" in durability.values():
        log.warning("the database may lose accepted orders in a crash, as accept_data_loss allows", found=found)
    else:
        log.info("the database keeps what it has committed", found=found)
