"""The alert worker against real PostgreSQL and SMTP servers."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage

import pytest

from orderwright.application.settings.loader import load
from orderwright.domain.errors import Misconfigured, StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import alert_worker, health_scanner
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.worker import AlertWorker
from tests.integration.workers.running_role import running
from tests.kit.contracts.dead_letters import message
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
            run_scan=health_scanner(runtime.settings).scan,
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
            await_that(lambda: heartbeats.last() is True)
        assert len(scans) == 1


def test_worker_is_ready_again_before_the_next_scan_once_the_database_is_back(database: str) -> None:
    outages = [StoreUnavailable("connection refused")] * 2  # before and after the first scan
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


@pytest.mark.parametrize(
    ("settings", "missing"),
    [({}, "alert_mail"), ({"alert_mail": "staff@shop.example"}, "mail_service"), ({"alert_mail": "staff"}, "mail")],
)
def test_missing_mail_configuration_names_the_setting(settings: dict[str, str], missing: str) -> None:
    with Runtime(load(settings, environment={})[0]) as runtime, pytest.raises(Misconfigured, match=missing):
        alert_worker(runtime)
