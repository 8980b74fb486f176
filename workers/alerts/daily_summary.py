"""Render the daily summary on demand, for display or for delivery by another program."""

from datetime import UTC, datetime

from orderwright.application.ports.alerts import AlertChannel
from orderwright.workers.alerts.emails import write
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.state import DAY, AlertEmail, AlertState, looked


def daily_letter(channel: AlertChannel, scan: ScanResult) -> tuple[str, bool]:
    """Return the summary of the last 24 hours and whether any alert is active. Does not change the alert state."""
    now = datetime.now(UTC)
    state = looked(AlertState(), scan.troubles, now)
    period = now - DAY, now
    email = AlertEmail(news=[], lasting=list(scan.troubles), over=[], day=period)
    subject, text = write(email, state, channel.day(*period) if scan.all else None, now)
    return f"{subject}\n\n{text}", bool(scan.troubles)
