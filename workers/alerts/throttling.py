"""Alert deduplication and throttling: pure functions that decide when to send an email and what it reports.

One email reports all new alerts together. After that, only the daily summary email reminds operators of alerts that are
still active. An alert is resolved once its health check has kept passing for a set period. The next email mentions the
resolution. If a problem repeatedly disappears and comes back, operators are alerted at most once an hour.

An alert belongs to a health check, not to an individual order. While an alert is active, further orders with the same
problem trigger no additional email. Nor do failing calls to a service whose outage has been reported.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta

from msgspec import Struct, json
from msgspec.structs import replace

MIN_DURATION = timedelta(minutes=3)
"""An alert that clears sooner triggers no email."""
RESOLVE_AFTER = timedelta(minutes=10)
"""How long an alert must be absent to count as resolved."""
MIN_EMAIL_INTERVAL = timedelta(minutes=10)
"""The minimum time between emails. The daily summary is exempt."""
RENOTIFY_AFTER = timedelta(hours=1)
"""The minimum time before a recurring alert is reported again."""
CONFIRM_EVERY = timedelta(minutes=5)
"""How often the worker stores that alerts are deliverable."""
CONFIRMATION_LIFETIME = timedelta(minutes=15)
DAY = timedelta(days=1)


class Alert(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A problem that needs an operator. `fix` is the command that fixes it."""

    why: str
    fix: str


