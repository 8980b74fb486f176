"""A bounded number of connections to the mail server, kept while they work, and one total deadline for each letter.

Nothing is retried here: there is one retry layer, in the database.
"""

from threading import BoundedSemaphore, Lock
from time import monotonic

from orderwright.application.support.deadline import Limit, watchdog
from orderwright.domain.errors import Transient, Unavailable
from orderwright.domain.outside import Refused
from orderwright.infrastructure.gateways.mail.message import Message
from orderwright.infrastructure.gateways.mail.smtp_config import MailServer
from orderwright.infrastructure.gateways.mail.smtp_session import Session, open_session

KEEP_IDLE_S = 15.0
LETTERS = 50
"""That one connection carries; servers count them too, and close."""


class Sessions:
    """Safe for use by many threads."""

    def __init__(self, server: MailServer, *, threads: int, deadline_s: float) -> None:
        self._server = server
        self._deadline_s = deadline_s
        self._slots = BoundedSemaphore(threads)
        self._lock = Lock()
        self._idle: list[Session] = []
        self._closed = False

    def hand_over(self, message: Message) -> Refused | None:
        """None: the server has taken it. Raises what `replies` says, `Unavailable` and `OutcomeUnknown`."""
        with watchdog.limit(None, self._deadline_s) as limit:
            if not self._slots.acquire(timeout=limit.remaining_s):
                raise Unavailable(f"{self._server}: all connections were busy for {self._deadline_s} s")
            try:
                return self._send(self._take_idle() or open_session(self._server, limit), message, limit)
            finally:
                self._slots.release()

    def trouble(self) -> str | None:
        """Why the server is not reached or does not take the login; None if all is well. Sends nothing."""
        try:
            with watchdog.limit(None, self._deadline_s) as limit:
                open_session(self._server, limit).close()
        except Transient as error:
            return str(error)
        return None

    def close(self) -> None:
        """Idle connections end now, those in use after their letter."""
        with self._lock:
            self._closed = True
            idle, self._idle = self._idle, []
        for session in idle:
            session.close()

    def _send(self, session: Session, message: Message, limit: Limit) -> Refused | None:
        works = False
        try:
            refused = session.hand_over(message, limit)
            works = refused is None and not limit.expired
            return refused
        finally:
            self._give_back(session, works=works)

    def _take_idle(self) -> Session | None:
        while True:
            with self._lock:
                session = self._idle.pop() if self._idle else None
            if session is None or (session.is_quiet and monotonic() - session.used_at < KEEP_IDLE_S):
                return session
            session.close()

    def _give_back(self, session: Session, *, works: bool) -> None:
        with self._lock:
            if works and not self._closed and session.letters < LETTERS:
                self._idle.append(session)
                return
        session.close()
