"""`orderwright run` serves a whole installation from one process, alone or beside others."""

import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from threading import Event
from urllib.request import urlopen

import psycopg
import pytest

from orderwright import AlreadyKnown, Client
from tests.kit.program import order_file, order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.prometheus import scrape
from tests.kit.servers.smtp import SHIP_FROM, smtp_server
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import SqlClient
from tests.system.e2e.run_process import ready, status

pytestmark = pytest.mark.process

FIRST_ROLES = {"worker", "relay", "intake", "web", "customer-page"}
LAST_ROLES = {"projector", "keeper", "webhook-sender", "alerts"}
USER_HEADER = "X-Forwarded-User"
LEASE_S = 3
SLOW_CODE = {"ORDERWRIGHT_CUSTOM_STEPS": "tests.system.e2e.slow_code:hanging"}
HANGING_ORDER = "HANGING"
REPORT_LOCK = 4242


@pytest.fixture
def program(program, simulator):
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    assert program.call("stock", "receive", "MAIN", "TEA", "1000", "--delivery", "D-1").code == 0
    return program


@pytest.fixture
def query(database):
    with psycopg.connect(database, autocommit=True) as connection:
        yield lambda statement: connection.execute(statement).fetchall()


@pytest.fixture
def smtp():
    with smtp_server() as server:
        yield server


def await_closed(query, orders):
    count = "SELECT count(*) FROM events WHERE type = 'OrderClosed'"
    await_that(lambda: query(count) == [(orders,)], within_s=60, interval_s=0.1)


def create_token(program):
    output = program.call(
        "tokens", "create", "shop", "--scope", "submit", "--scope", "read", "--scope", "personal-data"
    )
    return re.findall(r"ow_[0-9a-f]{64}", output.out)[0]


def test_a_shop_that_takes_every_payment_runs_without_a_gateway(program, query):
    del program.environment["ORDERWRIGHT_GATEWAY_URL"]
    services = {"payment": "none", "mail": "none", "risk": "none", "carrier": "manual", "warehouse": "manual"}
    assert program.call("init", *(f"--{name}-service={value}" for name, value in services.items())).code == 0
    reason = "EUR 5.00 would have to be charged, but `payment_service` is `none`"
    for options in ([], ["--dry-run"]):
        result = program.call("submit", "-", *options, stdin=order_line(1))
        assert (result.code, reason in result.err) == (1, True)
    with ready(program) as (_, url), Client.connect(url, token=create_token(program)) as client:
        assert status(f"{url}/healthz/alerts") == 503  # alert_mail is not set
        [refused] = client.submit_many([order_line(1)])
        assert reason in refused.errors[0].reason
        client.submit(order_line(1, settled=[{"by": "Invoice", "amount": 500}]))
        await_that(lambda: program.call("parcels", "shipped", "A-1", "--tracking", "T1").code == 0)
        assert program.call("orders", "parcel", "A-1", "1", "delivered").code == 0
        await_closed(query, 1)
        client.submit(order_line(2, settled=[{"by": "Invoice", "amount": 500}]))
        findings = {finding["check"]: finding for finding in program.call("doctor", "--json").json()}
    assert findings["simulated services"]["why"] == "none"
    assert findings["payment service"]["state"] == "ok"
    assert "gateway" not in findings
    assert program.call("reconcile").code == 0
    assert program.call("reconcile", "--since", "1d").code == 0
    assert "uses no external service" in program.call("services", "check", "payment").err
    assert "staff may have shipped" in program.call("recover", "--yes", "--json").out


