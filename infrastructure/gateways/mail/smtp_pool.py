"""A size-limited pool of reusable SMTP connections. A timeout limits the total time spent sending each email.

The pool never resends a failed email, because the job queue schedules all retries.
"""

from threading import BoundedSemaphore, Lock
from time import monotonic

from orderwright.domain.errors import Transient, Unavailable
from orderwright.domain.outside import Refused
from orderwright.infrastructure.gateways.mail.message import Message
from orderwright.infrastructure.gateways.mail.smtp_config import MailServer
from orderwright.infrastructure.gateways.mail.smtp_session import Session, open_session
from orderwright.infrastructure.sockets.socket_deadline import Deadline, watchdog

KEEP_IDLE_S = 15.0
CHECK_TIMEOUT_S = 10.0
MAX_EMAILS_PER_CONNECTION = 50
"""Connections are recycled after this many emails, because servers enforce limits of their own."""


class SmtpPool:
    """Thread-safe pool of at most `threads` SMTP sessions."""

    def __init__(self, server: MailServer, *, threads: int, deadline_s: float) -> None:
        self._server = server
        self._deadline_s = deadline_s
        self._slots = BoundedSemaphore(threads)
        self._lock = Lock()
        self._idle: list[Session] = []
        self._closed = False

    def send(self, message: Message) -> Refused | None:
        """Send a message. Return None if the server accepts it, or `Refused` on a permanent rejection.

        Raises `Unavailable`, `OutcomeUnknown` or an error from `raise_for_reply`.
        """
        with watchdog.limit(None, self._deadline_s) as limit:
            if not self._slots.acquire(timeout=limit.remaining_s):
                raise Unavailable(f"{self._server}: all connections were busy for {self._deadline_s} s")
            try:
                return self._send(self._take_idle() or open_session(self._server, limit), message, limit)
            finally:
                self._slots.release()

    def check(self) -> str | None:
        """Test the connection and login without sending. Return the error message, or None on success."""
        try:
            with watchdog.limit(None, min(self._deadline_s, CHECK_TIMEOUT_S)) as limit:
                open_session(self._server, limit).close()
        except Transient as error:
            return str(error)
        return None

    def close(self) -> None:
        """Close idle connections now, and active connections after their current email."""
        with self._lock:
            self._closed = True
            idle, self._idle = self._idle, []
        for session in idle:
            session.close()

    def _send(self, session: Session, message: Message, limit: Deadline) -> Refused | None:
        reusable = False
        try:
            refused = session.send(message, limit)
            reusable = refused is None and not limit.expired
            return refused
        finally:
            self._release(session, reusable=reusable)

    def _take_idle(self) -> Session | None:
        while True:
            with self._lock:
                session = self._idle.pop() if self._idle else None
            if session is None or (session.is_reusable and monotonic() - session.used_at < KEEP_IDLE_S):
                return session
            session.close()

    def _release(self, session: Session, *, reusable: bool) -> None:
        with self._lock:
            if reusable and not self._closed and session.emails_sent < MAX_EMAILS_PER_CONNECTION:
                self._idle.append(session)
                return
        session.close()
