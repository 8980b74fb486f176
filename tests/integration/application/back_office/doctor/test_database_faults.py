"""`doctor`, the alerts and the errors give PostgreSQL's reason for refusing work, once and with fitting advice."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.application.back_office.doctor import examine
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import doctor_checks, health_scanner
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.database import Database, connect, open_session
from orderwright.workers.alerts.worker import AlertWorker
from tests.kit.deployment.deployment import MASTER_KEY
from tests.kit.faults.postgres import Cluster
from tests.kit.faults.postgres_refusals import PASSWORD, REFUSALS, create_login
from tests.kit.servers.pgbouncer import PgBouncer
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.waiting import await_that
from tests.kit.web.api_server import api_server

ALERTS_ON_EVERY_COMMIT = ("a locked table", "a role without any privileges")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("faults") / "postgres", {"max_connections": "30"})) as server:
        migrate.up(server.dsn)
        yield server


@pytest.fixture(scope="module")
def login(cluster):
    return create_login(cluster)


def open_runtime(dsn, **settings):
    return Runtime(load({"database_url": dsn, "master_key": MASTER_KEY, **settings}, environment={})[0])


def only_failure(dsn, **settings):
    with open_runtime(dsn, **settings) as runtime:
        findings = list(examine(doctor_checks(runtime)))
    failures = [finding for finding in findings if finding.state == "fail"]
    assert len(failures) == 1, failures
    assert [finding.check for finding in findings].count("database") == 1
    assert PASSWORD not in str(findings)
    return failures[0]


@pytest.mark.parametrize("name", REFUSALS)
def test_doctor_reports_a_refusal_once(cluster, login, name):
    refusal = REFUSALS[name]
    with refusal.inject(cluster):
        failure = only_failure(login)
    assert re.search(refusal.reason, failure.why)
    assert re.search(refusal.advice, failure.fix)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in ALERTS_ON_EVERY_COMMIT else pytest.mark.night) for name in REFUSALS]
)
def test_an_alert_is_sent_during_a_refusal(cluster, login, name):
    refusal = REFUSALS[name]
    with cluster.connect() as connection:
        connection.execute("TRUNCATE watch_notes, leases")
    times = (datetime(2026, 5, 1, 12, tzinfo=UTC) + timedelta(minutes=minute) for minute in (0, 1, 5))
    mail = {"mail_from": "orders@shop.example", "alert_mail": "staff@shop.example", "ship_from": SHIP_FROM}
    with smtp_server() as smtp, open_runtime(login, mail_service=f"smtp://127.0.0.1:{smtp.port}", **mail) as runtime:
        scan = health_scanner(runtime).scan
        worker = AlertWorker(runtime.alerts, runtime.coordination.leases, hour=7, run_scan=scan, clock=times.__next__)
        worker.run_once()
        with refusal.inject(cluster):
            for _ in range(2):
                with suppress(psycopg.errors.InsufficientPrivilege):  # from saving the state; `run` only logs it
                    worker.run_once()
            [email] = smtp.messages
    assert len(re.findall(refusal.reason, email.get_content())) == 1, email.get_content()
    assert re.search(refusal.advice, email.get_content())


def test_a_fault_that_only_a_later_check_meets_is_a_failure_of_the_database(cluster, login):
    with cluster.changed("ALTER ROLE shop CONNECTION LIMIT 1", "ALTER ROLE shop CONNECTION LIMIT -1"):
        failure = only_failure(login)
    assert failure.check == "database"
    assert "too many connections for role" in failure.why


def test_a_refusal_of_the_outbox_is_not_a_failure_of_the_database(login):
    failure = only_failure(login, outbox_url=make_conninfo(login, dbname="absent"))
    assert failure.check == "outbox"
    assert 'database "absent" does not exist' in failure.why


@pytest.mark.parametrize(
    ("held", "waiting"),
    [
        ("SELECT FROM installation FOR UPDATE", "SELECT FROM installation FOR UPDATE"),
        ("SELECT FROM events", "BEGIN; LOCK TABLE events; COMMIT"),
    ],
)
def test_the_session_that_others_wait_for_is_named(cluster, login, held, waiting):
    with (
        connect(cluster.dsn, application="orderwright", lock_timeout="0") as waiter,
        cluster.connect() as observer,
        ThreadPoolExecutor() as threads,
        cluster.in_transaction(held),
    ):
        threads.submit(waiter.execute, waiting)
        await_that(lambda: observer.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount > 0)
        assert only_failure(login).why.startswith("the test (process")


def test_building_an_index_on_a_read_model_skips_no_check(cluster, login):
    with cluster.in_transaction("LOCK TABLE order_summary_v1 IN SHARE MODE"), open_runtime(login) as runtime:
        scan = health_scanner(runtime).scan()
    assert scan.complete
    assert "order_summary_v1" in scan.alerts["locks"].why


def test_an_exhausted_pooler_is_not_reported_as_a_stopped_server(login, pgbouncer_program, tmp_path):
    pooler = PgBouncer(tmp_path, pgbouncer_program, login, sessions=1)
    pooler.start()
    try:
        with psycopg.connect(pooler.dsn_for(login)) as other_client:
            other_client.execute("SELECT 1")
            failure = only_failure(pooler.dsn_for(login))
    finally:
        pooler.stop()
    assert "got no response" in failure.why
    assert "SHOW POOLS" in failure.fix


def test_a_pool_gives_the_reason_and_then_recovers(cluster, login):
    with closing(Database(login)) as pool:
        with (
            REFUSALS["a changed password"].inject(cluster),
            pytest.raises(StoreUnavailable, match="password authentication"),
        ):
            pool.rows("SELECT 1")
        assert pool.rows("SELECT 1") == [(1,)]


def test_the_http_api_does_not_reveal_the_reason(cluster, login):
    with api_server(login, master_key=MASTER_KEY) as api, REFUSALS["a changed password"].inject(cluster):
        response = api.send("GET", "/orders")
    assert response.status == 503
    assert "password" not in response.json()["detail"]


def test_a_reason_has_no_row_data(login):
    with pytest.raises(StoreUnavailable) as raised, open_session(login, application="test") as connection:
        connection.execute("DO $$ BEGIN RAISE disk_full USING MESSAGE = 'private'; END $$")
    assert "private" not in str(raised.value)


def test_a_reason_has_no_part_of_a_malformed_url():
    with pytest.raises(StoreUnavailable) as raised:
        connect("postgresql://127.0.0.1:private/word@127.0.0.1/orders", application="test")
    assert "private" not in str(raised.value)