def test_one_process_runs_every_configured_role_and_stops_them_in_order(program, query, smtp, tmp_path):
    customer_port, metrics_port = reserve_port(), reserve_port()
    customer_url = f"http://127.0.0.1:{customer_port}"
    program.environment |= {
        "ORDERWRIGHT_CUSTOMER_URL": customer_url,
        "ORDERWRIGHT_CUSTOMER_LINK_KEYS": "k" * 32,
        "ORDERWRIGHT_SERVICE_TOKEN": "t" * 32,
        "ORDERWRIGHT_METRICS_ADDRESS": f"127.0.0.1:{metrics_port}",
        "ORDERWRIGHT_RUNTIME_DIR": str(tmp_path / "heartbeats"),
        "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1",
        "ORDERWRIGHT_WEB_USER_HEADER": USER_HEADER,
        "ORDERWRIGHT_ALERT_MAIL": "staff@shop.example",
        "ORDERWRIGHT_MAIL_FROM": "orders@shop.example",
        "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
        "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{smtp.port}",
    }
    roles = FIRST_ROLES | LAST_ROLES
    token = create_token(program)
    assert program.call("users", "add", "ada", "--role", "operate", "--no-password").code == 0
    staff = {"headers": {USER_HEADER: "ada", "Authorization": f"Bearer {token}"}}
    with ready(program, f"--customer-port={customer_port}") as (process, url), closing(WebhookReceiver()) as receiver:
        probe = program.call("health", "ready")
        assert (probe.code, {line.split()[0] for line in probe.out.splitlines()}) == (0, roles)

        await_that(lambda: status(f"{url}/healthz/alerts") == 200, within_s=60, interval_s=0.2)
        assert status(f"{customer_url}/healthz/alerts") == 404

        # The process has started without an endpoint.
        added = program.call("webhooks", "add", receiver.listen().url, "--event", "order.*", "--json")
        receiver.secret = added.json()["secret"]
        with Client.connect(url, token=token) as client:
            client.submit(order_line(1))
            await_that(lambda: "order.closed" in receiver.types("A-1"), within_s=60)
            link = client.get_order("A-1", personal_data=True).status_url

        with urlopen(link) as page:
            assert b"Order A-1" in page.read()
        assert status(link.replace(customer_url, url), **staff) == 404
        for path in ("/orders", "/api/v1/orders/A-1", "/api/v1/docs"):
            assert (status(url + path, **staff), status(customer_url + path, **staff)) == (200, 404), path
        assert status(f"{url}/webhooks/services", data=b"{}") == 400  # for its missing signature
        assert status(f"{customer_url}/webhooks/services", data=b"{}") == 404
        assert (status(f"{url}/metrics", **staff), status(f"{customer_url}/metrics")) == (404, 404)

        await_that(lambda: 'orderwright_orders{stage="closed"} 1.0' in scrape(metrics_port), interval_s=0.2)
        metrics = scrape(metrics_port)
        assert set(re.findall(r'^orderwright_process_ready{role="(.+)"} 1.0', metrics, re.MULTILINE)) == roles
        for sample in ("orderwright_database_up 1.0", 'orderwright_events_total{type="OrderClosed"} 1.0'):
            assert metrics.splitlines().count(sample) == 1
        findings = program.call("doctor", "--json").json()
        failed = {finding["check"] for finding in findings if finding["state"] == "fail"}
        assert failed <= {"fsync", "synchronous_commit", "full_page_writes"}  # the test server is not durable
        [settings] = query(
            "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE '%settings@%' AND datname = current_database()"
        )
        assert settings == (1,), "`settings show` would count the process several times"

        result = process.stop()
    assert result.code == 0
    entries = [json.loads(line) for line in result.err.splitlines() if '"role stopped"' in line]
    stopped = [entry["role"] for entry in entries]
    assert (set(stopped), set(stopped[-len(LAST_ROLES) :])) == (roles, LAST_ROLES)
    assert list((tmp_path / "heartbeats").iterdir()) == []
    assert query("SELECT name FROM holders") == []


