"""Health check that detects submitted orders that have waited too long in the transactional outbox table."""

from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from orderwright.application.doctor.findings import Finding

if TYPE_CHECKING:
    from orderwright.application.intake.outbox_interface import Outbox

MAX_WAIT = timedelta(minutes=1)


def examine(outbox: "Outbox | None") -> Iterator[Finding]:
    """Check that orders leave the outbox, if one is configured. The dead-letter check reports rejected orders."""
    if outbox is None:
        return
    outbox.check_privileges()
    pending, age = outbox.backlog()
    why = f"pending orders: {pending}"
    if age <= MAX_WAIT:
        yield Finding.ok("outbox", why)
    else:
        why += f"; the oldest has waited {age.total_seconds():.0f} s"
        fix = "run `orderwright intake` with `outbox_url` set, and check its log and the `intake_open` setting"
        yield Finding.fail("outbox", why, fix=fix)
