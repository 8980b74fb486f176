"""The composition root: the only package that names adapters. It connects nothing until it is asked to.

`Runtime` is what a command of the CLI or a long-running role gets. It has named parts, so that a new adapter touches one of them:

    storage        the database: store, dead letters, schema, diagnosis      messaging     the broker, and announcing work
    coordination   leases of named work                                      broker_admin  the queues themselves
    live           settings that change while the program runs               gateway       the outside world
    breaking       the breakers of the installation                          views         what people look at
    customers      the keys of people                                        staff         who is told of troubles

`roles` composes these to the long-running roles and the door for orders; `terms.py` says the settings in the terms of the roles.
Each name is loaded when it is asked for: a command that looks at one order needs a small part of all this.
"""

from typing import TYPE_CHECKING

from orderwright.application.support.lazy_imports import loader

if TYPE_CHECKING:
    from orderwright.application.ports.etcd_status import Cluster, EpochStatus, Member
    from orderwright.entrypoints.bootstrap import roles
    from orderwright.entrypoints.bootstrap.broker_admin import broker_definitions
    from orderwright.entrypoints.bootstrap.queues import DEAD_QUEUE, INTAKE_QUEUE, QUEUES
    from orderwright.entrypoints.bootstrap.role_config import settings_of
    from orderwright.entrypoints.bootstrap.runtime import Runtime
    from orderwright.entrypoints.bootstrap.schema import Migrations, Projections, migration_sql, named
    from orderwright.infrastructure.embedded.shared import stop_left_behind
    from orderwright.infrastructure.gateways.openapi import document as service_protocol
    from orderwright.infrastructure.postgres.daily_stats import DailyStats, Waiting
    from orderwright.infrastructure.postgres.diagnosis import Strain
    from orderwright.infrastructure.serialization.json_schemas import export_schemas
    from orderwright.infrastructure.tls_warning import is_this_machine

__all__ = [
    "DEAD_QUEUE",
    "INTAKE_QUEUE",
    "QUEUES",
    "Cluster",
    "DailyStats",
    "EpochStatus",
    "Member",
    "Migrations",
    "Projections",
    "Runtime",
    "Strain",
    "Waiting",
    "broker_definitions",
    "export_schemas",
    "is_this_machine",
    "migration_sql",
    "named",
    "roles",
    "service_protocol",
    "settings_of",
    "stop_left_behind",
]

__getattr__ = loader(
    __name__,
    {
        "application.ports.etcd_status": ("Cluster", "EpochStatus", "Member"),
        "infrastructure.embedded.shared": ("stop_left_behind",),
        "infrastructure.tls_warning": ("is_this_machine",),
        "infrastructure.postgres.daily_stats": ("DailyStats", "Waiting"),
        "infrastructure.postgres.diagnosis": ("Strain",),
        "infrastructure.serialization.json_schemas": ("export_schemas",),
        "entrypoints.bootstrap.broker_admin": ("broker_definitions",),
        "entrypoints.bootstrap.queues": ("DEAD_QUEUE", "INTAKE_QUEUE", "QUEUES"),
        "entrypoints.bootstrap.runtime": ("Runtime",),
        "entrypoints.bootstrap.schema": ("Migrations", "Projections", "migration_sql", "named"),
        "entrypoints.bootstrap.role_config": ("settings_of",),
    },
    roles="entrypoints.bootstrap.roles",
    service_protocol="infrastructure.gateways.openapi:document",
)