def test_a_role_without_settings_imports_no_code_and_opens_no_connection(program, query):
    customer_port = reserve_port()
    with ready(program, f"--customer-port={customer_port}", PYTHONPROFILEIMPORTTIME="1") as (process, url):
        connections = query(
            "SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
        lease_owners = {name.partition("@")[0] for (name,) in query("SELECT name FROM holders")}
        assert status(f"http://127.0.0.1:{customer_port}/healthz") is None
        assert status(f"{url}/webhooks/stripe", data=b"{}") == 404
        result = process.stop()
    assert result.code == 0
    assert len(connections) <= 18
    assert lease_owners == {"worker", "run"}
    imported = set(re.findall(r"^import time:.*\| +(\S+)$", result.err, re.MULTILINE))
    assert "orderwright.workers.relay.relay" in imported
    assert not imported & {
        "orderwright.entrypoints.bootstrap.shops",
        "orderwright.entrypoints.web.customer.app",
        "orderwright.infrastructure.outgoing_webhook_client",
        "orderwright.infrastructure.simulator",
        "orderwright.workers.alerts",
        "prometheus_client",
    }


@pytest.mark.parametrize(("role", "point"), [("relay", "before_orphans"), ("worker", "before_register")])
def test_a_role_that_dies_is_named_and_ends_the_process(program, role, point):
    faults = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": f"{point}:raise"}
    with program.running("run", "--port=0", **faults) as process:
        assert process.process.wait(60) == 1
    assert f"orderwright: the {role} role failed with InjectedFault" in process.log.read_text()


def test_the_crash_of_a_helper_thread_names_its_role(program, database):
    faults = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_reply:raise"}
    with program.running("run", "--port=0", **faults) as process, psycopg.connect(database, autocommit=True) as shop:
        process.await_output("roles started")
        SqlClient(shop).send(order_line(1), "request-1")
        assert process.process.wait(60) == 1
    [crash] = [json.loads(line) for line in process.log.read_text().splitlines() if '"critical"' in line]
    assert (crash["role"], crash["thread"]) == ("intake", "replies")


def test_the_load_balancer_check_passes_while_orders_complete_without_the_broker(program, query):
    token = create_token(program)
    port = reserve_port()
    url = f"http://127.0.0.1:{port}"
    with program.running("run", f"--port={port}", ORDERWRIGHT_BROKER_URL=f"amqp://127.0.0.1:{reserve_port()}//"):
        await_that(lambda: status(f"{url}/healthz/web") == 200, within_s=60, interval_s=0.1)
        with Client.connect(url, token=token) as client:
            client.submit(order_line(1))
        await_closed(query, 1)
        await_that(lambda: status(f"{url}/healthz") == 503, within_s=60, interval_s=0.1)
        assert status(f"{url}/healthz/web") == 200


def test_a_role_that_hangs_fails_the_probes_and_does_not_delay_the_shutdown(program, tmp_path):
    program.environment["ORDERWRIGHT_RUNTIME_DIR"] = str(tmp_path / "heartbeats")
    faults = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "before_orphans:hang", "ORDERWRIGHT_STUCK_S": "4"}
    port = reserve_port()
    with program.running("run", f"--port={port}", "--drain-timeout=3", **faults) as process:
        process.await_output("roles started")

        def failing(probe):
            lines = program.call("health", probe).err.splitlines()
            return {line.split()[0] for line in lines if "not ready" in line or "no heartbeat" in line}

        await_that(lambda: failing("ready") == failing("live") == {"relay"}, within_s=60, interval_s=0.5)
        assert status(f"http://127.0.0.1:{port}/healthz") == 503
        assert status(f"http://127.0.0.1:{port}/api/v1/docs") == 200
        signalled_at = time.monotonic()
        result = process.stop()
    assert time.monotonic() - signalled_at < 3 + 2  # with time for a busy machine to end the process
    assert result.code == 1
    assert re.search("these roles did not stop within grace_s: relay$", result.err, re.MULTILINE)


