"""Alert deduplication, throttling and the daily schedule, on a simulated clock."""

from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import TYPE_CHECKING

from orderwright.workers.alerts.throttling import (
    Alert,
    AlertEmail,
    AlertState,
    TrackedAlert,
    clamp_future_times,
    due_email,
    record_scan,
    record_sent,
    start_schedule,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
SEVEN = datetime(2026, 5, 2, 7, tzinfo=UTC)
HOUR = 7


class AlertSimulation:
    """Simulates one scan per minute and records the emails sent."""

    def __init__(self) -> None:
        self.state = start_schedule(AlertState(), NOON, hour=HOUR)
        self.now = NOON
        self.emails: list[tuple[datetime, AlertEmail]] = []

    def advance(
        self, *names: str, minutes: int = 1, saw_all: bool = True, mail_available: bool = True
    ) -> list[AlertEmail]:
        """Advance the clock with these alerts active and return the emails sent meanwhile."""
        before = len(self.emails)
        active: Mapping[str, Alert] = {name: Alert(why="why", fix="fix") for name in names}
        for _ in range(minutes):
            self.now += timedelta(minutes=1)
            self.state = record_scan(self.state, active, self.now, complete=saw_all)
            email = due_email(self.state, self.now, hour=HOUR, daily=saw_all)
            if email and mail_available:
                self.state = record_sent(self.state, email, self.now)
                self.emails.append((self.now, email))
        return [email for _, email in self.emails[before:]]


def test_persistent_alert_is_reported_once() -> None:
    [email] = AlertSimulation().advance("dead letters", minutes=600)
    assert email == AlertEmail(new=["dead letters"], ongoing=[], resolved=[])


def test_brief_alert_is_not_reported() -> None:
    simulation = AlertSimulation()
    assert not simulation.advance("orphaned jobs", minutes=2)
    assert not simulation.advance(minutes=600)
    assert not simulation.state.known


def test_alerts_close_in_time_share_one_email() -> None:
    simulation = AlertSimulation()
    simulation.advance("database", minutes=2)
    [email] = simulation.advance("database", "breaker payment", minutes=5)
    assert email.new == ["breaker payment", "database"]


def test_emails_are_rate_limited() -> None:
    simulation = AlertSimulation()
    names: list[str] = []
    for number in range(30):
        names.append(f"alert {number}")
        simulation.advance(*names)
    times = [at for at, _ in simulation.emails]
    assert len(times) == 3
    assert all(later - earlier >= timedelta(minutes=10) for earlier, later in pairwise(times))
    assert sum(len(email.new) for _, email in simulation.emails) > 20


def test_flapping_alert_is_reported_once() -> None:
    simulation = AlertSimulation()
    for _ in range(60):
        simulation.advance("breaker mail", minutes=2)
        simulation.advance(minutes=3)
    assert len(simulation.emails) == 1


def test_recurring_alert_is_reported_at_most_hourly() -> None:
    simulation = AlertSimulation()
    for _ in range(12):
        simulation.advance("breaker mail", minutes=10)
        simulation.advance(minutes=20)
    times = [at for at, _ in simulation.emails]
    assert 1 < len(times) <= 6


def test_next_email_lists_resolved_alerts() -> None:
    simulation = AlertSimulation()
    simulation.advance("breaker mail", minutes=20)
    assert not simulation.advance(minutes=20)
    [email] = simulation.advance("dead letters", minutes=5)
    assert (email.new, email.resolved) == (["dead letters"], ["breaker mail"])
    assert not simulation.advance("dead letters", minutes=60)
    assert list(simulation.state.known) == ["dead letters"]


def test_daily_summary_repeats_active_alerts() -> None:
    simulation = AlertSimulation()
    simulation.advance("dead letters", minutes=20 * 60)
    daily = [(at, email) for at, email in simulation.emails if email.period]
    assert daily == [
        (SEVEN, AlertEmail(new=[], ongoing=["dead letters"], resolved=[], period=(SEVEN - timedelta(days=1), SEVEN)))
    ]


def test_daily_summary_is_sent_without_alerts() -> None:
    simulation = AlertSimulation()
    emails = simulation.advance(minutes=3 * 24 * 60)
    assert [email.period and email.period[1] for email in emails] == [SEVEN + timedelta(days=day) for day in range(3)]


def test_missed_daily_summary_is_sent_late() -> None:
    simulation = AlertSimulation()
    simulation.advance(minutes=30 * 60, mail_available=False)
    [email] = simulation.advance()
    assert email.period == (SEVEN - timedelta(days=1), SEVEN)


def test_alerts_survive_a_mail_server_outage() -> None:
    simulation = AlertSimulation()
    simulation.advance("dead letters", minutes=60, mail_available=False)
    [email] = simulation.advance("dead letters", "shipped, not paid")
    assert email.new == ["dead letters", "shipped, not paid"]


def test_incomplete_scan_resolves_no_alerts() -> None:
    simulation = AlertSimulation()
    simulation.advance("dead letters", minutes=20)
    [email] = simulation.advance("database", minutes=60, saw_all=False)
    assert (email.new, email.resolved) == (["database"], [])
    simulation.advance("dead letters", minutes=20)
    assert simulation.state.known["dead letters"].since == NOON + timedelta(minutes=1)


def test_a_recurrence_while_the_clock_was_ahead_is_still_reported() -> None:
    recurrence = TrackedAlert(trouble=Alert(why="why", fix="fix"), told=SEVEN, since=SEVEN + timedelta(minutes=30))
    simulation = AlertSimulation()
    simulation.state = clamp_future_times(AlertState(known={"holds": recurrence}), NOON)
    [email] = simulation.advance("holds", minutes=3)
    assert email.new == ["holds"]
