"""Dependency wiring (the composition root). Only this package imports the `infrastructure` package.

CLI commands and background processes get their dependencies from a `Runtime` object, which opens connections on first
use. Code outside this package must access the database through `runtime.queries` or `runtime.maintenance`, not
`runtime.storage`. This package imports its exports lazily so that the CLI starts quickly.
"""

from typing import TYPE_CHECKING

from orderwright.entrypoints.lazy_imports import loader

if TYPE_CHECKING:
    from orderwright.application.ports.messaging import DEAD_QUEUE as DEAD_QUEUE
    from orderwright.application.ports.messaging import INTAKE_QUEUE as INTAKE_QUEUE
    from orderwright.entrypoints.bootstrap import processes as processes
    from orderwright.entrypoints.bootstrap.dependency_container import Runtime as Runtime
    from orderwright.entrypoints.bootstrap.process_config import settings_of as settings_of
    from orderwright.entrypoints.bootstrap.projections import Projections as Projections
    from orderwright.infrastructure.embedded.shared_server import stop_left_behind as stop_left_behind
    from orderwright.infrastructure.gateways.missing_settings import missing_settings as missing_settings
    from orderwright.infrastructure.gateways.openapi import document as service_protocol
    from orderwright.infrastructure.messaging.admin import broker_definitions as broker_definitions
    from orderwright.infrastructure.messaging.wakeups import QUEUES as QUEUES
    from orderwright.infrastructure.outbox import writer as outbox_writer
    from orderwright.infrastructure.postgres.migration_files import migration_sql as migration_sql
    from orderwright.infrastructure.postgres.web_users import WebUsers as WebUsers
    from orderwright.infrastructure.serialization.json_schemas import export_schemas as export_schemas
    from orderwright.infrastructure.tls_warning import is_local_host as is_local_host

__all__ = ["outbox_writer", "service_protocol"]  # besides the names that are imported `as` themselves

__getattr__ = loader(
    __name__,
    {
        "infrastructure.embedded.shared_server": ("stop_left_behind",),
        "infrastructure.gateways.missing_settings": ("missing_settings",),
        "infrastructure.postgres.web_users": ("WebUsers",),
        "infrastructure.tls_warning": ("is_local_host",),
        "infrastructure.serialization.json_schemas": ("export_schemas",),
        "infrastructure.messaging.admin": ("broker_definitions",),
        "application.ports.messaging": ("DEAD_QUEUE", "INTAKE_QUEUE"),
        "infrastructure.messaging.wakeups": ("QUEUES",),
        "infrastructure.postgres.migration_files": ("migration_sql",),
        "entrypoints.bootstrap.dependency_container": ("Runtime",),
        "entrypoints.bootstrap.projections": ("Projections",),
        "entrypoints.bootstrap.process_config": ("settings_of",),
    },
    outbox_writer="infrastructure.outbox.writer",
    processes="entrypoints.bootstrap.processes",
    service_protocol="infrastructure.gateways.openapi:document",
)
