"""Watch the store of live (runtime-changeable) settings and notify listeners of changes.

Each process caches the settings on disk. At startup, the process compares the cached version with the version in the
store and uses the newer one. A background thread then applies each new version and saves it to disk. The process keeps
its current settings if a new version is invalid or the store is unavailable. The process also keeps its current
settings if the store goes back to an older version, for example after a backup restore.
"""

import threading
from collections.abc import Callable
from contextlib import closing, suppress
from operator import attrgetter
from typing import Protocol

from orderwright.application.pipeline.ports.settings_store import AccessRefused, Revision, SettingsStore
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import CommandRefused, StoreUnavailable

log = get_logger()

WAIT_S = 10.0


class SettingsCache(Protocol):
    """The last known good settings on disk."""

    def load(self) -> Revision | None: ...

    def save(self, revision: Revision) -> None: ...


def read_once(
    open_store: Callable[[], SettingsStore], resolve: Callable[[Revision], EffectiveSettings], cache: SettingsCache
) -> EffectiveSettings:
    """Return the newest valid settings from the store or the cache, without watching or caching them."""
    revisions = [Revision(), cache.load() or Revision()]
    try:
        with closing(open_store()) as store:
            revisions.append(store.read())
    except StoreUnavailable as error:
        if isinstance(error, AccessRefused):
            raise
    for revision in sorted(revisions, key=attrgetter("version"), reverse=True):
        with suppress(CommandRefused):
            return resolve(revision)
    raise AssertionError("the startup settings must always be valid")


def revision_to_restore(cache: Callable[[], SettingsCache], *, uses_etcd: bool) -> Revision:
    """Return the cached settings with which `settings restore` repairs etcd. Raises `CommandRefused`."""
    if not uses_etcd:
        raise CommandRefused(
            "`settings restore` applies only to etcd, but your settings are stored in PostgreSQL. After "
            "restoring a database backup, check `settings history` and reapply any lost changes"
        )
    cached = cache().load()
    if cached is None:
        raise CommandRefused(
            "no settings are cached on this host, so none can be restored; check the `data_dir` setting"
        )
    return cached


class SettingsWatcher:
    """Keep the effective settings of a process up to date.

    `resolve` converts a revision to effective settings and raises `CommandRefused` if it is invalid.
    """

    def __init__(
        self, store: SettingsStore, resolve: Callable[[Revision], EffectiveSettings], cache: SettingsCache
    ) -> None:
        self._store = store
        self._resolve = resolve
        self._cache = cache
        self._current = resolve(Revision())
        self._latest_version = 0
        self._store_unavailable = False
        self._store_behind = False
        self._listeners: list[Callable[[EffectiveSettings], object]] = []
        self._listeners_lock = threading.Lock()
        self._stop = threading.Event()
        self._thread = OwnThread(target=self._watch, name="settings", daemon=True)

    def current(self) -> EffectiveSettings:
        """Return the settings in effect."""
        return self._current

    def on_change(self, listener: Callable[[EffectiveSettings], object]) -> None:
        """Call the listener now with the current settings, and from the watcher thread after each change."""
        with self._listeners_lock:
            self._listeners.append(listener)
            listener(self._current)

    def start(self) -> None:
        """Load the cached and stored settings, then start watching."""
        if (cached := self._cache.load()) is not None:
            self._try_apply(cached)
        try:
            self._poll()
            if self._current.version < self._latest_version:
                self._apply_last_valid()
        except AccessRefused:
            raise
        except StoreUnavailable as error:
            self._log_outage(error)
        self._thread.start()

    def stop(self) -> None:
        """Stop watching and close the store."""
        self._stop.set()
        self._store.close()
        if self._thread.is_alive():
            self._thread.join(WAIT_S)

    def _watch(self) -> None:
        backoff = Backoff(max_s=0.8)
        while not self._stop.is_set():
            try:
                self._await_change()
                backoff.reset()
            except StoreUnavailable as error:
                self._log_outage(error)
                self._stop.wait(backoff.next_delay())
            except Exception:  # keep the last valid settings and continue watching
                log.exception("could not watch the live settings; retrying")
                self._stop.wait(backoff.next_delay())

    def _await_change(self) -> None:
        revision = self._store.wait(self._latest_version, WAIT_S)
        if revision is not None:
            self._log_recovery()
            self._try_apply(revision)
        elif not self._stop.is_set():
            self._poll()

    def _poll(self) -> None:
        revision = self._store.read()
        self._log_recovery()
        if revision.version > self._latest_version:
            self._try_apply(revision)
        elif revision.version < self._latest_version and not self._store_behind:
            self._store_behind = True
            log.error(
                "the settings store has lost versions; keeping the newer settings",
                seen=self._latest_version,
                found=revision.version,
            )

    def _try_apply(self, revision: Revision) -> None:
        """Apply a new revision, or log an error if it is invalid."""
        self._latest_version, self._store_behind = revision.version, False
        try:
            settings = self._resolve(revision)
        except CommandRefused as error:
            log.error(  # noqa: TRY400 - a traceback would add nothing
                "rejected new settings; keeping the last valid version",
                version=revision.version,
                kept=self._current.version,
                reason=error.reason,
            )
            return
        self._apply(revision, settings)

    def _apply_last_valid(self) -> None:
        """Fall back to the newest valid revision, which processes that were already running still use."""
        before = self._latest_version
        while page := self._store.history(before=before):
            for change in page:
                if change.version <= self._current.version:
                    return
                revision = Revision(version=change.version, values=change.values)
                with suppress(CommandRefused):
                    self._apply(revision, self._resolve(revision))
                    return
            before = page[-1].version

    def _apply(self, revision: Revision, settings: EffectiveSettings) -> None:
        self._cache.save(revision)
        with self._listeners_lock:
            self._current = settings
            for listener in self._listeners:
                listener(settings)
        log.info("settings in force", version=settings.version, changed=sorted(revision.values))

    def _log_outage(self, error: StoreUnavailable) -> None:
        if not self._store_unavailable and not self._stop.is_set():
            self._store_unavailable = True
            log.warning(
                "the settings store is unavailable; keeping the last valid version",
                version=self._current.version,
                reason=error.reason,
            )

    def _log_recovery(self) -> None:
        if self._store_unavailable:
            self._store_unavailable = False
            log.info("the settings store is available again")
