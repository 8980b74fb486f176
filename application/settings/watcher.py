"""Follows the settings that change while the program runs, and tells the parts of a role.

A process begins with what it kept on disk or, if that is newer, with what the store says. Then a thread waits on the store. A newer
version that this program understands is kept and applied; one that it does not understand is refused, and the last good one stays
until another comes. While the store is away nothing changes, and that is said once. A store that has an older version than was seen
here has lost something (a backup was restored): it is not followed back.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

import structlog

from orderwright.application.ports.settings_store import Revision, SettingsStore
from orderwright.application.settings.live import Effective
from orderwright.application.support.backoff import Backoff
from orderwright.domain.errors import CommandRefused, StoreUnavailable

log = structlog.get_logger()

WAIT_S = 10.0


class SettingsCache(Protocol):
    """The last known good settings on disk."""

    def load(self) -> Revision | None: ...

    def save(self, revision: Revision) -> None: ...


class SettingsWatcher:
    """`now` is what holds. `on_change` tells of every change, in the thread that follows, and first of what holds already.

    `read` makes a revision out to be what holds; it raises `CommandRefused` for one that it does not understand.
    """

    def __init__(self, store: SettingsStore, read: Callable[[Revision], Effective], kept: SettingsCache) -> None:
        self._store = store
        self._read = read
        self._kept = kept
        self._now = read(Revision())
        self._seen = 0
        self._is_away = False
        self._is_behind = False
        self._listeners: list[Callable[[Effective], object]] = []
        self._telling = threading.Lock()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._follow, name="settings", daemon=True)

    def now(self) -> Effective:
        """What holds."""
        return self._now

    def on_change(self, listener: Callable[[Effective], object]) -> None:
        """Tell it of what holds, and of everything that will."""
        with self._telling:
            self._listeners.append(listener)
            listener(self._now)

    def start(self) -> None:
        """Take up what was kept and what the store says, then follow."""
        if (kept := self._kept.load()) is not None:
            self._take(kept)
        try:
            self._look()
            if self._now.version < self._seen:
                self._go_by_an_older_one()
        except StoreUnavailable as error:
            self._note_away(error)
        self._thread.start()

    def stop(self) -> None:
        """Follow no more."""
        self._stop.set()
        self._store.close()
        if self._thread.is_alive():
            self._thread.join(WAIT_S)

    def _follow(self) -> None:
        backoff = Backoff(longest_s=0.8)
        while not self._stop.is_set():
            try:
                self._await_change()
                backoff.reset()
            except StoreUnavailable as error:
                self._note_away(error)
                self._stop.wait(backoff.next_pause())
            except Exception:  # whatever it was, the last good settings hold and the next change must be heard of
                log.exception("the settings could not be followed")
                self._stop.wait(backoff.next_pause())

    def _await_change(self) -> None:
        revision = self._store.wait(self._seen, WAIT_S)
        if revision is not None:
            self._note_back()
            self._take(revision)
        elif not self._stop.is_set():
            self._look()

    def _look(self) -> None:
        revision = self._store.read()
        self._note_back()
        if revision.version > self._seen:
            self._take(revision)
        elif revision.version < self._seen and not self._is_behind:
            self._is_behind = True
            log.error(
                "the settings store has lost versions: it is not followed back", seen=self._seen, found=revision.version
            )

    def _take(self, revision: Revision) -> None:
        """A version newer than any that was seen."""
        self._seen, self._is_behind = revision.version, False
        try:
            now = self._read(revision)
        except CommandRefused as refused:
            log.error(  # noqa: TRY400 - the reason is all that there is to say
                "new settings refused, the last good ones stay",
                version=revision.version,
                kept=self._now.version,
                reason=refused.reason,
            )
            return
        self._put_in_force(revision, now)

    def _go_by_an_older_one(self) -> None:
        """The newest version was refused: take the last one that is understood, as whoever was running before it came has done."""
        before = self._seen
        while page := self._store.history(before=before):
            for change in page:
                if change.version <= self._now.version:
                    return
                revision = Revision(version=change.version, values=change.values)
                with suppress(CommandRefused):
                    self._put_in_force(revision, self._read(revision))
                    return
            before = page[-1].version

    def _put_in_force(self, revision: Revision, now: Effective) -> None:
        self._kept.save(revision)
        with self._telling:
            self._now = now
            for listener in self._listeners:
                listener(now)
        log.info("settings in force", version=now.version, changed=sorted(revision.values))

    def _note_away(self, error: StoreUnavailable) -> None:
        if not self._is_away and not self._stop.is_set():
            self._is_away = True
            log.warning(
                "the settings store is away, the last good settings hold",
                version=self._now.version,
                reason=error.reason,
            )

    def _note_back(self) -> None:
        if self._is_away:
            self._is_away = False
            log.info("the settings store is back")
