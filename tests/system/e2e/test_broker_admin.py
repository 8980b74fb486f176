"""`orderwright broker`: queue setup, checks and least-privilege RabbitMQ definitions."""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest import mock

import amqp
import pytest
from kombu import Connection

from orderwright.application.back_office.doctor import installation
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.messaging import Inbound, Outbound
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.errors import BrokerUnavailable, Misconfigured
from orderwright.entrypoints.bootstrap import Runtime, broker_definitions
from orderwright.infrastructure.messaging.admin import STEP_QUEUES, read_passwords
from orderwright.infrastructure.messaging.amqp_connection import AmqpConnection
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.hardening import accept_all
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.messaging.topology import role_permissions
from tests.kit.contracts.inbox import TIMEOUT_S, Inbox
from tests.kit.faults.rabbitmq import control
from tests.kit.program import Program
from tests.kit.servers.closed_port import CLOSED_ADDRESS
from tests.kit.servers.postgres import memory_directory
from tests.kit.servers.rabbitmq import RabbitNode, required_script
from tests.kit.waiting import await_that

pytestmark = [pytest.mark.process, pytest.mark.rabbitmq, pytest.mark.xdist_group("rabbitmq")]

ROLES = ("setup", "worker", "relay", "intake", "keeper", "producer", "doctor")
VHOST = "orderwright"
EMPTY_VHOSTS = ("fresh", "odd", "short", "half")


def password(role: str) -> str:
    return f"password-of-{role}"


@pytest.fixture
def cli(tmp_path: Path) -> Program:
    return Program(tmp_path, {})


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RabbitNode]:
    with memory_directory(tmp_path_factory.mktemp("rabbitmq-admin")) as directory:
        node = RabbitNode(directory, required_script())
        node.start()
        create_empty_vhosts(node, directory / "vhosts.json")
        yield node
        node.stop()


@contextmanager
def admin(url: str) -> Iterator[Runtime]:
    with Runtime(load({"broker_url": url}, environment={})[0]) as runtime:
        yield runtime


def run_check(url: str) -> dict[str, Finding]:
    """Run the broker check and return the results by subject."""
    with admin(url) as runtime:
        return {entry.check: entry for entry in runtime.broker_admin.check()}


def create_empty_vhosts(node: RabbitNode, file: Path) -> None:
    """Create them all with one call, because each start of `rabbitmqctl` takes seconds."""
    access = {"user": "orderwright", "configure": ".*", "write": ".*", "read": ".*"}
    vhosts = [{"name": name} for name in EMPTY_VHOSTS]
    permissions = [{"vhost": name, **access} for name in EMPTY_VHOSTS]
    file.write_text(json.dumps({"vhosts": vhosts, "permissions": permissions}))
    control(node, "import_definitions", str(file))


def vhost_url(node: RabbitNode, name: str) -> str:
    return node.url.removesuffix("//") + f"/{name}"


@pytest.fixture(scope="module")
def configured_node(node: RabbitNode, tmp_path_factory: pytest.TempPathFactory) -> RabbitNode:
    """A RabbitMQ node that has imported the generated definitions."""
    folder = tmp_path_factory.mktemp("definitions")
    (folder / "passwords").write_text("".join(f"{role} {password(role)}\n" for role in ROLES))
    printed = Program(folder, {}).call("broker", "definitions", "--passwords", "passwords", "--nodes", "1")
    assert printed.code == 0, printed.err
    assert "password-of" not in printed.out
    (folder / "definitions.json").write_text(printed.out)
    control(node, "import_definitions", str(folder / "definitions.json"))
    return node


def url_of(node: RabbitNode, role: str) -> str:
    return f"amqp://orderwright-{role}:{password(role)}@127.0.0.1:{node.port}/{VHOST}"


def broker_of(node: RabbitNode, role: str) -> Broker:
    return connect(BrokerSettings(url=url_of(node, role)))


