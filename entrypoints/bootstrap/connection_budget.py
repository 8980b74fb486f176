"""The connections that a process needs outside its shared pool, and thus the minimum of `database_connections`.

`infrastructure/postgres/shared_pools.py` has the design note. A role that gains a lasting session must be counted here.
"""

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres.shared_pools import MIN_POOL_SIZE

_SHORT_SESSIONS = 1
_ROLE_SESSIONS = 3  # a worker needs the most: its liveness lock, a PGMQ consumer and the PGMQ publisher
_RUN_SESSIONS = 3  # the worker's liveness lock, that of the other roles, and the projector
_RUN_PGMQ_SESSIONS = 4  # the publisher, and the consumers of jobs, orders and dead letters


def reserved_sessions(settings: Settings, *, runs_all_roles: bool) -> int:
    """Return the number of connections outside the pool. Raises `Misconfigured` if too few remain for the pool."""
    common = _SHORT_SESSIONS + bool(settings.keys_url) + bool(settings.outbox_url)
    uses_pgmq = BrokerSettings(url=settings.broker_url.get_secret_value()).kind == "pgmq"
    for_run = common + _RUN_SESSIONS + (_RUN_PGMQ_SESSIONS if uses_pgmq else 0)
    for_others = common + _ROLE_SESSIONS
    sessions = for_run if runs_all_roles else for_others
    maximum = settings.database_connections
    if maximum is not None and maximum < sessions + MIN_POOL_SIZE:
        raise Misconfigured(
            f"database_connections is {maximum}, which is too low: set it to at least {for_run + MIN_POOL_SIZE} for "
            f"`orderwright run`, and to at least {for_others + MIN_POOL_SIZE} for any other process"
        )
    return sessions
