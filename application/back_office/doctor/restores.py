"""Report what an operator must still do after a restore, a copy or a failover."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.back_office.recovery import gate
from orderwright.domain.event_summary_formatting import format_count, format_time
from orderwright.domain.process.core.restore import Restore

REMINDER_PERIOD = timedelta(days=7)
MAX_ORDERS_LISTED = 20


def waiting(sign: str, *, is_recovered: bool) -> Finding:
    """Report a database that waits for `orderwright resume`."""
    fix = gate.REMEDY_AFTER_RECOVER if is_recovered else gate.REMEDY
    return Finding.fail("restore", f"no process can use the database: {gate.describe(sign)}", fix=fix)


def hidden_timeline() -> Finding:
    """Warn in advance that a restore can pass unnoticed on this server."""
    why = "this server hides its timeline, so Orderwright can miss a restore and then ship or charge orders again"
    fix = (
        "stop all processes and clients before you restore, and start them only after `orderwright recover` "
        "(docs/operations/managed-postgres.md#restore)"
    )
    return Finding.warn("restore detection", why, fix=fix)


def recent(restore: Restore | None, now: datetime) -> Iterator[Finding]:
    """Report a recent new timeline that no operator has handled."""
    if restore and not restore.confirmed and now - restore.at <= REMINDER_PERIOD:
        why = f"the database was restored or failed over at {format_time(restore.at)}"
        yield Finding.ok("restore", f"{why}; if it may have lost commits, run `orderwright recover`")


def lost_orders(order_ids: Sequence[str]) -> Iterator[Finding]:
    """List the orders that the outbox has forwarded and a restore has lost."""
    if order_ids:
        listed = ", ".join(order_ids[:MAX_ORDERS_LISTED])
        if len(order_ids) > MAX_ORDERS_LISTED:
            listed += " and more"
        why = f"a restore has lost {format_count(len(order_ids), 'order')} from the outbox: {listed}"
        fix = "submit each again with the same ID, or run `orderwright recover --dismiss ORDER`"
        yield Finding.warn("lost orders", why, fix=fix)
