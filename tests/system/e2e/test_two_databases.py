"""A new database cannot use a broker or an etcd prefix that is in use, and an admitted one is never refused."""

from contextlib import ExitStack
from urllib.parse import quote, urlencode
from uuid import uuid4

import pytest
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_scanner
from tests.kit.faults.rabbitmq import control
from tests.kit.postgres.backups import count_events, execute
from tests.kit.program import Program, order_line
from tests.kit.servers.postgres import memory_directory
from tests.kit.servers.rabbitmq import RabbitNode, required_script
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import INTAKE, amqp_client, amqp_connection, sql_client

pytestmark = [pytest.mark.process, pytest.mark.rabbitmq, pytest.mark.xdist_group("rabbitmq")]

ROLES = ("worker", "relay", "intake", "keeper", "doctor")
REFUSED = "another database"


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    """A node with the documented users and permissions."""
    with memory_directory(tmp_path_factory.mktemp("rabbitmq")) as folder:
        node = RabbitNode(folder, required_script())
        node.start()
        (folder / "passwords").write_text("".join(f"{role} the-password-of-{role}\n" for role in ROLES))
        printed = Program(folder, {}).call("broker", "definitions", "--passwords=passwords", "--nodes=1", "--vhost=/")
        (folder / "definitions.json").write_text(printed.out)
        control(node, "import_definitions", str(folder / "definitions.json"))
        yield node
        node.stop()


@pytest.fixture
def node(shared_node):
    """The node without orders. An earlier test can kill its intake between an order's commit and its acknowledgment."""
    with amqp_connection(shared_node.url) as connection:
        channel = connection.channel()
        await_that(lambda: channel.queue_declare(INTAKE, passive=True).consumer_count == 0)
        channel.queue_purge(INTAKE)
    return shared_node


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def second(postgres_server):
    """A copy of the template of `database`, so both have the same installation ID and object IDs."""
    with postgres_server.migrated_database() as dsn:
        yield dsn


def login(node, role):
    return {"ORDERWRIGHT_BROKER_URL": f"amqp://orderwright-{role}:the-password-of-{role}@127.0.0.1:{node.port}//"}


def installation(tmp_path, dsn, settings):
    folder = tmp_path / uuid4().hex
    folder.mkdir()
    return Program(folder, {"DATABASE_URL": dsn, **settings})


def conflicts(program, **settings):
    findings = program.call("doctor", "--json", **settings).json()
    return {each["check"]: each["state"] for each in findings if each["check"] in {"broker owner", "etcd owner"}}


def await_orders(dsn, count):
    await_that(lambda: count_events(dsn, "OrderPlaced") == count, within_s=60)


def await_member(dsn):
    await_that(lambda: execute(dsn, "SELECT 1 FROM service_members WHERE admitted"), within_s=60)


def await_refusal(dsn, seconds):
    lasted = f"SELECT 1 FROM service_claims WHERE last_refused_at - first_refused_at > interval '{seconds} s'"
    await_that(lambda: execute(dsn, lasted), within_s=60)


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("broker", ["rabbitmq", "pgmq"])
def test_a_copy_takes_no_orders_even_while_production_restarts(
    broker, node, database, second, empty_database, *, tmp_path, stack
):
    settings, doctor = login(node, "intake"), login(node, "doctor")
    if broker == "pgmq":
        parameters = urlencode(conninfo_to_dict(empty_database), quote_via=quote)
        settings = doctor = {"ORDERWRIGHT_BROKER_URL": f"pgmq:///?{parameters}"}
        assert installation(tmp_path, empty_database, {}).call("migrate", "up").code == 0
    production, staging = (installation(tmp_path, dsn, settings) for dsn in (database, second))
    assert production.call("broker", "setup").code == 0
    client = stack.enter_context(sql_client(empty_database) if broker == "pgmq" else amqp_client(node.url))
    intake = stack.enter_context(production.running("intake"))
    client.send(order_line(0))
    await_orders(database, 1)

    newcomer = stack.enter_context(staging.running("intake"))
    check = staging.call("broker", "check", "--json", **doctor)
    for number in range(1, 20):
        client.send(order_line(number))
    await_that(lambda: sum(count_events(dsn, "OrderPlaced") for dsn in (database, second)) == 20, within_s=60)
    assert count_events(second, "OrderPlaced") == 0
    assert (check.code, [row["what"] for row in check.json() if row["state"] == "fail"]) == (1, ["broker owner"])
    newcomer.await_output(REFUSED)
    assert conflicts(production, **doctor) == {}

    await_refusal(second, 2)
    assert intake.stop().code == 0
    client.send(order_line(20))
    assert conflicts(staging, **doctor) == {"broker owner": "fail"}
    with production.running("intake") as restarted:
        await_orders(database, 21)
        assert restarted.stop().code == 0
    assert not restarted.has_output(REFUSED)
    assert count_events(second, "OrderPlaced") == 0


