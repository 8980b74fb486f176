"""Build the lease store and the runtime settings store.

A lease is a distributed lock that expires. A runtime setting is a setting that can change without a restart. Both
stores use etcd if `coordination_url` is set, and PostgreSQL otherwise.
"""

from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta
from typing import TYPE_CHECKING

import structlog
from structlog.typing import FilteringBoundLogger

from orderwright.application.leases.manager import LeaseManager
from orderwright.application.ports.etcd_status import ClusterStatus, EpochStatus
from orderwright.application.ports.leases import LeaseRow, LeaseStore
from orderwright.application.ports.settings_store import SettingsStore
from orderwright.application.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.process_config import default_name
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.settings_store import PostgresSettings

if TYPE_CHECKING:
    from contextlib import ExitStack

    from orderwright.infrastructure.etcd.client import Etcd
    from orderwright.infrastructure.etcd.connection_settings import EtcdConfig
    from orderwright.infrastructure.etcd.settings_store import EtcdSettings


class Coordination:
    """Factory for leases and etcd status. Its connections close with `exit_stack`."""

    def __init__(self, settings: Settings, storage: Storage, exit_stack: "ExitStack") -> None:
        self._settings = settings
        self._storage = storage
        self._exit_stack = exit_stack

    def leases(self, process_type: str, *, log: FilteringBoundLogger | None = None) -> LeaseManager:
        """Create a lease manager that releases its leases on shutdown."""
        duration = timedelta(seconds=self._settings.lease_s)
        leases = LeaseManager(self._table(), default_name(process_type), duration, log=log or structlog.get_logger())
        self._exit_stack.callback(leases.close)
        return leases

    def held(self) -> Sequence[LeaseRow]:
        """Return all leases that have not been released."""
        return self._table().rows()

    def cluster(self) -> ClusterStatus | None:
        """Return the status of each etcd member, or None without etcd."""
        return etcd_cluster(self._settings)

    def epoch_status(self) -> EpochStatus | None:
        """Return the highest fencing tokens in etcd and PostgreSQL, or None without etcd."""
        return epoch_status(self._settings, self._storage.direct_dsn())

    def _table(self) -> LeaseStore:
        self._storage.migrated_dsn()
        return lease_table(self._settings, self._storage.direct_dsn(), self._exit_stack)


def lease_table(settings: Settings, direct: str, exit_stack: "ExitStack") -> LeaseStore:
    """Open the configured lease store. It closes with `exit_stack`."""
    if settings.coordination_url is None:
        return PostgresLeases(direct)
    client = etcd(settings)
    exit_stack.callback(client.close)
    from orderwright.infrastructure.etcd.leases import EtcdLeases
    from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens

    return EtcdLeases(client, FencingTokens(direct))


def settings_store(settings: Settings, direct: str) -> SettingsStore:
    """Open the configured live settings store. The caller must close it."""
    if settings.coordination_url is None:
        return PostgresSettings(direct)
    return etcd_settings(settings)


def etcd_settings(settings: Settings) -> "EtcdSettings":
    """Open the live settings store in etcd. The caller must close it."""
    client = etcd(settings)
    from orderwright.infrastructure.etcd.settings_store import EtcdSettings

    return EtcdSettings(client)


def etcd_identity(settings: Settings) -> str:
    """Identify the cluster and key prefix, independently of endpoint order and TLS."""
    from orderwright.infrastructure.etcd.connection_settings import parse_url

    endpoints, _ = parse_url(settings.coordination_url or "")
    return f"{','.join(sorted(map(str, endpoints)))}/{settings.etcd_prefix}"


def etcd_cluster(settings: Settings) -> ClusterStatus | None:
    """Return the cluster's status, or None without etcd. Raises `Misconfigured`."""
    if settings.coordination_url is None:
        return None
    etcd(settings).close()  # reports missing or insecure configuration
    from orderwright.infrastructure.etcd.health import check_cluster

    return check_cluster(_access(settings))


def epoch_status(settings: Settings, direct: str) -> EpochStatus | None:
    """Read the highest fencing tokens in etcd and PostgreSQL. Returns None without etcd."""
    if settings.coordination_url is None:
        return None
    with closing(etcd(settings)) as client:
        from orderwright.infrastructure.etcd.health import min_next_epoch
        from orderwright.infrastructure.postgres.fencing_tokens import FencingTokens

        fenced = FencingTokens(
            direct
        ).highest_external_token()  # read first, so that a lease issued meanwhile causes no false alarm
        return EpochStatus(reached=min_next_epoch(client), fenced=fenced)


def etcd(settings: Settings) -> "Etcd":
    """Create a client for the configured etcd cluster. Raises `Misconfigured`."""
    from orderwright.infrastructure.etcd.factory import connect

    return connect(_access(settings))


def _access(settings: Settings) -> "EtcdConfig":
    from orderwright.infrastructure.etcd.connection_settings import build_config

    password = settings.etcd_password
    return build_config(
        settings.coordination_url or "",
        prefix=settings.etcd_prefix,
        ca=settings.etcd_ca,
        cert=settings.etcd_cert,
        key=settings.etcd_key,
        user=settings.etcd_user,
        password=password.get_secret_value() if password else None,
    )
