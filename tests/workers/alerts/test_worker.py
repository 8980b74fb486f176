"""The staff of a shop with a real database and a real mail server."""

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
NOWHERE = f"postgresql://nobody@{CLOSED_ADDRESS}/nothing"


class Clock:
    def __init__(self) -> None:
        self.now = NOON

    def __call__(self) -> datetime:
        return self.now


@contextmanager
def watching(database: str, box: Postbox, clock: Clock) -> Iterator[AlertWorker]:
    settings = {
        "database_url": database,
        "mail_service": f"smtp://127.0.0.1:{box.port}",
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


def turn(watch: AlertWorker, clock: Clock, *, minutes: int) -> None:
    clock.now += timedelta(minutes=minutes)
    watch.turn()


def text(mail: EmailMessage) -> str:
    return str(mail.get_content())


def test_a_dead_letter_is_told_once_whoever_is_restarted_or_away(database: str) -> None:
    clock = Clock()
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        runtime.storage.letters().keep(message())
    with postbox() as box:
        with watching(database, box, clock) as watch:
            watch.turn()
            assert not box.taken
            box.replies["DATA"] = "451 later"
            turn(watch, clock, minutes=4)
            assert not box.taken
        box.replies.clear()
        with watching(database, box, clock) as watch, watching(database, box, clock) as other:
            turn(watch, clock, minutes=1)
            turn(other, clock, minutes=1)
            [told] = box.taken
            assert box.recipients == ["staff@shop.example"]
            assert told["From"] == '"Tea & Co." <orders@shop.example>'
            assert "dead letters: 1" in text(told)
            assert "orderwright dlq list" in text(told)
        with watching(database, box, clock) as watch:
            turn(watch, clock, minutes=60)
            assert len(box.taken) == 1
            turn(watch, clock, minutes=18 * 60)
        assert [mail["Subject"].split(":")[0] for mail in box.taken[1:]] == ["Orderwright, 2026-05-02"]
        assert "dead letters: 1" in text(box.taken[1])


def test_that_the_database_is_away_is_told_without_it() -> None:
    clock = Clock()
    with postbox() as box, watching(NOWHERE, box, clock) as watch:
        watch.turn()
        turn(watch, clock, minutes=4)
        turn(watch, clock, minutes=4)
        [told] = box.taken
    assert "database: " in text(told)


def test_the_role_turns_until_it_is_stopped(database: str) -> None:
    looks: list[ScanResult] = []

    def look() -> ScanResult:
        looks.append(ScanResult(troubles={}, all=True))
        return looks[-1]

    settings = {"database_url": database, "mail_service": f"smtp://{CLOSED_ADDRESS}", "mail_from": "a@b.example"}
    with Runtime(load({**settings, "alert_mail": "c@b.example"}, environment={})[0]) as runtime:
        with running(
            lambda pulse: AlertWorker(
                runtime.staff, runtime.coordination.leases, hour=runtime.settings.alert_hour, look=look, pulse=pulse
            )
        ) as seen:
            await_that(lambda: seen.last() is True)
        assert len(looks) == 1


@pytest.mark.parametrize(
    ("settings", "missing"),
    [({}, "alert_mail"), ({"alert_mail": "staff@shop.example"}, "mail_service"), ({"alert_mail": "staff"}, "mail")],
)
def test_who_cannot_be_written_to_says_what_to_set(settings: dict[str, str], missing: str) -> None:
    with Runtime(load(settings, environment={})[0]) as runtime, pytest.raises(Misconfigured, match=missing):
        alert_worker(runtime)
