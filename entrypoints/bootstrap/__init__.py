"""Dependency wiring (the composition root). Only this package imports the `infrastructure` package.

CLI commands and background processes get their dependencies from a `Runtime` object, which opens connections on first
use. Code outside this package must access the database through `runtime.queries` or `runtime.maintenance`, not
`runtime.storage`. This package imports its exports lazily so that the CLI starts quickly.
"""

from pkgutil import resolve_name
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap.dependency_container import Runtime as Runtime
    from orderwright.infrastructure.embedded.shared_server import stop_left_behind as stop_left_behind
    from orderwright.infrastructure.gateways.missing_settings import missing_settings as missing_settings
    from orderwright.infrastructure.gateways.missing_settings import recommended_settings as recommended_settings
    from orderwright.infrastructure.gateways.openapi import document as service_protocol
    from orderwright.infrastructure.messaging.admin import broker_definitions as broker_definitions
    from orderwright.infrastructure.outbox import writer as outbox_writer
    from orderwright.infrastructure.outbox.alembic_filter import AlembicFilter as AlembicFilter
    from orderwright.infrastructure.postgres.migration_files import migration_sql as migration_sql
    from orderwright.infrastructure.postgres.web_users import WebUsers as WebUsers
    from orderwright.infrastructure.serialization.json_schemas import export_schemas as export_schemas
    from orderwright.infrastructure.verified_tls import is_local_host as is_local_host

__all__ = ["outbox_writer", "service_protocol"]  # besides the names that are imported `as` themselves

_LOCATIONS = {
    "AlembicFilter": "infrastructure.outbox.alembic_filter:AlembicFilter",
    "Runtime": "entrypoints.bootstrap.dependency_container:Runtime",
    "WebUsers": "infrastructure.postgres.web_users:WebUsers",
    "broker_definitions": "infrastructure.messaging.admin:broker_definitions",
    "export_schemas": "infrastructure.serialization.json_schemas:export_schemas",
    "is_local_host": "infrastructure.verified_tls:is_local_host",
    "migration_sql": "infrastructure.postgres.migration_files:migration_sql",
    "missing_settings": "infrastructure.gateways.missing_settings:missing_settings",
    "outbox_writer": "infrastructure.outbox.writer:",
    "recommended_settings": "infrastructure.gateways.missing_settings:recommended_settings",
    "service_protocol": "infrastructure.gateways.openapi:document",
    "stop_left_behind": "infrastructure.embedded.shared_server:stop_left_behind",
}


def __getattr__(name: str) -> object:
    if name not in _LOCATIONS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return resolve_name(f"orderwright.{_LOCATIONS[name]}")
