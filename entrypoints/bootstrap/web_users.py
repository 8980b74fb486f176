"""Build the store of dashboard user accounts."""

from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.web_users import WebUsers

__all__ = ["WebUsers", "web_users"]


def web_users(runtime: Runtime) -> WebUsers:
    """Open the store on a dedicated connection pool that closes with the runtime."""
    database = Database(runtime.storage.migrated_dsn(), application="orderwright pages", size=2)
    runtime.on_close(database.close)
    return WebUsers(database)
