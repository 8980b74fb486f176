"""What the scans cost at the providers and in the database, and that they still find faults."""

from threading import Event

import psycopg
import pytest

from orderwright.application.back_office import doctor
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks, health_scanner
from orderwright.infrastructure.gateways.stripe.client import Client
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from orderwright.infrastructure.postgres_failover import Primary
from tests.kit.contracts.dead_letters import message
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.servers.stripe import SECRET_KEY


class Installation:
    def __init__(self, runtime, smtp):
        self.runtime = runtime
        self.smtp = smtp
        self._minute = 0
        self._scanner = health_scanner(runtime, lambda: self._minute * 60.0)

    def alerts_at(self, minute):
        self._minute = minute
        return self._scanner.scan().alerts


@pytest.fixture
def installation(database, stripe_account, tmp_path):
    with smtp_server() as smtp:
        settings = {
            "database_url": database,
            "data_dir": tmp_path,
            "payment_service": "stripe",
            "stripe_secret_key": SECRET_KEY,
            "stripe_url": stripe_account.url,
            "mail_service": f"smtp://127.0.0.1:{smtp.port}",
            "mail_from": "orders@shop.example",
            "ship_from": SHIP_FROM,
        }
        with Runtime(load(settings, environment={})[0]) as runtime:
            runtime.broker_admin.setup()
            yield Installation(runtime, smtp)


def record_calls(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)

    def record(*arguments, **options):
        calls.append(arguments)
        return original(*arguments, **options)

    monkeypatch.setattr(owner, name, record)
    return calls


def test_keys_are_probed_every_half_hour_and_permissions_daily(installation, monkeypatch):
    reads = record_calls(monkeypatch, Client, "find")
    totals = []
    for minute in (0, 1, 29, 30, 24 * 60):
        installation.alerts_at(minute)
        totals.append((len(reads), len(installation.smtp.ehlo_hostnames)))
    assert totals == [(12, 1), (12, 1), (12, 1), (13, 2), (25, 3)]
    list(doctor.examine(health_checks(installation.runtime)))
    assert (len(reads), len(installation.smtp.ehlo_hostnames)) == (37, 4)


def test_an_open_breaker_causes_one_probe_of_its_own_service(installation, monkeypatch):
    installation.alerts_at(0)
    reads = record_calls(monkeypatch, Client, "find")
    installation.runtime.breakers.control().force("payment", State.OPEN, duration=None, who="test", why="outage")
    for minute in range(1, 5):
        assert "breaker payment" in installation.alerts_at(minute)
    assert (len(reads), len(installation.smtp.ehlo_hostnames)) == (1, 1)


def test_a_routine_scan_opens_no_session_and_finds_a_new_fault(installation, monkeypatch):
    installation.alerts_at(0)
    sessions = record_calls(monkeypatch, Primary, "connect")
    statements = record_calls(monkeypatch, psycopg.Cursor, "execute")
    assert "dead letters" not in installation.alerts_at(1)
    assert sessions == []
    assert 10 < len(statements) <= 46
    installation.runtime.storage.dead_letters().add(message())
    assert "dead letters" in installation.alerts_at(2)


def test_an_adapter_that_raises_or_hangs_does_not_stop_the_other_checks(installation, monkeypatch):
    installation.runtime.storage.dead_letters().add(message())
    monkeypatch.setattr(StripeGateway, "check_permissions", lambda _: {}[SECRET_KEY])
    alerts = installation.alerts_at(0)
    assert alerts["payment permissions"].why == "the check raised KeyError"
    assert "dead letters" in alerts

    released = Event()
    monkeypatch.setattr(doctor, "SERVICE_TIMEOUT_S", 0.2)
    monkeypatch.setattr(StripeGateway, "mode", lambda _: released.wait(60))
    alerts = installation.alerts_at(30)
    released.set()
    assert "did not finish" in alerts["payment service"].why
    assert "dead letters" in alerts
