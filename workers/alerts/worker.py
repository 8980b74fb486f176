"""The worker that emails alerts to operators.

If several alert workers run, only the one that holds a lease (an expiring lock) runs the health checks and sends email.
During a database outage, the worker that last held the lease keeps working, so that it can report the outage.

The worker first sends an email and then records it as sent. If the worker crashes in between, it later sends the email
again with the same Message-ID. If the mail server is unavailable, the worker retries after the next round of health
checks.
"""

import time
from collections.abc import Callable
from datetime import UTC, datetime

import msgspec
import structlog

from orderwright.application.concurrency.polling import PollingLoop
from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.leases.manager import Lease, LeaseManager
from orderwright.application.ports.alerts import AlertChannel
from orderwright.domain.errors import StoreUnavailable, Transient
from orderwright.workers.alerts import throttling
from orderwright.workers.alerts.email_rendering import render_email
from orderwright.workers.alerts.scanner import ScanResult

log = structlog.get_logger()

LEASE = "watch"
SCAN_INTERVAL_S = 60.0
HEARTBEAT_INTERVAL_S = 1.0


class AlertWorker:
    """Scans periodically and sends alerts. Raises `Misconfigured` if no recipient or mail server is set."""

    def __init__(
        self,
        channel: AlertChannel,
        leases: Callable[[str], LeaseManager],
        *,
        hour: int,
        run_scan: Callable[[], ScanResult],
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        heartbeat: HeartbeatPort | None = None,
    ) -> None:
        self._channel = channel
        self._mail = channel.mailer()
        self._hour = hour
        self._open_leases = leases
        self._scan = run_scan
        self._clock = clock
        self._heartbeat = heartbeat or NullHeartbeat()
        self._loop = PollingLoop()
        self._next_scan_at = float("-inf")
        self._leases: LeaseManager | None = None
        self._lease: Lease | None = None
        self._is_leader = True
        self._store_reachable = False
        self._state = self._stored = throttling.AlertState()

    def stop(self) -> None:
        """Ask `run` to return."""
        self._loop.stop()

    def run(self) -> None:
        """Scan every minute until stopped."""
        self._loop.run(self._poll)

    def _poll(self) -> float:
        if time.monotonic() >= self._next_scan_at:
            self.run_once()
            self._next_scan_at = time.monotonic() + SCAN_INTERVAL_S
        elif not self._store_reachable:
            self._check_leadership()  # or the role would not be ready again before the next scan
        self._heartbeat.beat(reached=self._store_reachable)
        return HEARTBEAT_INTERVAL_S

    def run_once(self) -> None:
        """Run one scan and send an email if one is due."""
        if not self._check_leadership():
            return
        scan, now = self._scan(), self._clock()
        if not self._check_leadership():  # the lease may have expired during the scan
            return
        state = throttling.start_schedule(self._load_state(), now, hour=self._hour)
        state = throttling.record_scan(state, scan.alerts, now, complete=scan.complete)
        email = throttling.due_email(state, now, hour=self._hour, daily=scan.complete)
        self._save_state(state if email is None else self._send(email, state, now))

    def _check_leadership(self) -> bool:
        try:
            self._leases = self._leases or self._open_leases(LEASE)
            if self._lease is None or self._lease.has_ended():
                self._lease = self._leases.take(LEASE, outside=True)
            self._is_leader, self._store_reachable = self._lease is not None, True
        except StoreUnavailable:
            self._store_reachable = False
        return self._is_leader

    def _send(self, email: throttling.AlertEmail, state: throttling.AlertState, now: datetime) -> throttling.AlertState:
        """Send the email and return the new state, which is unchanged if sending failed."""
        try:
            stats = self._channel.daily_stats(*email.period) if email.period else None
            subject, text = render_email(email, state, stats, now)
            self._mail.send(subject, text, key=_idempotency_key(email, state))
        except Transient as error:
            log.warning("could not send the alert email; will retry", reason=error.reason)
            return state
        log.info("alert email sent", subject=subject)
        return throttling.record_sent(state, email, now)

    def _load_state(self) -> throttling.AlertState:
        """Return the stored state if another worker changed it, else the local state, which may be newer."""
        try:
            text = self._channel.state_store().read()
        except StoreUnavailable:
            return self._state
        stored = msgspec.json.decode(text, type=throttling.AlertState) if text else throttling.AlertState()
        if stored != self._stored:
            self._state = self._stored = stored
        return self._state

    def _save_state(self, state: throttling.AlertState) -> None:
        self._state = state
        if state == self._stored or self._lease is None:
            return
        try:
            self._channel.state_store().write(msgspec.json.encode(state).decode(), self._lease.guard)
            self._stored = state
        except Transient as error:
            log.warning("could not save the alert state; will retry", reason=error.reason)


def _idempotency_key(email: throttling.AlertEmail, state: throttling.AlertState) -> str:
    """Return a key that is equal for emails that report the same changes."""
    alerts = [(name, state.known[name].since.isoformat()) for name in (*email.new, *email.resolved)]
    return f"watch:{email.period and email.period[1].isoformat()}:{alerts}"
