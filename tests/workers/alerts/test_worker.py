"""The alert worker against real PostgreSQL and SMTP servers."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from email.message import EmailMessage

import pytest

from orderwright.application.settings.model import load
from orderwright.domain.errors import Misconfigured
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.alert_role import alert_worker, health_scanner
from orderwright.workers.alerts.scanner import ScanResult
from orderwright.workers.alerts.worker import AlertWorker
from tests.contracts.letters import message
from tests.servers.closed_port import CLOSED_ADDRESS
from tests.servers.postbox import Postbox, postbox
from tests.waiting import await_that
from tests.workers.test_pulse import running

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
UNREACHABLE_DSN = f"postgresql://nobody@{CLOSED_ADDRESS}/nothing"


class Clock:
    def __init__(self) -> None:
        self.now = NOON

    def __call__(self) -> datetime:
        return self.now


@contextmanager
def open_worker(database: str, smtp: Postbox, clock: Clock) -> Iterator[AlertWorker]:
    settings = {
        "database_url": database,
        "mail_service": f"smtp://127.0.0.1:{smtp.port}",
        "mail_from": "Tea & Co. <orders@shop.example>",
        "alert_mail": "staff@shop.example",
    }
    with Runtime(load(settings, environment={})[0]) as runtime:
        yield AlertWorker(
            runtime.staff,
            runtime.coordination.leases,
            hour=runtime.settings.alert_hour,
            look=health_scanner(runtime.settings).look,
            clock=clock,
        )


def scan_after(worker: AlertWorker, clock: Clock, *, minutes: int) -> None:
    clock.now += timedelta(minutes=minutes)
    worker.turn()


def text(mail: EmailMessage) -> str:
    return str(mail.get_content())


def test_dead_letter_is_reported_once_across_restarts_and_mail_outages(database: str) -> None:
    clock = Clock()
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        runtime.storage.letters().keep(message())
    with postbox() as smtp:
        with open_worker(database, smtp, clock) as worker:
            worker.turn()
            assert not smtp.taken
            smtp.replies["DATA"] = "451 later"
            scan_after(worker, clock, minutes=4)
            assert not smtp.taken
        smtp.replies.clear()
        with open_worker(database, smtp, clock) as worker, open_worker(database, smtp, clock) as other:
            scan_after(worker, clock, minutes=1)
            scan_after(other, clock, minutes=1)
            [email] = smtp.taken
            assert smtp.recipients == ["staff@shop.example"]
            assert email["From"] == '"Tea & Co." <orders@shop.example>'
            assert "dead letters: 1" in text(email)
            assert "orderwright dlq list" in text(email)
        with open_worker(database, smtp, clock) as worker:
            scan_after(worker, clock, minutes=60)
            assert len(smtp.taken) == 1
            scan_after(worker, clock, minutes=18 * 60)
        assert [mail["Subject"].split(":")[0] for mail in smtp.taken[1:]] == ["Orderwright, 2026-05-02"]
        assert "dead letters: 1" in text(smtp.taken[1])


def test_database_outage_is_reported() -> None:
    clock = Clock()
    with postbox() as smtp, open_worker(UNREACHABLE_DSN, smtp, clock) as worker:
        worker.turn()
        scan_after(worker, clock, minutes=4)
        scan_after(worker, clock, minutes=4)
        [email] = smtp.taken
    assert "database: " in text(email)


def test_worker_runs_until_stopped(database: str) -> None:
    scans: list[ScanResult] = []

    def scan() -> ScanResult:
        scans.append(ScanResult(troubles={}, all=True))
        return scans[-1]

    settings = {"database_url": database, "mail_service": f"smtp://{CLOSED_ADDRESS}", "mail_from": "a@b.example"}
    with Runtime(load({**settings, "alert_mail": "c@b.example"}, environment={})[0]) as runtime:
        with running(
            lambda pulse: AlertWorker(
                runtime.staff, runtime.coordination.leases, hour=runtime.settings.alert_hour, look=scan, pulse=pulse
            )
        ) as heartbeats:
            await_that(lambda: heartbeats.last() is True)
        assert len(scans) == 1


@pytest.mark.parametrize(
    ("settings", "missing"),
    [({}, "alert_mail"), ({"alert_mail": "staff@shop.example"}, "mail_service"), ({"alert_mail": "staff"}, "mail")],
)
def test_missing_mail_configuration_names_the_setting(settings: dict[str, str], missing: str) -> None:
    with Runtime(load(settings, environment={})[0]) as runtime, pytest.raises(Misconfigured, match=missing):
        alert_worker(runtime)
