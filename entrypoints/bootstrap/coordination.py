"""Where leases and live settings are, and in etcd's case how to get there: Postgres, or etcd if a `coordination_url` is set."""

from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta
from typing import TYPE_CHECKING

from orderwright.application.leases.manager import Leases
from orderwright.application.ports.etcd_status import Cluster, EpochStatus
from orderwright.application.ports.leases import LeaseRow, LeaseTable
from orderwright.application.ports.settings_store import SettingsStore
from orderwright.application.settings.model import Settings
from orderwright.entrypoints.bootstrap.role_config import default_name
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.settings_store import PostgresSettings

if TYPE_CHECKING:
    from contextlib import ExitStack

    from orderwright.infrastructure.etcd.address import Access
    from orderwright.infrastructure.etcd.client import Etcd
    from orderwright.infrastructure.etcd.settings_store import EtcdSettings


class Coordination:
    """Leases of named work, and the cluster that keeps them if there is one; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: "ExitStack") -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened

    def leases(self, role: str) -> Leases:
        """Exclusive use of named things, given back when everything is closed."""
        time = timedelta(seconds=self._settings.lease_s)
        leases = Leases(self._table(), default_name(role), time)
        self._opened.callback(leases.close)
        return leases

    def held(self) -> Sequence[LeaseRow]:
        """Every lease that was not given back."""
        return self._table().rows()

    def cluster(self) -> Cluster | None:
        """How the cluster of etcd is, member by member; None if there is none."""
        return etcd_cluster(self._settings)

    def epochs_going(self) -> EpochStatus | None:
        """Whether the cluster of etcd remembers the leases that the database has seen; None if there is none."""
        return epochs_going(self._settings, self._storage.direct())

    def _table(self) -> LeaseTable:
        self._storage.migrated()
        return lease_table(self._settings, self._storage.direct(), self._opened)


def lease_table(settings: Settings, direct: str, opened: "ExitStack") -> LeaseTable:
    """The table of leases of this installation. What it opens is put on `opened`."""
    if settings.coordination_url is None:
        return PostgresLeases(direct)
    client = etcd(settings)
    opened.callback(client.close)
    from orderwright.infrastructure.etcd.leases import EtcdLeases
    from orderwright.infrastructure.postgres.fences import Fences

    return EtcdLeases(client, Fences(direct))


def settings_store(settings: Settings, direct: str) -> SettingsStore:
    """Where the settings are that change while the program runs; whoever asks for it closes it."""
    if settings.coordination_url is None:
        return PostgresSettings(direct)
    return etcd_settings(settings)


def etcd_settings(settings: Settings) -> "EtcdSettings":
    """The settings in etcd; whoever asks for them closes them."""
    client = etcd(settings)
    from orderwright.infrastructure.etcd.settings_store import EtcdSettings

    return EtcdSettings(client)


def etcd_place(settings: Settings) -> str:
    """Which keys of which members are meant, whatever the order of the members and with TLS or without."""
    from orderwright.infrastructure.etcd.address import read_url

    endpoints, _ = read_url(settings.coordination_url or "")
    return f"{','.join(sorted(map(str, endpoints)))}/{settings.etcd_prefix}"


def etcd_cluster(settings: Settings) -> Cluster | None:
    """How the cluster is; None if the settings name none. Raises `Misconfigured`."""
    if settings.coordination_url is None:
        return None
    etcd(settings).close()  # says what is missing or dangerous
    from orderwright.infrastructure.etcd.health import examine

    return examine(_access(settings))


def epochs_going(settings: Settings, direct: str) -> EpochStatus | None:
    """Where the epochs of leases go on; None if the settings name no cluster. Reads only."""
    if settings.coordination_url is None:
        return None
    with closing(etcd(settings)) as client:
        from orderwright.infrastructure.etcd.health import reached
        from orderwright.infrastructure.postgres.fences import Fences

        fenced = Fences(direct).highest()  # before the cluster is asked: what is given out meanwhile is no trouble
        return EpochStatus(reached=reached(client), fenced=fenced)


def etcd(settings: Settings) -> "Etcd":
    """A client of the cluster that the settings name. Raises `Misconfigured`."""
    from orderwright.infrastructure.etcd.factory import connect

    return connect(_access(settings))


def _access(settings: Settings) -> "Access":
    from orderwright.infrastructure.etcd.address import access

    password = settings.etcd_password
    return access(
        settings.coordination_url or "",
        prefix=settings.etcd_prefix,
        ca=settings.etcd_ca,
        cert=settings.etcd_cert,
        key=settings.etcd_key,
        user=settings.etcd_user,
        password=password.get_secret_value() if password else None,
    )
