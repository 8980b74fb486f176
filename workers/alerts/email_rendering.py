"""Render the alert emails and daily summary emails for operators.

Each email has a short subject line. The body lists each problem and the command that fixes the problem.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from textwrap import shorten

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.alerts import AlertChannel, DailyStats
from orderwright.application.pipeline.queries.display_formatting import counted, format_money
from orderwright.application.support.diagnostics.log_fields import printable
from orderwright.domain.event_summary_formatting import format_time
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.throttling import DAY, AlertEmail, AlertState, TrackedAlert, record_scan

MAX_SUBJECT_NAMES_LENGTH = 40
"""Keeps the subject header on one line and readable on a phone."""


def render_email(
    email: AlertEmail,
    state: AlertState,
    stats: DailyStats | None,
    now: datetime,
    *,
    switched_off: Sequence[Finding] = (),
) -> tuple[str, str]:
    """Return the subject and body. Only a daily summary lists what is `switched_off`."""
    parts = [
        _alert_lines("New:" if email.period else "", email.new, state.known, now),
        _alert_lines("Open:", email.ongoing, state.known, now),
        _switched_off_lines(switched_off) if email.period else [],
        _resolved_lines(email.resolved, state.known),
    ]
    if email.period and stats:
        parts = [*(parts if any(parts) else [["No action is needed."]]), _summary_lines(stats, email.period, now)]
        parts.append(_unpaid_lines(stats))
    return _subject(email, switched_off), "\n\n".join("\n".join(part) for part in parts if part) + "\n"


def render_daily_summary(channel: AlertChannel, scan: ScanResult) -> tuple[str, bool]:
    """Return the summary of the last 24 hours and whether any alert is active. Does not change the alert state."""
    now = datetime.now(UTC)
    state = record_scan(AlertState(), scan.alerts, now)
    period = now - DAY, now
    email = AlertEmail(new=[], ongoing=list(scan.alerts), resolved=[], period=period)
    stats = channel.daily_stats(*period) if scan.complete else None
    subject, text = render_email(email, state, stats, now, switched_off=scan.switched_off)
    return f"{subject}\n\n{text}", bool(scan.alerts)


def _subject(email: AlertEmail, switched_off: Sequence[Finding]) -> str:
    checks = [*email.new, *email.ongoing]
    if email.period:
        checks += [finding.check for finding in switched_off]
    names = shorten("; ".join(checks), MAX_SUBJECT_NAMES_LENGTH, placeholder=" ...")
    if email.period:
        return f"Orderwright, {email.period[1]:%Y-%m-%d}: {names or 'no alerts'}"
    return f"Orderwright alert: {names}"


def _alert_lines(title: str, names: Sequence[str], alerts: Mapping[str, TrackedAlert], now: datetime) -> list[str]:
    lines = [title] if title and names else []
    for name in names:
        alert = alerts[name]
        lines += [f"* {name}: {alert.trouble.why}"]
        lines += [f"  since {format_time(alert.since)}"] if alert.since < now else []
        lines += [f"  what to do: {alert.trouble.fix}"] if alert.trouble.fix else []
    return lines


def _switched_off_lines(findings: Sequence[Finding]) -> list[str]:
    lines = ["Switched off:"] if findings else []
    for finding in findings:
        lines += [f"* {finding.check}: {printable(finding.why)}", f"  what to do: {finding.fix}"]
    return lines


def _resolved_lines(names: Sequence[str], alerts: Mapping[str, TrackedAlert]) -> list[str]:
    lines = [f"* {name}, since {format_time(cleared_at)}" for name in names if (cleared_at := alerts[name].gone)]
    return ["Resolved:", *lines] if lines else []


def _summary_lines(stats: DailyStats, period: tuple[datetime, datetime], now: datetime) -> list[str]:
    since, until = period
    return [
        f"From {format_time(since)} to {format_time(until)}:",
        f"* orders: {stats.accepted} accepted, {stats.closed} closed, {stats.cancelled} cancelled",
        f"* captured: {_money(stats.captured)}",
        f"* refunded: {_money(stats.refunded)}",
        "",
        "Open orders:" if stats.waiting else "No open orders.",
        *(
            f"* {group.orders} {group.stage.replace('_', ' ')}, the longest for {_format_age(now - group.since)}"
            for group in stats.waiting
        ),
    ]


def _unpaid_lines(stats: DailyStats) -> list[str]:
    lines = [
        f"* {format_money(total.amount, total.currency)} for {counted(total.orders, 'order')}, "
        f"the oldest {counted(total.oldest_days, 'day')} old"
        for total in stats.unpaid
    ]
    return ["Unpaid (orderwright orders list --awaits-payment):", *lines] if lines else []


def _money(amounts: Mapping[str, int]) -> str:
    totals = [format_money(amount, currency) for currency, amount in sorted(amounts.items()) if amount]
    return ", ".join(totals) or "nothing"


def _format_age(time: timedelta) -> str:
    minutes = max(0, int(time.total_seconds() // 60))
    for size, unit in ((1440, "d"), (60, "h")):
        if minutes >= size:
            return f"{minutes // size} {unit}"
    return f"{minutes} min"
