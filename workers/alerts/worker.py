"""The worker that emails alerts to operators.

If several alert workers run, only the one that holds a lease (an expiring lock) runs the health checks and sends email.
During a database outage, a worker that has held the lease keeps working, so that it can report the outage.

The worker first sends an email and then records it as sent. If the worker crashes in between, it later sends the email
again with the same Message-ID. If the mail server is unavailable, the worker retries after the next round of health
checks.

Each scan and its email run in a separate thread, so a slow provider or mail server affects neither the heartbeat nor
the shutdown. If scans hang or fail, the stored state shows that alerts are not deliverable.
"""

import time
from collections.abc import Callable
from datetime import UTC, datetime
from threading import Lock, Thread

import msgspec

from orderwright.application.pipeline.leases.manager import Lease, LeaseManager
from orderwright.application.pipeline.ports.alerts import AlertChannel, DailyStats
from orderwright.application.support.concurrency.polling import PollingLoop
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.user_calls.failures import format_frames
from orderwright.domain.errors import Misconfigured, OrderwrightError, StoreUnavailable, Transient
from orderwright.workers.alerts import throttling
from orderwright.workers.alerts.email_rendering import render_email
from orderwright.workers.alerts.scanner import ScanResult

log = get_logger()

LEASE = "watch"
SCAN_INTERVAL_S = 60.0
HEARTBEAT_INTERVAL_S = 3.0
RECONNECT_INTERVAL_S = 1.0
STOP_WAIT_S = 2.0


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
        self._scan_thread: Thread | None = None
        self._lease_lock = Lock()
        self._leases: LeaseManager | None = None
        self._lease: Lease | None = None
        self._is_leader = True
        self._has_led = False
        self._store_reachable = False
        self._state = self._stored = throttling.AlertState()

    def stop(self) -> None:
        """Ask `run` to return."""
        self._loop.stop()

    def run(self) -> None:
        """Scan every minute until stopped."""
        self._loop.run(self._poll)
        if self._scan_thread:
            self._scan_thread.join(STOP_WAIT_S)

    def _poll(self) -> float:
        if not self._store_reachable:
            self._check_leadership()  # or the role would not be ready before the next scan
        self._heartbeat.beat(reached=self._store_reachable)
        is_scanning = self._scan_thread is not None and self._scan_thread.is_alive()
        if time.monotonic() >= self._next_scan_at and not is_scanning:
            self._next_scan_at = time.monotonic() + SCAN_INTERVAL_S
            self._scan_thread = OwnThread(target=self._run_and_log_errors, name="alert-scan", daemon=True)
            self._scan_thread.start()
        return HEARTBEAT_INTERVAL_S if self._store_reachable else RECONNECT_INTERVAL_S

    def _run_and_log_errors(self) -> None:
        try:
            self.run_once()
        except Exception as error:  # noqa: BLE001 - monitoring must not stop the process
            log.error("the alert scan failed; will retry", exception=format_frames(error))  # noqa: TRY400 - omits the message

    def run_once(self) -> None:
        """Run one scan and send an email if one is due."""
        if not self._check_leadership():
            return
        scan, now = self._scan(), self._clock()
        if self._loop.is_stopping() or not self._check_leadership():  # the lease may have expired during the scan
            return
        state = throttling.clamp_future_times(self._load_state(), now)
        state = throttling.start_schedule(state, now, hour=self._hour)
        state = throttling.record_scan(state, scan.alerts, now, complete=scan.complete)
        email = throttling.due_email(state, now, hour=self._hour, daily=scan.complete)
        stats = self._read_stats(*email.period) if email and email.period else None
        if stats is None:  # a summary that has to wait must not delay an alert
            email = throttling.due_email(state, now, hour=self._hour, daily=False)
        can_send = self._send(email, state, scan, stats, now) if email else "mail service" not in scan.alerts
        if email and can_send:
            state = throttling.record_sent(state, email, now)
        self._save_state(throttling.record_deliverability(state, now, can_send=can_send))

    def _check_leadership(self) -> bool:
        with self._lease_lock:
            try:
                self._leases = self._leases or self._open_leases(LEASE)
                if self._lease is None or self._lease.has_ended():
                    self._lease = self._leases.take(LEASE, outside=True)
                self._is_leader, self._store_reachable = self._lease is not None, True
            except StoreUnavailable:
                self._store_reachable = False
            except Misconfigured:  # as after an upgrade; the main loop repeats the call and ends the process
                self._store_reachable = False
                raise
            except Exception:  # such as a revoked privilege, which the scan reports
                if not self._has_led:
                    raise
                self._store_reachable = False
            self._has_led = self._has_led or self._lease is not None
            return self._is_leader or (self._has_led and not self._store_reachable)

    def _read_stats(self, since: datetime, until: datetime) -> DailyStats | None:
        try:
            return self._channel.daily_stats(since, until)
        except Exception as error:  # noqa: BLE001 - no fault of the database may prevent an alert
            reason = str(error) if isinstance(error, OrderwrightError) else type(error).__name__
            log.warning("could not read the figures for the daily summary; will retry", reason=reason)
            return None

    def _send(
        self,
        email: throttling.AlertEmail,
        state: throttling.AlertState,
        scan: ScanResult,
        stats: DailyStats | None,
        now: datetime,
    ) -> bool:
        """Send the email, and return whether the mail server accepted it."""
        try:
            subject, text = render_email(email, state, stats, now, switched_off=scan.switched_off)
            self._mail.send(subject, text, key=_idempotency_key(email, state))
        except OrderwrightError as error:
            log.warning("could not send the alert email; will retry", reason=str(error))
            return False
        log.info("alert email sent", subject=subject)
        return True

    def _load_state(self) -> throttling.AlertState:
        """Return the stored state if another worker changed it, else the local state, which may be newer."""
        try:
            text = self._channel.state_store().read()
        except Exception:  # noqa: BLE001 - no fault of the database may prevent an alert
            return self._state
        stored = throttling.decode_state(text)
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
            log.warning("could not save the alert state; will retry", reason=error.reason, throttle=True)


def _idempotency_key(email: throttling.AlertEmail, state: throttling.AlertState) -> str:
    """Return a key that is equal for emails that report the same changes."""
    alerts = [(name, state.known[name].since.isoformat()) for name in (*email.new, *email.resolved)]
    return f"watch:{email.period and email.period[1].isoformat()}:{alerts}"