class TrackedAlert(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An alert with the times it started (`since`), cleared (`gone`) and was last emailed (`told`).

    The field names are stored.
    """

    trouble: Alert
    since: datetime
    gone: datetime | None = None
    told: datetime | None = None

    @property
    def was_reported(self) -> bool:
        """Whether the current occurrence has been reported."""
        return self.told is not None and self.told >= self.since

    def is_resolved(self, now: datetime) -> bool:
        return self.gone is not None and now - self.gone >= RESOLVE_AFTER

    def is_new(self, now: datetime) -> bool:
        return self.gone is None and not self.was_reported and (self.told is None or now - self.told >= RENOTIFY_AFTER)

    def is_newly_resolved(self, now: datetime) -> bool:
        """Return whether a reported alert is resolved and no email has said so yet."""
        if self.gone is None or self.told is None:
            return False
        return self.is_resolved(now) and self.since <= self.told < self.gone + RESOLVE_AFTER


class AlertState(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The stored state: tracked alerts by name (`known`) and the end of the last summarized period (`day`).

    `deliverable_at` is the time of a recent scan, or None while the worker cannot send email.
    """

    known: dict[str, TrackedAlert] = {}
    day: datetime | None = None
    deliverable_at: datetime | None = None


class AlertEmail(Struct, frozen=True, kw_only=True):
    """The names of the new, ongoing and resolved alerts to report. A daily summary also has a period."""

    new: Sequence[str]
    ongoing: Sequence[str]
    resolved: Sequence[str]
    period: tuple[datetime, datetime] | None = None


def decode_state(text: str | None) -> AlertState:
    """Decode the stored document, which does not exist before the first scan."""
    return json.decode(text, type=AlertState) if text else AlertState()


def clamp_future_times(state: AlertState, now: datetime) -> AlertState:
    """Treat the times stored while the clock was ahead as `now`, because they would suppress every email until then."""
    tracked = {name: _clamp(entry, now) for name, entry in state.known.items()}
    return replace(state, known=tracked, day=state.day and min(state.day, now))


def possible_causes(name: str) -> list[str]:
    """For an alert about failing calls, return the checks that probe the called service."""
    if name.startswith("breaker "):
        return [f"{name.removeprefix('breaker ')} service", "gateway"]
    return ["payment service"] if name == "payment provider events" else []


def record_scan(state: AlertState, active: Mapping[str, Alert], now: datetime, *, complete: bool = True) -> AlertState:
    """Return the state after a scan. An incomplete scan clears no alerts."""
    tracked = {
        name: replace(entry, gone=entry.gone or now) if complete else entry
        for name, entry in state.known.items()
        if name not in active
    }
    tracked |= {name: _mark_active(state.known.get(name), alert, now) for name, alert in active.items()}
    return replace(state, known={name: entry for name, entry in sorted(tracked.items()) if not _is_expired(entry, now)})


def due_email(state: AlertState, now: datetime, *, hour: int, daily: bool = True) -> AlertEmail | None:
    """Return the email that is due now, if any."""
    until = last_summary_time(now, hour)
    if daily and state.day is not None and state.day < until:
        return _build_email(state, now, day=(state.day, until))
    sent_times = [entry.told for entry in state.known.values() if entry.told is not None]
    reported = {name for name, entry in state.known.items() if entry.was_reported and not entry.is_resolved(now)}
    has_persisted = any(
        entry.is_new(now) and now - entry.since >= MIN_DURATION and reported.isdisjoint(possible_causes(name))
        for name, entry in state.known.items()
    )
    is_throttled = sent_times and now - max(sent_times) < MIN_EMAIL_INTERVAL
    return _build_email(state, now) if has_persisted and not is_throttled else None


def record_sent(state: AlertState, email: AlertEmail, now: datetime) -> AlertState:
    """Return the state after the email was sent."""
    names = {*email.new, *email.ongoing, *email.resolved}
    tracked = {name: replace(entry, told=now) if name in names else entry for name, entry in state.known.items()}
    return replace(state, known=tracked, day=email.period[1] if email.period else state.day)


def record_deliverability(state: AlertState, now: datetime, *, can_send: bool) -> AlertState:
    """Return the state after the worker has found out whether it can send email."""
    if not can_send:
        return replace(state, deliverable_at=None)
    is_recent = state.deliverable_at is not None and abs(now - state.deliverable_at) < CONFIRM_EVERY
    return state if is_recent else replace(state, deliverable_at=now)


def is_deliverable(state: AlertState, now: datetime) -> bool:
    """Return whether a worker has recently confirmed that it scans and can send email."""
    return state.deliverable_at is not None and abs(now - state.deliverable_at) < CONFIRMATION_LIFETIME


def start_schedule(state: AlertState, now: datetime, *, hour: int) -> AlertState:
    """Initialize the schedule so that the first daily summary is sent at the next `hour` and covers a full day."""
    return state if state.day is not None else replace(state, day=last_summary_time(now, hour))


def last_summary_time(now: datetime, hour: int) -> datetime:
    """Return the most recent scheduled time of the daily summary."""
    today = now.astimezone(UTC).replace(hour=hour, minute=0, second=0, microsecond=0)
    return today if today <= now else today - DAY


def _build_email(state: AlertState, now: datetime, day: tuple[datetime, datetime] | None = None) -> AlertEmail:
    tracked = state.known.items()
    new = [name for name, entry in tracked if entry.is_new(now)]
    ongoing = [name for name, entry in tracked if day and entry.gone is None and name not in new]
    resolved = [name for name, entry in tracked if entry.is_newly_resolved(now)]
    return AlertEmail(new=new, ongoing=ongoing, resolved=resolved, period=day)


def _clamp(tracked: TrackedAlert, now: datetime) -> TrackedAlert:
    told = tracked.told and min(tracked.told, now)
    if tracked.since > now and not tracked.was_reported:
        told = None  # equal times would mark this occurrence as reported
    return replace(tracked, since=min(tracked.since, now), gone=tracked.gone and min(tracked.gone, now), told=told)


def _mark_active(tracked: TrackedAlert | None, alert: Alert, now: datetime) -> TrackedAlert:
    if tracked is None or tracked.is_resolved(now):
        return TrackedAlert(trouble=alert, since=now, told=tracked.told if tracked else None)
    return replace(tracked, trouble=alert, gone=None)


def _is_expired(tracked: TrackedAlert, now: datetime) -> bool:
    was_long_ago = tracked.told is None or now - tracked.told >= RENOTIFY_AFTER
    return tracked.is_resolved(now) and not tracked.is_newly_resolved(now) and was_long_ago
