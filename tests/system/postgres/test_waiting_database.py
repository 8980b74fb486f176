"""What an operator sees and does while a restored or copied database waits, and after confirming it."""

import json
import shlex
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright import outbox
from orderwright.application.back_office.recovery import gate
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime, copies
from orderwright.entrypoints.bootstrap.doctor import health_scanner
from orderwright.entrypoints.cli.exit_codes import REFUSED, UNREACHABLE
from orderwright.infrastructure.postgres.health_queries import HealthQueries
from orderwright.workers.alerts.worker import AlertWorker
from tests.kit.orders import order_document
from tests.kit.postgres.backups import count_events, execute
from tests.kit.program import ProcessResult, Program
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.smtp import SHIP_FROM, SmtpServer, smtp_server
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

WAIT_S = 90
OFFLINE = {"payment_service": "none", "carrier_service": "manual", "warehouse_service": "manual"}
OFFLINE |= {"risk_service": "none", "mail_service": "none"}
STRIPE = {"payment_service": "stripe", "stripe_url": "http://127.0.0.1:1"}
SHOP = {"platform": "woocommerce", "url": "http://127.0.0.1:1", "key": "key", "secret": "secret"}


class Installation:
    """A database that can be replaced by an earlier copy of itself, and its operator's command line."""

    def __init__(self, folder: Path, dsn: str, server_dsn: str, gateway_url: str) -> None:
        self.dsn, self._server_dsn, self._name = dsn, server_dsn, conninfo_to_dict(dsn)["dbname"]
        variables = {"DATABASE_URL": dsn, "ORDERWRIGHT_GATEWAY_URL": gateway_url}
        self.program = Program(
            folder, variables | as_variables(webhook_allowed_networks="127.0.0.1", master_key="k" * 32)
        )
        execute(dsn, "SELECT notice_history()")

    def call(self, command: str, code: int | None = 0, **settings: str) -> ProcessResult:
        result = self.program.call(*shlex.split(command), **as_variables(**settings))
        assert code in {None, result.code}, result
        return result

    def submit(self, order_id: str) -> None:
        assert self.program.call("submit", "-", stdin=json.dumps(order(order_id)).encode()).code == 0

    def finding(self, check: str, **settings: str) -> dict[str, str] | None:
        findings = self.call("doctor --json", None, **settings).json()
        return next((finding for finding in findings if finding["check"] == check), None)

    def back_up(self) -> None:
        execute(self._server_dsn, f"CREATE DATABASE {self._name}_backup TEMPLATE {self._name}")

    def restore(self) -> None:
        execute(self._server_dsn, f"DROP DATABASE {self._name} WITH (FORCE)")
        execute(self._server_dsn, f"ALTER DATABASE {self._name}_backup RENAME TO {self._name}")

    def replace_with_copy(self) -> None:
        self.back_up()
        self.restore()


def as_variables(**settings: str) -> dict[str, str]:
    return {f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()}


def order(order_id: str) -> dict[str, object]:
    line = {"sku": "TEA", "quantity": 1, "amount": 1000}
    return order_document(order_id, line, customer_id=order_id, token="tok_visa_4242")


def mail_settings(smtp: SmtpServer) -> dict[str, str]:
    return {
        "mail_service": f"smtp://127.0.0.1:{smtp.port}",
        "mail_from": "a@shop.example",
        "ship_from": SHIP_FROM,
        "alert_mail": "b@shop.example",
    }


