"""The settings of this installation that change while it runs: where they are, and following them."""

from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from functools import partial
from hashlib import sha256
from operator import attrgetter
from uuid import uuid4

from orderwright.application.ports.settings_store import Revision, SettingsStore
from orderwright.application.settings.editor import SettingsEditor
from orderwright.application.settings.live import Effective, accepted, effective
from orderwright.application.settings.model import Settings
from orderwright.application.settings.watcher import SettingsWatcher
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.entrypoints.bootstrap.coordination import etcd_place, etcd_settings, settings_store
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.settings_store import PostgresSettings, place
from orderwright.infrastructure.settings_cache import FileSettingsCache


class LiveSettings:
    """For whatever goes by settings that may change; what it opens goes on `opened`."""

    def __init__(self, settings: Settings, storage: Storage, opened: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._opened = opened
        self._live: SettingsWatcher | None = None

    def store(self) -> SettingsStore:
        """Where they are."""
        store = self._opened_store()
        self._opened.callback(store.close)
        return store

    def _opened_store(self) -> SettingsStore:
        self._storage.migrated()
        return settings_store(self._settings, self._storage.direct())

    def followed(self) -> SettingsWatcher:
        """What holds now, followed until everything is closed."""
        if self._live is None:
            self._live = SettingsWatcher(self.store(), self.effective, self.kept())
            self._opened.callback(self._live.stop)
            self._live.start()
        return self._live

    def in_force(self) -> Effective:
        """What the fleet goes by, for a command that is soon over: looked at once, and neither followed nor kept."""
        seen = [Revision(), self.kept().load() or Revision()]
        with suppress(StoreUnavailable), closing(self._opened_store()) as store:
            seen.append(store.read())
        for revision in sorted(seen, key=attrgetter("version"), reverse=True):
            with suppress(CommandRefused):
                return self.effective(revision)
        raise AssertionError("what a process was told at its start is always understood")

    def changes(self) -> SettingsEditor:
        """The same for people, who change them."""
        return SettingsEditor(self.store(), partial(accepted, self._settings))

    def subscribe(self) -> Callable[[int, float], Revision | None]:
        """Return a function of (version, timeout in seconds) that waits for a newer revision."""
        return self.store().wait

    def restore(self, *, who: str, why: str) -> Revision:
        """Put in force again what this host has kept and a cluster of etcd has lost. Raises `CommandRefused`."""
        if self._settings.coordination_url is None:
            raise CommandRefused("PostgreSQL notices by itself that it was set back, and goes on beyond what was seen")
        kept = self.kept().load()
        if kept is None:
            raise CommandRefused("no settings are kept on this host (data_dir)")
        with closing(etcd_settings(self._settings)) as store:
            return store.restore(kept, who=who, why=why, request=uuid4().hex)

    def followers(self) -> Mapping[int, int]:
        """How many processes know which version; etcd sees only watches, so there nobody can tell."""
        if self._settings.coordination_url is not None:
            return {}
        with closing(PostgresSettings(self._storage.direct())) as store:
            return store.followers()

    def effective(self, revision: Revision) -> Effective:
        """What a revision comes to in this process. Raises `CommandRefused`."""
        return effective(self._settings, revision)

    def kept(self) -> FileSettingsCache:
        """The last good ones on this host; what is kept of one store says nothing about another."""
        name = sha256(self._store_name().encode()).hexdigest()[:12]
        return FileSettingsCache(self._settings.data_dir / f"settings-{name}.json")

    def _store_name(self) -> str:
        """The same however the way there is written: it must be found again after a password or TLS has changed."""
        if self._settings.coordination_url is not None:
            return etcd_place(self._settings)
        if self._settings.database_url is None:
            return "embedded"
        return place(self._storage.direct())
