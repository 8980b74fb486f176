"""The daily letter of this moment, for whoever wants to see it or has a program of his own that sends it."""

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from orderwright.workers.alerts.emails import write
from orderwright.workers.alerts.scanner import HealthScanner
from orderwright.workers.alerts.state import DAY, AlertEmail, AlertState, looked

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime


def daily_letter(runtime: "Runtime") -> tuple[str, bool]:
    """Subject and text of the last 24 hours, and whether there is something to decide or mend. Nothing is noted."""
    seen, now = HealthScanner(runtime.settings).look(), datetime.now(UTC)
    notes = looked(AlertState(), seen.troubles, now)
    period = now - DAY, now
    letter = AlertEmail(news=[], lasting=list(seen.troubles), over=[], day=period)
    subject, text = write(letter, notes, runtime.staff.day(*period) if seen.all else None, now)
    return f"{subject}\n\n{text}", bool(seen.troubles)