def channel_of(node: RabbitNode, role: str) -> Any:
    connection = amqp.Connection(
        host=f"127.0.0.1:{node.port}",
        userid=f"orderwright-{role}",
        password=password(role),
        virtual_host=VHOST,
        read_timeout=TIMEOUT_S,
    )
    connection.connect()
    return connection.channel()


def create_queue(name: str) -> Callable[[Any], object]:
    return lambda channel: channel.queue_declare(
        name, durable=True, auto_delete=False, arguments={"x-queue-type": "quorum"}
    )


def consume(queue: str) -> Callable[[Any], object]:
    return lambda channel: channel.basic_get(queue, no_ack=False)


def send(queue: str) -> Callable[[Any], object]:
    return lambda channel: channel.basic_publish_confirm(
        amqp.Message(b"{}"), routing_key=queue, confirm_timeout=TIMEOUT_S
    )


def drop(queue: str) -> Callable[[Any], object]:
    return lambda channel: channel.queue_delete(queue)


OPERATIONS: dict[str, tuple[Callable[[Any], object], set[str]]] = {
    "send a wake-up": (send("ow_risk"), {"setup", "worker", "relay", "intake", "producer"}),
    "take wake-ups": (consume("ow_risk"), {"setup", "worker", "doctor"}),
    "take orders": (consume("ow_orders"), {"setup", "intake", "doctor"}),
    "take dead letters": (consume("ow_dead"), {"setup", "keeper", "doctor"}),
    "make a queue": (create_queue("ow_more"), {"setup"}),
    "make a queue of another name": (create_queue("theirs"), set()),
    "make a reply queue": (create_queue("ow_reply_1"), {"setup", "producer"}),
    "empty a queue": (lambda channel: channel.queue_purge("ow_more"), {"setup"}),
    "drop a queue": (drop("ow_more"), {"setup"}),
    "make an exchange": (lambda channel: channel.exchange_declare("theirs", "fanout"), set()),
}


@pytest.mark.parametrize("role", ROLES)
def test_each_role_has_only_the_permissions_it_needs(configured_node: RabbitNode, role: str) -> None:
    for operation, (perform, allowed) in OPERATIONS.items():
        channel = channel_of(configured_node, role)
        try:
            perform(channel)
            refused = False
        except amqp.exceptions.AccessRefused:
            refused = True
        finally:
            with suppress(amqp.exceptions.AMQPError, OSError):
                channel.connection.close()
        assert refused == (role not in allowed), f"{role}: {operation}"