def api_status(port: int, token: str) -> int:
    with closing(HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as connection:
        connection.request("GET", "/api/v1/orders/A", headers={"Authorization": f"Bearer {token}"})
        return connection.getresponse().status


@pytest.fixture
def site(tmp_path: Path, database: str, postgres_server, simulator) -> Installation:
    return Installation(tmp_path, database, postgres_server.dsn, simulator.url)


@pytest.fixture
def smtp() -> Iterator[SmtpServer]:
    with smtp_server() as server:
        yield server


@pytest.mark.night
def test_run_sends_one_alert_however_often_it_restarts(site: Installation, smtp: SmtpServer) -> None:
    site.replace_with_copy()
    smtp.replies["DATA"] = "451 try again later"
    site.call("run --port 0", UNREACHABLE, **mail_settings(smtp))
    smtp.replies.clear()
    for _ in range(2):
        assert "orderwright resume" in site.call("run --port 0", UNREACHABLE, **mail_settings(smtp)).err
    [email] = smtp.messages
    assert "orderwright resume" in email.get_content()


@pytest.mark.night
def test_an_alert_worker_that_starts_during_the_wait_sends_one_alert(site: Installation, smtp: SmtpServer) -> None:
    site.replace_with_copy()
    times = (datetime.now(UTC) + timedelta(minutes=minutes) for minutes in (0, 4, 30, 90))
    with Runtime(load({"database_url": site.dsn, **mail_settings(smtp)}, environment={})[0]) as runtime:
        scan = health_scanner(runtime).scan
        worker = AlertWorker(runtime.alerts, runtime.coordination.leases, hour=7, run_scan=scan, clock=times.__next__)
        for _ in range(4):
            worker.run_once()
    [email] = smtp.messages
    assert "* restored database" in email.get_content()
    assert f"what to do: {gate.REMEDY}" in email.get_content()


def test_no_token_works_until_resume_and_a_running_process_then_continues(site: Installation) -> None:
    token = site.call("tokens create storefront --scope read").out.strip()
    site.call("stock receive MAIN TEA 5 --delivery D-1")
    site.submit("A")
    site.back_up()
    port = reserve_port()
    with site.program.running("run", "--port", str(port)) as process:
        process.await_output("roles started")
        assert api_status(port, token) == 200
        site.restore()
        assert site.finding("restore")["fix"] == gate.REMEDY
        site.call("resume", REFUSED)
        site.call("recover --yes")
        assert site.finding("restore")["fix"] == gate.REMEDY_AFTER_RECOVER
        assert api_status(port, token) == 503

        assert "API token storefront (read)" in site.call("resume").err
        await_that(lambda: api_status(port, token) == 200, within_s=WAIT_S, interval_s=0.2)
        site.submit("B")
        await_that(lambda: count_events(site.dsn, "Captured") == 2, within_s=WAIT_S, interval_s=0.2)
        await_that(HealthQueries(site.dsn).has_worker, within_s=WAIT_S, interval_s=0.2)
        site.call("resume --copy", REFUSED)


def test_a_copy_sends_no_webhook_until_an_operator_makes_it_the_original(site: Installation) -> None:
    with closing(WebhookReceiver().listen()) as receiver:
        site.call(f"webhooks add {receiver.url} --event order.*")
        site.call("stock receive MAIN TEA 5 --delivery D-1")
        site.submit("A")
        site.replace_with_copy()
        site.call("resume --copy")
        site.call("webhooks enable 1")
        site.call("webhooks test 1", REFUSED)
        with site.program.running("run", "--port", "0"):
            await_that(lambda: count_events(site.dsn, "Captured") == 1, within_s=WAIT_S, interval_s=0.2)
            assert receiver.requests == []
            site.call("resume", REFUSED)
            site.call("recover --yes")
            site.call("resume")
            await_that(lambda: receiver.requests, within_s=WAIT_S)


def test_a_snapshot_can_be_declared_a_copy_which_then_refuses_live_settings(
    site: Installation, smtp: SmtpServer
) -> None:
    site.call("resume --copy")
    assert "mail_service" in site.call("worker", REFUSED, **mail_settings(smtp)).err
    assert site.finding("copy", **mail_settings(smtp))["state"] == "fail"
    assert "is a copy" in site.call("shops sync main", REFUSED, shops=json.dumps({"main": SHOP})).err
    site.call("resume --nothing-lost")
    assert site.finding("copy", **mail_settings(smtp)) is None


def test_a_copy_does_not_read_from_a_live_provider(site: Installation) -> None:
    site.call("resume --copy")
    live = OFFLINE | STRIPE | {"stripe_secret_key": "sk_live_1", "stripe_webhook_secret": "whsec_1"}
    for command in ("reconcile", "web --port 0"):
        assert "is a copy" in site.call(command, REFUSED, **live).err
    assert site.finding("payment service", **live) is None
    execute(site.dsn, "DELETE FROM orderwright_migrations WHERE version = 132")  # as before an upgrade's rehearsal
    assert site.finding("copy", **live)["state"] == "fail"
    assert site.finding("payment service", **live) is None


@pytest.mark.parametrize("command", ["worker", "shop-sync"])
def test_a_live_process_exits_when_a_copy_replaces_its_database(
    site: Installation, smtp: SmtpServer, command: str
) -> None:
    site.back_up()
    runtime_dir = site.program.folder / "run"
    variables = as_variables(**mail_settings(smtp), shops=json.dumps({"main": SHOP}), runtime_dir=str(runtime_dir))
    with site.program.running(command, **variables) as process:
        await_that(lambda: site.program.call("health", "ready", **variables).code == 0, within_s=WAIT_S, interval_s=0.5)
        site.restore()
        site.call("resume --copy")
        assert process.process.wait(WAIT_S) == REFUSED
        assert process.has_output("is a copy")


@pytest.mark.parametrize(
    ("values", "refused"),
    [
        ({}, None),
        (STRIPE | {"stripe_secret_key": "sk_test_1"}, None),
        (STRIPE | {"stripe_secret_key": "sk_live_1"}, "payment_service"),
        ({"carrier_service": "easypost", "easypost_api_key": "EZAK1"}, "carrier_service"),
        ({"risk_service": "http://127.0.0.1:1"}, "risk_service"),
        ({"warehouses": [{"id": "north", "service": "http://127.0.0.1:1"}]}, "warehouse_service"),
        ({"payment_service": "missing_package:PROVIDER"}, "payment_service"),
        ({"custom_steps": ["shop:engrave"]}, "custom_steps"),
    ],
)
def test_a_copy_accepts_only_what_is_known_to_be_a_test(values: dict[str, object], refused: str | None) -> None:
    refusal = copies.refusal(load(OFFLINE | values, environment={})[0])
    assert (refusal and refusal.rpartition(": ")[2]) == refused


def test_doctor_lists_the_lost_orders_of_the_outbox_until_each_is_resubmitted_or_dismissed(
    site: Installation, empty_database: str
) -> None:
    site.submit("KEPT")
    site.back_up()
    with psycopg.connect(empty_database) as connection:
        outbox.create_table(connection)
        for order_id in ("KEPT", "LOST/1", "LOST/2"):
            outbox.submit(connection, order(order_id))
    site.program.environment |= as_variables(outbox_url=empty_database)
    accepted = "SELECT count(*) FROM orderwright_outbox WHERE state = 'accepted'"
    with site.program.running("intake"):
        await_that(lambda: execute(empty_database, accepted) == [(3,)], within_s=WAIT_S, interval_s=0.2)
    site.restore()

    outcomes = site.call("recover --yes --json").json()
    assert [(row["order_id"], row["result"]) for row in outcomes] == [("LOST/1", "lost"), ("LOST/2", "lost")]
    site.call("resume")
    execute(empty_database, "DELETE FROM orderwright_outbox")  # as its retention does
    assert site.finding("lost orders")["why"].endswith(": LOST/1, LOST/2")
    site.submit("LOST/1")
    site.call("recover --dismiss LOST/1", REFUSED)
    site.call("recover --dismiss LOST/2")
    assert site.finding("lost orders") is None


def test_erasures_need_a_log_that_recover_finds(site: Installation) -> None:
    site.submit("A")
    site.call("orders cancel A --reason other")
    with site.program.running("run", "--port", "0"):
        await_that(lambda: count_events(site.dsn, "OrderClosed") == 1, within_s=WAIT_S, interval_s=0.2)
    erase = "customers erase A --reason request --yes"
    for command in (erase, "recover --yes"):
        assert "erasure_log_file" in site.call(command, REFUSED, erasure_log_file="erasures.jsonl").err
    assert site.finding("erasure log", erasure_log_file="erasures.jsonl")["state"] == "warn"

    site.back_up()
    site.call(erase)
    site.restore()  # the database knows no erasure
    elsewhere = site.program.folder / "elsewhere.jsonl"
    site.call("recover --yes", REFUSED, erasure_log_file=str(elsewhere))
    elsewhere.touch()
    site.call("recover --yes", erasure_log_file=str(elsewhere))