def test_slow_reports_a_hanging_step_and_a_busy_api_do_not_cost_the_worker_its_lease(program, query, tmp_path):
    program.environment |= {
        "ORDERWRIGHT_LEASE_S": str(LEASE_S),
        "ORDERWRIGHT_WEB_USER_HEADER": USER_HEADER,
        "ORDERWRIGHT_API_RATE_LIMIT": "1000000",
    }
    token = create_token(program)
    assert program.call("users", "add", "ada", "--role", "operate", "--no-password").code == 0
    lease = "SELECT id, extract(epoch FROM expires_at) FROM holders WHERE name LIKE 'worker@%'"
    batch = [order_line(number) for number in range(50)]
    done = Event()

    def await_renewal_beyond_the_lease():
        [(owner, expiry)] = query(lease)
        await_that(lambda: any(new > expiry + LEASE_S for _, new in query(lease)), within_s=60, interval_s=0.1)
        assert [owner for owner, _ in query(lease)] == [owner]

    def resubmit(url):
        with Client.connect(url, token=token) as client:
            while not done.is_set():
                assert all(isinstance(outcome, AlreadyKnown) for outcome in client.submit_many(batch))

    with (
        ready(program, "--drain-timeout=4", **SLOW_CODE) as (process, url),
        ThreadPoolExecutor(16) as clients,
    ):
        with Client.connect(url, token=token) as client:
            client.submit_many([order_line(0, order_id=HANGING_ORDER), *batch])
        await_that(lambda: query("SELECT FROM events WHERE type = 'CustomStepStarted'") != [], within_s=60)
        requests = [clients.submit(resubmit, url) for _ in range(16)]
        try:
            await_renewal_beyond_the_lease()
        finally:
            done.set()
        assert [request.result() for request in requests] == [None] * 16
        await_closed(query, 50)

        query(f"SELECT pg_advisory_lock({REPORT_LOCK})")
        try:
            for _ in range(8):
                clients.submit(status, f"{url}/reports?report=slow", headers={USER_HEADER: "ada"})
            await_that(lambda: status(f"{url}/healthz") == 503, "the reports fill the pool", interval_s=0.1)
            assert program.call("submit", str(order_file(tmp_path / "orders.jsonl", 60))).code == 0
            await_closed(query, 60)
            assert query(f"SELECT count(*) FROM pg_locks WHERE objid = {REPORT_LOCK} AND NOT granted") == [(4,)]
        finally:
            query(f"SELECT pg_advisory_unlock({REPORT_LOCK})")
        result = process.stop(signal.SIGTERM)
    assert result.code == 0
    assert result.err.count('"event": "registered"') == 1
    assert "store unavailable" not in result.err


def test_two_processes_and_a_further_worker_share_the_work(program, query, simulator):
    check_two_processes_and_a_worker(program, query, simulator)


@pytest.mark.night
def test_two_processes_and_a_further_worker_use_rabbitmq_and_etcd(program, query, simulator, make_rabbitmq, etcd):
    program.environment |= {"ORDERWRIGHT_BROKER_URL": make_rabbitmq().start(), "ORDERWRIGHT_COORDINATION_URL": etcd.url}
    check_two_processes_and_a_worker(program, query, simulator)
    assert (
        query(
            "SELECT FROM pg_stat_activity WHERE application_name = 'orderwright-messaging' AND datname = current_database()"
        )
        == []
    )


def check_two_processes_and_a_worker(program, query, simulator):
    """Each order is captured once, and the second process takes over the read models when the first stops."""
    token = create_token(program)
    with ExitStack() as stack:
        first, first_url = stack.enter_context(ready(program))
        worker = stack.enter_context(program.running("worker"))
        second, second_url = stack.enter_context(ready(program))
        await_that(lambda: len(query("SELECT FROM holders WHERE name LIKE 'worker@%'")) == 3, within_s=60)
        for url in (first_url, second_url):
            with Client.connect(url, token=token) as client:
                client.submit_many([order_line(number) for number in range(20)])
        await_closed(query, 20)
        assert first.stop().code == 0

        with Client.connect(second_url, token=token) as client:
            client.submit_many([order_line(number) for number in range(20, 30)])
        projected = "SELECT count(*) FROM order_summary_v1 WHERE stage = 'closed'"
        await_that(lambda: query(projected) == [(30,)], within_s=60, interval_s=0.1)
        assert (second.stop().code, worker.stop().code) == (0, 0)
    assert simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures") == [(30, 30)]
