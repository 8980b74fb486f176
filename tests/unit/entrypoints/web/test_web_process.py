"""The web server's database check after a period without requests."""

from threading import Event
from unittest.mock import Mock

import pytest

from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.web import web_process
from tests.kit.waiting import await_that


@pytest.fixture
def ping():
    return Mock()


@pytest.fixture
def idle_check(ping, monkeypatch):
    monkeypatch.setattr(web_process, "INTERVAL_S", 0.01)
    monkeypatch.setattr(web_process, "IDLE_INTERVAL_S", 3600.0)
    check = web_process.DatabaseCheck(ping)
    check.start()
    await_that(lambda: not check._is_current.is_set() and not check._requested.is_set())
    yield check
    check.stop()


def test_the_first_probe_sees_an_outage_and_the_recovery_needs_no_request(idle_check, ping):
    ping.side_effect = StoreUnavailable("stopped")
    assert idle_check.refresh()
    assert not idle_check.is_ready()
    ping.side_effect = None
    await_that(idle_check.is_ready)


def test_the_first_probe_fails_if_the_database_is_frozen(idle_check, ping, monkeypatch):
    monkeypatch.setattr(web_process, "TIMEOUT_S", 0.05)
    continued = Event()
    ping.side_effect = lambda _timeout_s: continued.wait(30)
    assert not idle_check.refresh()
    await_that(idle_check.is_down)
    continued.set()
