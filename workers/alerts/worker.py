"""The role that writes to the staff. Several may run: whoever has the lease looks and writes.

While the database is away there is no lease to be had, and that is the very thing to be told: then whoever had it last goes on, from
memory. What was told is noted after the mail server has taken the letter. Whoever is killed in between sends it again, with the same
Message-ID; whoever finds the mail server away tries again at the next look, with what there is to tell by then.
"""

import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import msgspec
import structlog

from orderwright.application.ports.alerts import AlertChannel
from orderwright.application.support.health import HeartbeatPort, NullHeartbeat
from orderwright.domain.errors import StoreUnavailable, Transient
from orderwright.workers.alerts.emails import write
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.state import AlertEmail, AlertState, begun, due, looked, told

if TYPE_CHECKING:
    from orderwright.application.leases.manager import Lease, Leases

log = structlog.get_logger()

LEASE = "watch"
LOOK_EVERY_S = 60.0
BEAT_S = 1.0


def _now() -> datetime:
    return datetime.now(UTC)


class AlertWorker:
    """`run` returns when it was stopped. Raises `Misconfigured` if nobody can be written to."""

    def __init__(
        self,
        staff: AlertChannel,
        leases: Callable[[str], "Leases"],
        *,
        hour: int,
        look: Callable[[], ScanResult],
        clock: Callable[[], datetime] = _now,
        pulse: HeartbeatPort | None = None,
    ) -> None:
        self._staff = staff
        self._mail = staff.mail()
        self._hour = hour
        self._open_leases = leases
        self._look = look
        self._clock = clock
        self._pulse = pulse or NullHeartbeat()
        self._stop = threading.Event()
        self._leases: Leases | None = None
        self._lease: Lease | None = None
        self._writes = True
        self._reached = False
        self._notes = self._stored = AlertState()

    def stop(self) -> None:
        """Ask the role to end."""
        self._stop.set()

    def run(self) -> None:
        """Look every minute until stopped."""
        look_at = time.monotonic()
        while not self._stop.is_set():
            if time.monotonic() >= look_at:
                self.turn()
                look_at = time.monotonic() + LOOK_EVERY_S
            self._pulse.beat(reached=self._reached)
            self._stop.wait(BEAT_S)

    def turn(self) -> None:
        """One look, and the letter that follows from it."""
        if not self._is_writer():
            return
        seen, now = self._look(), self._clock()
        if not self._is_writer():  # a look may take long
            return
        notes = looked(begun(self._remembered(), now, hour=self._hour), seen.troubles, now, saw_all=seen.all)
        letter = due(notes, now, hour=self._hour, daily=seen.all)
        self._note(notes if letter is None else self._tell(letter, notes, now))

    def _is_writer(self) -> bool:
        try:
            self._leases = self._leases or self._open_leases(LEASE)
            if self._lease is None or self._lease.is_over():
                self._lease = self._leases.take(LEASE, outside=True)
            self._writes, self._reached = self._lease is not None, True
        except StoreUnavailable:
            self._reached = False
        return self._writes

    def _tell(self, letter: AlertEmail, notes: AlertState, now: datetime) -> AlertState:
        """The notes as they are afterwards."""
        try:
            day = self._staff.day(*letter.day) if letter.day else None
            subject, text = write(letter, notes, day, now)
            self._mail.send(subject, text, key=_key(letter, notes))
        except Transient as error:
            log.warning("the staff could not be told and will be later", reason=error.reason)
            return notes
        log.info("the staff was told", subject=subject)
        return told(notes, letter, now)

    def _remembered(self) -> AlertState:
        """What is stored if somebody else has written there; else ours, which may know more since the database was away."""
        try:
            text = self._staff.notes().read()
        except StoreUnavailable:
            return self._notes
        stored = msgspec.json.decode(text, type=AlertState) if text else AlertState()
        if stored != self._stored:
            self._notes = self._stored = stored
        return self._notes

    def _note(self, notes: AlertState) -> None:
        self._notes = notes
        if notes == self._stored or self._lease is None:
            return
        try:
            self._staff.notes().write(msgspec.json.encode(notes).decode(), self._lease.guard)
            self._stored = notes
        except Transient as error:
            log.warning("what the staff was told is not stored yet", reason=error.reason)


def _key(letter: AlertEmail, notes: AlertState) -> str:
    """The same for a letter that tells the same."""
    news = [(name, notes.known[name].since.isoformat()) for name in (*letter.news, *letter.over)]
    return f"watch:{letter.day and letter.day[1].isoformat()}:{news}"
