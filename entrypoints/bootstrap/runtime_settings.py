"""Build the components that store, edit, watch and cache the settings that can change without a restart."""

from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from functools import partial
from hashlib import sha256
from threading import Lock
from uuid import uuid4

from orderwright.application.ports.settings_store import Revision, SettingsStore
from orderwright.application.settings.editor import SettingsEditor
from orderwright.application.settings.runtime_settings import EffectiveSettings, effective, validate_overrides
from orderwright.application.settings.startup_settings import Settings
from orderwright.application.settings.watcher import SettingsWatcher, read_once, revision_to_restore
from orderwright.entrypoints.bootstrap.lease_and_settings_stores import etcd_identity, etcd_settings, settings_store
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.settings_store import PostgresSettings, database_identity
from orderwright.infrastructure.settings_cache import FileSettingsCache


class LiveSettings:
    """Access to the live settings. Its connections close with `exit_stack`."""

    def __init__(self, settings: Settings, storage: Storage, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._storage = storage
        self._exit_stack = exit_stack
        self._lock = Lock()  # concurrent first requests must share their connections
        self._watcher: SettingsWatcher | None = None
        self._editor: SettingsEditor | None = None

    def store(self) -> SettingsStore:
        """Open the settings store."""
        store = self._open_store()
        self._exit_stack.callback(store.close)
        return store

    def _open_store(self) -> SettingsStore:
        self._storage.migrated_dsn()
        return settings_store(self._settings, self._storage.direct_dsn())

    def watcher(self) -> SettingsWatcher:
        """Return the shared watcher, which tracks changes until shutdown."""
        if self._watcher is None:
            self._watcher = SettingsWatcher(self.store(), self.effective, self.cache())
            self._exit_stack.callback(self._watcher.stop)
            self._watcher.start()
        return self._watcher

    def current(self) -> EffectiveSettings:
        """Read the current settings once, without watching or caching them. Intended for short-lived commands."""
        return read_once(self._open_store, self.effective, self.cache())

    def editor(self) -> SettingsEditor:
        """Return the editor that operators use to change settings."""
        with self._lock:
            if self._editor is None:
                self._editor = SettingsEditor(self.store(), partial(validate_overrides, self._settings))
        return self._editor

    def subscribe(self) -> Callable[[int, float], Revision | None]:
        """Return a function of (version, timeout in seconds) that waits for a newer revision."""
        return self.store().wait

    def restore(self, *, who: str, why: str) -> Revision:
        """Restore settings that etcd has lost from this host's cache. Raises `CommandRefused`."""
        cached = revision_to_restore(self.cache, uses_etcd=self._settings.coordination_url is not None)
        with closing(etcd_settings(self._settings)) as store:
            return store.restore(cached, who=who, why=why, request=uuid4().hex)

    def process_versions(self) -> Mapping[int, int]:
        """Count the processes at each settings version. Empty with etcd, which does not track this."""
        if self._settings.coordination_url is not None:
            return {}
        with closing(PostgresSettings(self._storage.direct_dsn())) as store:
            return store.followers()

    def effective(self, revision: Revision) -> EffectiveSettings:
        """Apply a revision to this process's startup settings. Raises `CommandRefused` if it is invalid."""
        return effective(self._settings, revision)

    def cache(self) -> FileSettingsCache:
        """Return this host's cache of the last valid settings. Each store has its own cache file."""
        name = sha256(self._store_name().encode()).hexdigest()[:12]
        return FileSettingsCache(self._settings.data_dir / f"settings-{name}.json")

    def _store_name(self) -> str:
        """Return an identifier for the store that is stable across password and TLS changes."""
        if self._settings.coordination_url is not None:
            return etcd_identity(self._settings)
        if self._settings.database_url is None:
            return "embedded"
        return database_identity(self._storage.direct_dsn())
