"""Render the operators' daily status email as text, without sending it."""

from datetime import UTC, datetime

from orderwright.application.ports.alerts import AlertChannel
from orderwright.workers.alerts.email_rendering import render_email
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.throttling import DAY, AlertEmail, AlertState, record_scan


def render_daily_summary(channel: AlertChannel, scan: ScanResult) -> tuple[str, bool]:
    """Return the summary of the last 24 hours and whether any alert is active. Does not change the alert state."""
    now = datetime.now(UTC)
    state = record_scan(AlertState(), scan.alerts, now)
    period = now - DAY, now
    email = AlertEmail(new=[], ongoing=list(scan.alerts), resolved=[], period=period)
    subject, text = render_email(email, state, channel.daily_stats(*period) if scan.complete else None, now)
    return f"{subject}\n\n{text}", bool(scan.alerts)
