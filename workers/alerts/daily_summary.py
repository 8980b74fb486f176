"""The daily letter of this moment, for whoever wants to see it or has a program of his own that sends it."""

from datetime import UTC, datetime

from orderwright.application.ports.alerts import AlertChannel
from orderwright.workers.alerts.emails import write
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.state import DAY, AlertEmail, AlertState, looked


def daily_letter(staff: AlertChannel, seen: ScanResult) -> tuple[str, bool]:
    """Subject and text of the last 24 hours, and whether there is something to decide or mend. Nothing is noted."""
    now = datetime.now(UTC)
    notes = looked(AlertState(), seen.troubles, now)
    period = now - DAY, now
    letter = AlertEmail(news=[], lasting=list(seen.troubles), over=[], day=period)
    subject, text = write(letter, notes, staff.day(*period) if seen.all else None, now)
    return f"{subject}\n\n{text}", bool(seen.troubles)
