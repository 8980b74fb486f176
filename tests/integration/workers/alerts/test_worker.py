"""The alert worker against real PostgreSQL and SMTP servers."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage
from threading import Event
from types import SimpleNamespace

import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.back_office.doctor import installation, pauses
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.ports.health_queries import BackupStatus
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import alert_worker, health_scanner
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.throttling import Alert
from orderwright.workers.alerts.worker import AlertWorker
from tests.integration.workers.running_role import running
from tests.kit.contracts.dead_letters import message
from tests.kit.postgres.backups import execute
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.smtp import SmtpServer, smtp_server
from tests.kit.waiting import await_that

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
UNREACHABLE_DSN = f"postgresql://nobody@{CLOSED_ADDRESS}/nothing"


class Clock:
    def __init__(self) -> None:
        self.now = NOON

    def __call__(self) -> datetime:
        return self.now


@contextmanager
def open_worker(database: str, smtp: SmtpServer, clock: Clock) -> Iterator[AlertWorker]:
    settings = {
        "database_url": database,
        "mail_service": f"smtp://127.0.0.1:{smtp.port}",
        "mail_from": "Tea & Co. <orders@shop.example>",
        "alert_mail": "staff@shop.example",
    }
    with Runtime(load(settings, environment={})[0]) as runtime:
        yield AlertWorker(
            runtime.alerts,
            runtime.coordination.leases,
            hour=runtime.settings.alert_hour,
            run_scan=health_scanner(runtime).scan,
            clock=clock,
        )


def scan_after(worker: AlertWorker, clock: Clock, *, minutes: int) -> None:
    clock.now += timedelta(minutes=minutes)
    worker.run_once()


def text(mail: EmailMessage) -> str:
    return str(mail.get_content())


def test_dead_letter_is_reported_once_across_restarts_and_mail_outages(database: str) -> None:
    clock = Clock()
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        runtime.storage.dead_letters().add(message())
    with smtp_server() as smtp:
        with open_worker(database, smtp, clock) as worker:
            worker.run_once()
            assert not smtp.messages
            smtp.replies["DATA"] = "451 later"
            scan_after(worker, clock, minutes=4)
            assert not smtp.messages
        smtp.replies.clear()
        with open_worker(database, smtp, clock) as worker, open_worker(database, smtp, clock) as other:
            scan_after(worker, clock, minutes=1)
            scan_after(other, clock, minutes=1)
            [email] = smtp.messages
            assert smtp.recipients == ["staff@shop.example"]
            assert email["From"] == '"Tea & Co." <orders@shop.example>'
            assert "dead letters: 1" in text(email)
            assert "orderwright dlq list" in text(email)
        with open_worker(database, smtp, clock) as worker:
            scan_after(worker, clock, minutes=60)
            assert len(smtp.messages) == 1
            scan_after(worker, clock, minutes=18 * 60)
        assert [mail["Subject"].split(":")[0] for mail in smtp.messages[1:]] == ["Orderwright, 2026-05-02"]
        assert "dead letters: 1" in text(smtp.messages[1])


def test_database_outage_is_reported() -> None:
    clock = Clock()
    with smtp_server() as smtp, open_worker(UNREACHABLE_DSN, smtp, clock) as worker:
        worker.run_once()
        scan_after(worker, clock, minutes=4)
        scan_after(worker, clock, minutes=4)
        [email] = smtp.messages
    assert "database: " in text(email)


def test_a_summary_that_cannot_be_read_does_not_delay_an_alert(database: str, postgres_server) -> None:
    clock = Clock()
    allow = f"ALTER DATABASE {conninfo_to_dict(database)['dbname']} ALLOW_CONNECTIONS"
    with smtp_server() as smtp, open_worker(database, smtp, clock) as worker:
        with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
            runtime.storage.dead_letters().add(message())
        worker.run_once()
        execute(postgres_server.dsn, f"{allow} false")  # only the summary needs a new connection
        scan_after(worker, clock, minutes=24 * 60)
        execute(postgres_server.dsn, f"{allow} true")
        scan_after(worker, clock, minutes=1)
    assert [mail["Subject"].split(":")[0] for mail in smtp.messages] == ["Orderwright alert", "Orderwright, 2026-05-02"]


def test_worker_runs_until_stopped(database: str) -> None:
    scans: list[ScanResult] = []

    def scan() -> ScanResult:
        scans.append(ScanResult(alerts={}, complete=True))
        return scans[-1]

    settings = {"database_url": database, "mail_service": f"smtp://{CLOSED_ADDRESS}", "mail_from": "a@b.example"}
    with Runtime(load({**settings, "alert_mail": "c@b.example"}, environment={})[0]) as runtime:
        with running(
            lambda heartbeat: AlertWorker(
                runtime.alerts,
                runtime.coordination.leases,
                hour=runtime.settings.alert_hour,
                run_scan=scan,
                heartbeat=heartbeat,
            )
        ) as heartbeats:
            await_that(lambda: heartbeats.last() is True and scans)
        assert len(scans) == 1


def test_worker_is_ready_again_before_the_next_scan_once_the_database_is_back(database: str) -> None:
    outages = [StoreUnavailable("connection refused")] * 3  # at the start, and before and after the first scan
    settings = {"database_url": database, "mail_service": f"smtp://{CLOSED_ADDRESS}", "mail_from": "a@b.example"}
    with Runtime(load({**settings, "alert_mail": "c@b.example"}, environment={})[0]) as runtime:

        def leases(name):
            if outages:
                raise outages.pop()
            return runtime.coordination.leases(name)

        scan = ScanResult(alerts={}, complete=False)
        with running(
            lambda heartbeat: AlertWorker(runtime.alerts, leases, hour=7, run_scan=lambda: scan, heartbeat=heartbeat)
        ) as heartbeats:
            await_that(lambda: heartbeats.last() is True, within_s=20)


@contextmanager
def mail_runtime(database: str) -> Iterator[tuple[Runtime, SmtpServer]]:
    with smtp_server() as smtp:
        mail = {
            "mail_service": f"smtp://127.0.0.1:{smtp.port}",
            "mail_from": "a@b.example",
            "alert_mail": "c@b.example",
        }
        with Runtime(load({"database_url": database, **mail}, environment={})[0]) as runtime:
            yield runtime, smtp


def worker_that_finds(names: set[str], runtime: Runtime, clock: Clock) -> AlertWorker:
    def scan() -> ScanResult:
        return ScanResult(alerts=dict.fromkeys(names, Alert(why="down", fix="")), complete=True)

    hour = (clock.now.hour + 12) % 24
    return AlertWorker(runtime.alerts, runtime.coordination.leases, hour=hour, run_scan=scan, clock=clock)


def test_worker_stays_ready_and_stops_while_a_scan_fails_or_hangs(database: str, monkeypatch) -> None:
    for name in ("SCAN_INTERVAL_S", "HEARTBEAT_INTERVAL_S", "STOP_WAIT_S"):
        monkeypatch.setattr(f"orderwright.workers.alerts.worker.{name}", 0.01)
    errors = [RuntimeError("a defect")]
    hanging = Event()
    released = Event()
    beats = []
    heartbeat = SimpleNamespace(beat=lambda reached: beats.append(reached and hanging.is_set()))

    def scan() -> ScanResult:
        if errors:
            raise errors.pop()
        hanging.set()
        released.wait(120)
        return ScanResult(alerts={}, complete=True)

    with mail_runtime(database) as (runtime, _):
        worker = AlertWorker(runtime.alerts, runtime.coordination.leases, hour=7, run_scan=scan, heartbeat=heartbeat)
        with running(lambda _: worker):
            await_that(lambda: beats.count(True) > 3)
        released.set()
        assert not runtime.alerts.are_deliverable()


def test_alerts_are_deliverable_only_after_a_recent_scan_without_a_mail_failure(database: str) -> None:
    clock = Clock()
    clock.now = datetime.now(UTC) - timedelta(minutes=16)
    problems: set[str] = set()
    with mail_runtime(database) as (runtime, smtp):
        worker = worker_that_finds(problems, runtime, clock)

        def is_deliverable_after(minutes: int) -> bool:
            scan_after(worker, clock, minutes=minutes)
            return runtime.alerts.are_deliverable()

        assert not is_deliverable_after(0)
        problems.add("holds")
        assert is_deliverable_after(6)
        smtp.replies["RCPT"] = "550 no such mailbox"
        assert not is_deliverable_after(4)
        smtp.replies.clear()
        assert is_deliverable_after(1)
        problems.add("mail service")
        assert not is_deliverable_after(1)


def test_later_symptoms_of_a_reported_outage_send_no_further_email(database: str) -> None:
    clock = Clock()
    problems: set[str] = set()
    sent = []
    with mail_runtime(database) as (runtime, smtp):
        worker = worker_that_finds(problems, runtime, clock)
        for name in ("payment service", "payment provider events", "breaker payment", "breaker carrier"):
            problems.add(name)
            scan_after(worker, clock, minutes=20)
            scan_after(worker, clock, minutes=4)
            sent.append(len(smtp.messages))
    assert sent == [1, 1, 1, 2]


@pytest.mark.parametrize(
    ("settings", "missing"),
    [({}, "alert_mail"), ({"alert_mail": "staff@shop.example"}, "mail_service"), ({"alert_mail": "staff"}, "mail")],
)
def test_missing_mail_configuration_names_the_setting(settings: dict[str, str], missing: str) -> None:
    with Runtime(load(settings, environment={})[0]) as runtime, pytest.raises(Misconfigured, match=missing):
        alert_worker(runtime)


@pytest.mark.parametrize("days", [2, 30])
def test_alerts_and_summaries_continue_after_a_clock_that_was_ahead_is_corrected(database: str, days: int) -> None:
    clock = Clock()
    names = {"dead letters"}
    with mail_runtime(database) as (runtime, smtp):
        worker = worker_that_finds(names, runtime, clock)
        worker.run_once()
        scan_after(worker, clock, minutes=days * 24 * 60)
        names.add("holds")
        scan_after(worker, clock, minutes=1)
        clock.now = NOON
        for minutes in (1, 10, 12 * 60):
            scan_after(worker, clock, minutes=minutes)
        subjects = [mail["Subject"] for mail in smtp.messages[1:]]
    assert subjects == ["Orderwright alert: holds", "Orderwright, 2026-05-02: dead letters; holds"]


@pytest.fixture
def monitored(database: str, monkeypatch) -> Iterator[SimpleNamespace]:
    """A healthy installation after its first scan. The hourly checks do not run again."""
    monkeypatch.setattr(installation, "database", lambda *_, **__: [])  # the test server runs without fsync
    clock = Clock()
    with mail_runtime(database) as (runtime, smtp):
        runtime.broker_admin.setup()
        scanner = health_scanner(runtime, lambda: 0.0)
        worker = AlertWorker(runtime.alerts, runtime.coordination.leases, hour=7, run_scan=scanner.scan, clock=clock)
        worker.run_once()

        def next_summary() -> str:
            scan_after(worker, clock, minutes=24 * 60)
            return text(smtp.messages[-1])

        def set_live(**values: object) -> None:
            before = runtime.live_settings.watcher().current()
            runtime.live_settings.editor().change(lambda _: values, who="operator", why="upgrade")
            await_that(lambda: runtime.live_settings.watcher().current() != before)

        assert "No action is needed" in next_summary()
        yield SimpleNamespace(runtime=runtime, scan=scanner.scan, next_summary=next_summary, set_live=set_live)


def test_a_pause_is_in_the_summary_and_alerts_once_a_job_has_waited_four_hours(monitored, database: str) -> None:
    monitored.set_live(paused=["refund", "label"])
    assert "upgrade; no jobs waiting" in monitored.next_summary()
    execute(
        database,
        "INSERT INTO step_runs (order_id, step, part, ordinal, state, due_at, wake_at)"
        " VALUES ('A', 'refund', 0, 1, 'ready', now() - interval '230 minutes', now())",
    )
    summary = monitored.next_summary()
    assert "* paused steps: label, refund: paused since" in summary
    assert "by operator: upgrade; 1 refund job waiting" in summary
    assert "No action is needed" not in summary
    assert monitored.scan().alerts == {}

    execute(database, "UPDATE step_runs SET due_at = now() - interval '4 hours'")
    assert monitored.scan().alerts["long pause"].why.endswith(": refund")
    execute(database, "DELETE FROM step_runs")
    monitored.set_live()
    assert "No action is needed" in monitored.next_summary()


def test_closed_intake_is_in_the_summary_and_alerts_later(monitored, monkeypatch) -> None:
    monitored.set_live(intake_open=False)
    assert monitored.next_summary().splitlines()[1].startswith("* intake: not accepting new orders")
    assert monitored.scan().alerts == {}
    monkeypatch.setattr(pauses, "MAX_WAIT", timedelta(0))
    assert list(monitored.scan().alerts) == ["long intake closure"]


def test_disabled_backups_and_forced_breakers_are_in_the_summary(monitored, monkeypatch, tmp_path) -> None:
    status = BackupStatus(
        cluster="17-main",
        directory=tmp_path,
        is_stream_enabled=False,
        is_timer_enabled=False,
        lag_bytes=None,
        backed_up_at=None,
    )
    monkeypatch.setattr("orderwright.entrypoints.bootstrap.doctor.read_backup_status", lambda _: status)
    summary = monitored.next_summary()
    assert "disabled: pg_receivewal@17-main, pg_basebackup@17-main.timer" in summary
    assert "* off-site copy: " in summary
    assert "No action is needed" not in summary
    assert monitored.scan().alerts == {}

    for state in (State.OPEN, State.CLOSED):
        monitored.runtime.breakers.control().force("payment", state, duration=None, who="operator", why="test")
        assert f"* breaker payment: forced {state.value}" in monitored.next_summary()