@pytest.mark.night
def test_production_runs_and_both_report_it_if_staging_started_during_a_restart(
    node, database, second, tmp_path, stack
):
    production, staging = (installation(tmp_path, dsn, login(node, "intake")) for dsn in (database, second))
    with production.running("intake") as intake:
        await_member(database)
        assert intake.stop().code == 0
    newcomer = stack.enter_context(staging.running("intake"))
    await_member(second)
    stack.enter_context(production.running("intake"))
    await_member(database)

    for program in (production, staging):
        assert conflicts(program, **login(node, "doctor")) == {"broker owner": "fail"}
    settings, _ = load({"database_url": database, "data_dir": tmp_path}, environment=login(node, "doctor"))
    with Runtime(settings) as runtime:
        alert = str(health_scanner(runtime).scan().alerts["broker owner"])
    assert "another database" in alert
    assert "lost broker node" in alert

    assert newcomer.stop().code == 0
    assert conflicts(production, **login(node, "doctor")) == {}


def test_an_operator_admits_a_newcomer_although_rabbitmq_counts_a_consumer(node, database, tmp_path, stack):
    stack.enter_context(amqp_connection(node.url)).channel().basic_consume("ow_risk", callback=lambda _: None)
    shop = installation(tmp_path, database, login(node, "intake"))
    stack.enter_context(shop.running("intake")).await_output(REFUSED)
    result = shop.call("broker", "setup", "--take-over", **login(node, "doctor"))
    assert result.code == 0
    assert "ow_risk" in result.err
    stack.enter_context(amqp_client(node.url)).send(order_line(1))
    await_orders(database, 1)


def test_the_newcomer_touches_no_wake_ups_or_dead_letters(node, database, second, simulator, tmp_path, stack):
    staging = installation(tmp_path, second, {"ORDERWRIGHT_GATEWAY_URL": simulator.url})
    for role in ("intake", "keeper"):
        stack.enter_context(installation(tmp_path, database, login(node, role)).running(role))
    await_that(lambda: len(execute(database, "SELECT 1 FROM service_members WHERE admitted")) == 2, within_s=60)
    channel = stack.enter_context(amqp_connection(node.url)).channel()
    channel.queue_purge("ow_risk")
    for role in ("worker", "keeper"):
        stack.enter_context(staging.running(role, **login(node, role))).await_output(REFUSED)
    (staging.folder / "order.jsonl").write_bytes(order_line(1))
    assert staging.call("submit", "order.jsonl", **login(node, "relay")).code == 0
    assert channel.queue_declare("ow_risk", passive=True) == ("ow_risk", 0, 0)
    assert channel.queue_declare("ow_dead", passive=True).consumer_count == 1


@pytest.mark.night
def test_one_of_two_simultaneous_starts_keeps_the_queues_through_a_broker_restart(
    node, database, second, tmp_path, stack
):
    def placed():
        return sorted(count_events(dsn, "OrderPlaced") for dsn in (database, second))

    def send(numbers):
        with amqp_client(node.url) as client:
            for number in numbers:
                client.send(order_line(number))
            await_that(lambda: sum(placed()) >= numbers.stop, within_s=90)

    for dsn in (database, second):
        stack.enter_context(installation(tmp_path, dsn, login(node, "intake")).running("intake"))
    send(range(10))
    await_refusal(second if count_events(database, "OrderPlaced") else database, 2)
    control(node, "stop_app")
    control(node, "start_app")
    send(range(10, 20))
    assert placed() == [0, 20]


def test_a_database_that_replaces_a_killed_installation_needs_no_operator(node, database, second, tmp_path, stack):
    client = stack.enter_context(amqp_client(node.url))
    for dsn in (database, second):
        with installation(tmp_path, dsn, login(node, "intake")).running("intake"):
            client.send(order_line(1))
            await_orders(dsn, 1)


def test_a_shop_may_have_its_own_reader_of_dead_letters(node, database, tmp_path, stack):
    stack.enter_context(amqp_connection(node.url)).channel().basic_consume("ow_dead", callback=lambda _: None)
    shop = installation(tmp_path, database, login(node, "doctor"))
    stack.enter_context(shop.running("keeper", **login(node, "keeper")))
    await_member(database)
    stack.enter_context(shop.running("intake", **login(node, "intake")))
    stack.enter_context(amqp_client(node.url)).send(order_line(1))
    await_orders(database, 1)
    assert conflicts(shop) == {}


def test_a_second_database_gets_no_leases_and_changes_no_settings(etcd, database, second, tmp_path, stack):
    settings = {"ORDERWRIGHT_COORDINATION_URL": etcd.url, "ORDERWRIGHT_LEASE_S": "3"}
    production, staging = (installation(tmp_path, dsn, settings) for dsn in (database, second))
    change = ("settings", "set", "intake_open=false", "--reason", "test")
    projector = stack.enter_context(production.running("projector"))
    projector.await_output("lease taken")
    newcomer = stack.enter_context(staging.running("projector"))
    assert staging.call(*change).code != 0
    newcomer.await_output(REFUSED)
    assert conflicts(production) == {}

    await_refusal(second, 6)
    assert projector.stop().code == 0
    assert conflicts(staging) == {"etcd owner": "fail"}
    with production.running("projector") as restarted:
        restarted.await_output("lease taken")
        assert production.call(*change, "--json").json()["version"] == 1
        assert restarted.stop().code == 0
    assert not newcomer.has_output("lease taken")

    assert staging.call("broker", "setup", "--take-over").code == 0
    newcomer.await_output("lease taken")

    with production.running("projector"):  # both are admitted now
        await_member(database)
        assert production.call("settings", "set", "intake_open=true", "--reason", "test").code == 0