@pytest.fixture(params=["before 4.2.6", "4.3.0", "4.3.1"])
def version(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Emulate the permissions that each RabbitMQ version requires for a passive declare.

    The rules come from the release notes of 4.2.6, 4.2.7, 4.3.0 and 4.3.1. The test node is older and requires none.
    """
    new_channel = AmqpConnection.new_channel
    granted = role_permissions(BrokerSettings(url="amqp://localhost"), STEP_QUEUES, "ow_orders")

    def may_inspect(role: str, queue: str) -> bool:
        permissions = granted[role]
        needed = (
            [permissions.configure]
            if request.param == "4.3.0"
            else [permissions.configure, permissions.write, permissions.read]
        )
        return request.param == "before 4.2.6" or any(re.search(names, queue) for names in needed)

    def strict_channel(connection: AmqpConnection) -> Any:
        channel = new_channel(connection)
        declare = channel.queue_declare

        def queue_declare(queue: str = "", *, passive: bool = False, **options: Any) -> Any:
            if passive and not may_inspect(
                connection.settings.url.partition("orderwright-")[2].partition(":")[0], queue
            ):
                channel.close()
                raise amqp.exceptions.AccessRefused(f"access to queue '{queue}' refused")
            return declare(queue=queue, passive=passive, **options)

        channel.queue_declare = queue_declare
        return channel

    monkeypatch.setattr(AmqpConnection, "new_channel", strict_channel)
    return str(request.param)


def test_the_roles_work_together_with_their_own_users(configured_node: RabbitNode, version: str) -> None:
    """Pass a message from the producer through intake and a worker to the dead-letter consumer."""
    replies, wakeups, dead_letters = Inbox(), Inbox(), Inbox()
    producer, intake, worker = (
        broker_of(configured_node, role).publisher() for role in ("producer", "intake", "worker")
    )

    def reply(inbound: Inbound) -> None:
        intake.publish([Outbound(queue=str(inbound.reply_to), body=b'"answer"')])
        intake.publish([Outbound(queue="ow_risk", body=b'"frame"')])
        inbound.ack()

    def dead_letter(inbound: Inbound) -> None:
        worker.publish([Outbound(queue="ow_dead", body=inbound.body)])
        wakeups.accept(inbound)

    consumers = [
        (
            broker_of(configured_node, "producer").consumer(["ow_reply_tmp_x"], on_unreadable=replies.reject),
            replies.accept,
        ),
        (broker_of(configured_node, "intake").consumer(["ow_orders"], on_unreadable=replies.reject), reply),
        (broker_of(configured_node, "worker").consumer(STEP_QUEUES, on_unreadable=wakeups.reject), dead_letter),
        (
            broker_of(configured_node, "keeper").consumer(
                ["ow_dead"], on_unreadable=dead_letters.reject, check=accept_all
            ),
            dead_letters.accept,
        ),
    ]
    for consumer, on_message in consumers:
        consumer.start(on_message)
    producer.declare(["ow_orders", "ow_reply_tmp_x"])
    producer.publish([Outbound(queue="ow_orders", body=b'"order"', reply_to="ow_reply_tmp_x")])
    assert replies.wait_for(1)
    assert wakeups.wait_for(1)
    await_that(lambda: b'"frame"' in dead_letters.bodies(), within_s=TIMEOUT_S)
    producer.drop("ow_reply_tmp_x")
    for consumer, _ in consumers:
        assert consumer.stop(TIMEOUT_S)
    for publisher in (producer, intake, worker):
        publisher.close()


def test_check_warns_about_queues_it_may_not_inspect(configured_node: RabbitNode, version: str) -> None:
    results = run_check(url_of(configured_node, "doctor"))
    assert results["ow_risk"].state == ("warn" if version == "4.3.0" else "ok")
    assert ("may not inspect" in results["ow_risk"].why) == (version == "4.3.0")


def test_missing_queue_error_suggests_broker_setup(configured_node: RabbitNode) -> None:
    with (
        broker_of(configured_node, "worker").publisher() as publisher,
        pytest.raises(BrokerUnavailable, match="ow_missing is missing.*orderwright broker setup"),
    ):
        publisher.declare(["ow_missing"])


def test_a_broker_made_by_definitions_passes_the_check(configured_node: RabbitNode) -> None:
    results = run_check(url_of(configured_node, "setup"))
    assert {entry.state for entry in results.values()} == {"ok"}
    assert "left to policies" in results["ow_risk"].why
    assert "arrived in the dead-letter queue after" in results["dead letters"].why


def test_check_reports_what_it_skipped_for_lack_of_permissions(configured_node: RabbitNode) -> None:
    results = run_check(url_of(configured_node, "doctor"))
    assert {entry.state for entry in results.values()} == {"ok"}
    assert "may not check" in results["ow_risk"].why
    assert "may not create queues" in results["dead letters"].why


def test_setup_is_idempotent_and_passes_the_check(node: RabbitNode) -> None:
    url = vhost_url(node, "fresh")
    assert {entry.state for what, entry in run_check(url).items() if what.startswith("ow_")} == {"fail"}
    with admin(url) as runtime:
        assert {new for _, new in runtime.broker_admin.setup()} == {True}
        assert {new for _, new in runtime.broker_admin.setup()} == {False}
    assert {entry.state for entry in run_check(url).values()} == {"ok"}


def test_wrong_queue_type_fails_the_check_with_a_fix(node: RabbitNode, cli: Program) -> None:
    url = vhost_url(node, "odd")
    with Connection(url) as connection:
        connection.channel().queue_declare("ow_risk", durable=True, auto_delete=False)
    with admin(url) as runtime:
        runtime.broker_admin.setup()
    result = cli.call("broker", "check", "--json", ORDERWRIGHT_BROKER_URL=url)
    assert result.code == 1
    (failure,) = [entry for entry in result.json() if entry["state"] != "ok"]
    assert failure["what"] == "ow_risk"
    assert "x-queue-type" in failure["why"]
    assert "delete_queue ow_risk" in failure["fix"]


def test_lower_max_length_is_only_a_warning(node: RabbitNode) -> None:
    url = vhost_url(node, "short")
    connect(BrokerSettings(url=url, max_length=500, io_timeout_s=TIMEOUT_S)).declare([*STEP_QUEUES, "ow_orders"])
    results = run_check(url)["ow_risk"]
    assert results.state == "warn"
    assert "x-max-length: '500', expected '100000'" in results.why


def test_check_reports_each_node_separately(node: RabbitNode) -> None:
    url = vhost_url(node, "half")
    results = run_check(f"{url};amqp://worker:secret@{CLOSED_ADDRESS}/half")
    assert results[f"node {CLOSED_ADDRESS}"].state == "fail"
    assert results[f"node 127.0.0.1:{node.port}"].state == "ok"
    assert "secret" not in str(results)


def test_a_timeout_does_not_hide_the_results_for_the_nodes(node: RabbitNode) -> None:
    with mock.patch(
        "orderwright.infrastructure.messaging.amqp_connection.AmqpConnection.declare_with", side_effect=TimeoutError
    ):
        results = run_check(node.url)
    assert (results[f"node 127.0.0.1:{node.port}"].state, results["remaining checks"].state) == ("ok", "fail")


def test_the_queues_in_the_database_are_set_up_and_checked_too(database: str) -> None:
    with Runtime(load({"database_url": database}, environment={})[0]) as runtime:
        assert {entry.state for entry in runtime.broker_admin.check()} == {"fail"}
        runtime.broker_admin.setup()
        assert {entry.state for entry in runtime.broker_admin.check()} == {"ok"}


def test_setup_times_out_without_leaking_the_password() -> None:
    with admin(f"amqp://worker:secret@{CLOSED_ADDRESS}//") as runtime, pytest.raises(BrokerUnavailable) as raised:
        runtime.broker_admin.setup(wait_s=0.6)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("line", ["worker pass-word", "nobody pass-word-of-nobody", "worker"])
def test_invalid_password_file_is_rejected_without_quoting_it(tmp_path: Path, line: str) -> None:
    (tmp_path / "passwords").write_text(f"# role password\n{line}\n")
    with pytest.raises(Misconfigured, match="line 2") as refused:
        read_passwords(tmp_path / "passwords", {"worker"})
    assert "pass-word" not in str(refused.value)


def test_definitions_without_passwords_name_no_users() -> None:
    printed = broker_definitions(vhost="/", nodes=5, max_length=500, passwords=None)
    assert printed["users"] == printed["permissions"] == []
    assert [entry["definition"] for entry in printed["policies"] if "'max-length': 500" not in str(entry)] == []
    assert "'x-quorum-initial-group-size': 5" in str(printed["queues"])


def test_doctor_warns_about_guest_user_and_missing_tls() -> None:
    with admin("amqp://guest:guest@mq.example//") as runtime:
        results = {entry.check: entry for entry in installation._connection_security(runtime.broker_admin)}
    assert results["broker transport"].state == results["broker user"].state == "warn"
    assert "mq.example" in results["broker transport"].why
    assert "definitions" in results["broker user"].fix
