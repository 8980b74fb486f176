"""Processes work with the minimum of `database_connections`, as a role that may open no more than that."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial

import psycopg
import pytest
import urllib3
from psycopg.conninfo import make_conninfo

from orderwright import Client, outbox
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.program import Program, order_line
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.servers.hosted import hosted_server
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.postgres import PostgresServer
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import sql_client

pytestmark = pytest.mark.process

RUN_MINIMUM = 10
MINIMUM = 6
LEASE_S = 5
REPORT_LOCK = 4242
STAFF = {"X-Forwarded-User": "ada"}
CLOSED = "SELECT count(*) FROM events WHERE type = 'OrderClosed'"
SHORTAGE = re.compile("too many connections|cannot open a database connection")

eventually = partial(await_that, within_s=90, interval_s=0.2)


def limited_program(folder, hosted, simulator, connections):
    environment = {
        "DATABASE_URL": hosted.dsn,
        "ORDERWRIGHT_DATABASE_CONNECTIONS": str(connections),
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
    }
    program = Program(folder, environment)
    assert program.call("stock", "receive", "MAIN", "TEA", "1000", "--delivery", "D-1").code == 0
    return program


def value(hosted, statement):
    with psycopg.connect(hosted.admin_dsn) as connection:
        return connection.execute(statement).fetchone()[0]


def status(url):
    try:
        with urllib3.PoolManager(timeout=90, retries=False) as http:
            return http.request("GET", url, headers=STAFF).status
    except urllib3.exceptions.HTTPError:
        return None


@contextmanager
def running(program, *arguments):
    """Start `run`, and yield its URL and an API client. Afterward, check that it never lacked a session."""
    created = program.call("tokens", "create", "shop", "--scope=submit", "--scope=read", "--scope=personal-data")
    [token] = re.findall(r"ow_[0-9a-f]{64}", created.out)
    port = reserve_port()
    url = f"http://127.0.0.1:{port}"
    with program.running("run", f"--port={port}", *arguments) as process:
        eventually(lambda: status(f"{url}/healthz") == 200, process.log.read_text)
        with Client.connect(url, token=token) as client:
            yield url, client
        result = process.stop()
    assert result.code == 0, result.err
    assert not SHORTAGE.search(result.err), result.err


@pytest.mark.parametrize(("command", "connections"), [("run", RUN_MINIMUM - 1), ("run", 1), ("worker", MINIMUM - 1)])
def test_a_lower_value_is_refused_with_the_minimum(program, simulator, command, connections):
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    result = program.call(command, ORDERWRIGHT_DATABASE_CONNECTIONS=str(connections))
    assert result.code != 0
    assert f"at least {RUN_MINIMUM} for `orderwright run`, and to at least {MINIMUM} for any other" in result.err


@pytest.mark.night
def test_every_role_works_and_slow_pages_stop_neither_orders_nor_leases(hosted_database, simulator, tmp_path):
    query = partial(value, hosted_database)
    program = limited_program(tmp_path, hosted_database, simulator, RUN_MINIMUM)
    with ExitStack() as stack:
        stack.enter_context(hosted_database.connection_limit(RUN_MINIMUM))
        shop = stack.enter_context(closing(FakeWooCommerce(live=True)))
        shop.add_product("TEA", stock=5)
        receiver = stack.enter_context(closing(WebhookReceiver()))
        customer_port = reserve_port()
        program.environment |= {
            "ORDERWRIGHT_ALERT_MAIL": "staff@shop.example",
            "ORDERWRIGHT_CUSTOMER_LINK_KEYS": "k" * 32,
            "ORDERWRIGHT_CUSTOMER_URL": f"http://127.0.0.1:{customer_port}",
            "ORDERWRIGHT_CUSTOM_STEPS": "tests.system.e2e.slow_code:hanging",
            "ORDERWRIGHT_LEASE_S": str(LEASE_S),
            "ORDERWRIGHT_MAIL_FROM": "orders@shop.example",
            "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{stack.enter_context(smtp_server()).port}",
            "ORDERWRIGHT_PROJECTIONS": "examples.daily_revenue:DailyRevenue",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings()}),
            "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1",
            "ORDERWRIGHT_WEB_USER_HEADER": "X-Forwarded-User",
        }
        assert program.call("users", "add", "ada", "--role", "operate", "--no-password").code == 0
        assert program.call("shops", "sync", "main", "--since", "1h").code == 0
        shop.checkout({"TEA": 1})
        added = program.call("webhooks", "add", receiver.listen().url, "--event", "order.*", "--json")
        receiver.secret = added.json()["secret"]
        url, client = stack.enter_context(running(program, f"--customer-port={customer_port}"))

        uncounted_owner = make_conninfo(hosted_database.admin_dsn, options=f"-c role={hosted_database.owner}")
        producer = stack.enter_context(sql_client(uncounted_owner))
        producer.send(order_line(0), "with a reply")
        producer.send(b"not JSON")
        eventually(producer.read_replies)
        eventually(lambda: query("SELECT count(*) FROM dead_letters") == 1)
        eventually(lambda: query(CLOSED) == 2 and "order.closed" in receiver.types("A-0"))
        eventually(lambda: query("SELECT max(position) FROM checkpoints WHERE model = 'daily_revenue'"))
        eventually(lambda: status(f"{url}/healthz/alerts") == 200)
        link = client.get_order("A-0", personal_data=True).status_url
        for page in (link, f"{url}/orders", f"{url}/order/A-0", f"{url}/reports"):
            assert status(page) == 200, page

        owners = "SELECT array_agg(id ORDER BY id) FROM holders"
        expiry = "SELECT extract(epoch FROM max(expires_at)) FROM holders WHERE name LIKE 'worker@%'"
        with ThreadPoolExecutor(12) as visitors, psycopg.connect(hosted_database.admin_dsn) as blocker:
            blocker.execute(f"SELECT pg_advisory_xact_lock({REPORT_LOCK})")
            for _ in range(4):
                visitors.submit(status, f"{url}/reports?report=slow")
            eventually(lambda: query(f"SELECT count(*) FROM pg_locks WHERE objid = {REPORT_LOCK} AND NOT granted"))
            for _ in range(8):
                visitors.submit(status, link)
            owners_before = query(owners)
            expiry_before = query(expiry)
            for number in range(1, 6):
                client.submit(order_line(number))
            eventually(lambda: query(CLOSED) == 7 and query(expiry) > expiry_before + LEASE_S)
            assert query(owners) == owners_before
            assert query(f"SELECT count(*) FROM pg_locks WHERE objid = {REPORT_LOCK} AND NOT granted") == 1


def test_run_recovers_from_a_database_restart(simulator, tmp_path):
    postgres = EmbeddedPostgres(tmp_path / "server", settings=tcp_settings())
    with (
        postgres as address,
        hosted_server(PostgresServer(address.dsn)) as server,
        server.database() as hosted,
        hosted.connection_limit(RUN_MINIMUM),
        running(limited_program(tmp_path, hosted, simulator, RUN_MINIMUM)) as (url, client),
    ):
        client.submit_many([order_line(number) for number in range(20)])
        postgres.stop()
        eventually(lambda: status(f"{url}/healthz") == 503)
        postgres.start()
        eventually(lambda: status(f"{url}/healthz") == 200)
        client.submit(order_line(20))
        eventually(lambda: value(hosted, CLOSED) == 21)


def test_a_worker_and_the_commands_work_with_their_minimum(hosted_database, simulator, tmp_path):
    program = limited_program(tmp_path, hosted_database, simulator, MINIMUM)
    with hosted_database.connection_limit(MINIMUM):
        assert program.call("submit", "-", stdin=order_line(1)).code == 0
        with program.running("worker") as worker:
            eventually(lambda: value(hosted_database, CLOSED) == 1, worker.log.read_text)
            assert not SHORTAGE.search(worker.stop().err)
        for command in (["migrate", "up"], ["replay"], ["reconcile"]):
            result = program.call(*command)
            assert result.code == 0, result.err
        doctor = program.call("doctor", "--json")
        assert not SHORTAGE.search(doctor.out + doctor.err)
        [startup] = [finding for finding in doctor.json() if finding["check"] == "startup"]
        assert f"at least {RUN_MINIMUM}" in startup["why"]
        assert startup["state"] == "warn"


def test_the_keys_login_and_an_outbox_in_the_same_database_each_need_one_more(hosted_database, simulator, tmp_path):
    program = limited_program(tmp_path, hosted_database, simulator, RUN_MINIMUM + 2)
    program.environment |= dict.fromkeys(["ORDERWRIGHT_KEYS_URL", "ORDERWRIGHT_OUTBOX_URL"], hosted_database.dsn)
    with psycopg.connect(hosted_database.direct_dsn) as connection:
        outbox.create_table(connection)
        outbox.submit(connection, order_line(1))
    with hosted_database.connection_limit(RUN_MINIMUM + 2), running(program) as (_, client):
        client.submit(order_line(2))
        eventually(lambda: value(hosted_database, CLOSED) == 2)


@pytest.mark.night
def test_run_needs_fewer_connections_with_rabbitmq(hosted_database, simulator, make_rabbitmq, tmp_path):
    program = limited_program(tmp_path, hosted_database, simulator, MINIMUM)
    program.environment["ORDERWRIGHT_BROKER_URL"] = make_rabbitmq().start()
    with hosted_database.connection_limit(MINIMUM), running(program) as (_, client):
        client.submit_many([order_line(number) for number in range(20)])
        eventually(lambda: value(hosted_database, CLOSED) == 20)
