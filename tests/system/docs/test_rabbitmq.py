"""Check the commands, settings, users and policies in `docs/operations/rabbitmq.md`, and the kombu producer."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from orderwright.application.pipeline.settings.loader import PREFIX
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap import broker_definitions
from orderwright.infrastructure.messaging.admin import read_passwords
from tests.kit.docs.page import Page, run, run_script
from tests.kit.program import Program
from tests.kit.servers.rabbitmq import required_script
from tests.kit.servers.rabbitmq_cluster import RabbitCluster
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import amqp_connection

PAGE = Page("docs/operations/rabbitmq.md")


def test_examples_run_in_order(tmp_path: Path, database: str) -> None:
    """Run against pgmq. RabbitMQ-specific behavior is covered by the messaging tests."""
    run_script("\n".join(PAGE.blocks("sh")), tmp_path, DATABASE_URL=database)
    definitions = json.loads((tmp_path / "definitions.json").read_text())
    assert len(definitions["users"]) == len(definitions["permissions"]) == 7
    passwords = read_passwords(
        tmp_path / "passwords", {entry["name"].removeprefix("orderwright-") for entry in definitions["users"]}
    )
    assert not any(password in str(definitions) for password in passwords.values())


def test_documented_settings_exist() -> None:
    documented = set(re.findall(rf"{PREFIX}([A-Z_]+)=", PAGE.text))
    assert documented
    assert {name.lower() for name in documented} <= set(Settings.model_fields)


def test_every_user_and_policy_is_documented() -> None:
    definitions = broker_definitions(vhost="/", nodes=3, max_length=100_000, passwords=None)
    rows = set(re.findall(r"^\| `([a-z]+)` \|", PAGE.text, re.MULTILINE))
    assert rows == {"setup", "worker", "relay", "intake", "keeper", "producer", "doctor"}
    assert {str(entry["name"]) for entry in definitions["policies"]} <= set(
        re.findall(r"`(orderwright-[a-z]+)`", PAGE.text)
    )


KOMBU_PRODUCER = """
import json
import os
import uuid

from kombu.connection import Connection
from kombu.entity import Queue

with open("week.jsonl", encoding="utf-8") as file:
    orders = [json.loads(line) for line in file]
replies = Queue(f"replies-{uuid.uuid4()}", exclusive=True, durable=False)


def print_reply(body, message):
    for result in map(json.loads, message.body.splitlines()):
        print(result["order_id"], result["status"], result["errors"])
    message.ack()


with Connection(os.environ["ORDERWRIGHT_BROKER_URL"], transport_options={"confirm_publish": True}) as broker:
    producer = broker.Producer(routing_key="ow_orders")
    with broker.Consumer(replies, callbacks=[print_reply]):
        producer.publish(orders, reply_to=replies.name, mandatory=True)
        broker.drain_events(timeout=120)
"""


@pytest.mark.process
def test_both_producers_get_a_reply_for_each_order(tmp_path: Path, database: str, rabbitmq: str) -> None:
    guide = Page("docs/how-to/submit-orders.md")
    guide.write_files(tmp_path)
    (tmp_path / "producer.py").write_text(guide.blocks("python")[-1], encoding="utf-8")
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": rabbitmq}
    program = Program(tmp_path, environment)
    with amqp_connection(rabbitmq) as connection:  # other tests share the node
        for queue in ("ow_orders", "ow_dead"):
            connection.channel().queue_delete(queue)

    def publish() -> str:
        return run_script(f"{shlex.quote(sys.executable)} producer.py", tmp_path, **environment).stdout

    run(program, guide.span("orderwright broker setup"))
    with program.running("intake"):
        assert [publish()] == guide.blocks("text")
        (tmp_path / "producer.py").write_text(KOMBU_PRODUCER, encoding="utf-8")
        orders = tmp_path / "week.jsonl"
        orders.write_bytes(orders.read_bytes().replace(b'"total": 1485', b'"total": 1'))
        assert publish().startswith("WEB-2001 already_known []\nWEB-2002 refused [{'field': 'total', ")


@pytest.fixture
def cluster(tmp_path, certificates):
    """Three nodes with the documented configuration, but with local addresses and files."""
    required_script()
    cluster = RabbitCluster(tmp_path / "nodes", tls=certificates)
    lines = [line for line in PAGE.blocks("ini")[0].splitlines() if not re.search(r"listeners|@|/etc/", line)]
    for member in cluster.members:
        member.configure_peers(cluster.members, tuple(lines))
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


@pytest.mark.night
@pytest.mark.timeout(900)
def test_a_cluster_is_set_up_restarted_and_recovered(tmp_path, cluster, certificates):
    def succeeds(member, command):
        name, *arguments = shlex.split(command.replace("definitions.json", str(tmp_path / "definitions.json")))
        words = [member._script.with_name(name), "-n", member.name, *arguments]
        result = subprocess.run(
            words, env=member._environment(), capture_output=True, text=True, timeout=120, check=False
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def await_healthy():
        await_that(lambda: program.call(*check).code == 0, lambda: program.call(*check), within_s=120, interval_s=1)

    generate, set_up = PAGE.shell_blocks_under("Queues, policies and users")
    run_script(generate, tmp_path)
    password = dict(map(str.split, (tmp_path / "passwords").read_text().splitlines()))["setup"]
    certificate, key = certificates.client("setup")
    settings = PAGE.blocks("ini")[1].replace("orderwright-worker:...", f"orderwright-setup:{password}")
    settings = re.sub(r"mq(\d):5671", lambda node: f"127.0.0.1:{cluster.members[int(node[1]) - 1].port}", settings)
    for name, file in {"ca.crt": certificates.ca, "worker.crt": certificate, "worker.key": key}.items():
        settings = settings.replace(f"/etc/orderwright/{name}", str(file))
    program = Program(tmp_path, dict(line.split("=", 1) for line in settings.splitlines()))
    check = PAGE.span("orderwright broker check").split()[1:]
    first, _, last = cluster.members

    succeeds(first, "rabbitmqctl add_user guest guest")  # test nodes have a different default user
    for command in PAGE.console_commands():
        succeeds(first, command)
    for command in set_up.splitlines():
        run(program, command)
    assert "leader" in succeeds(first, PAGE.span("rabbitmq-queues quorum_status"))

    succeeds(last, PAGE.span("rabbitmq-queues check_if_node"))
    succeeds(last, PAGE.span("rabbitmqctl stop"))
    last.stop()
    failed = [row["what"] for row in run(program, "broker check --json", code=1).json() if row["state"] == "fail"]
    assert f"node 127.0.0.1:{last.port}" in failed
    cluster.start()
    await_healthy()

    cluster.wipe()
    succeeds(first, PAGE.span("rabbitmqctl import_definitions"))
    await_healthy()
    succeeds(first, f"rabbitmq-queues shrink {last.name}")
    succeeds(first, PAGE.span("rabbitmq-queues grow").replace("NODE", last.name))
    assert last.name in succeeds(first, PAGE.span("rabbitmq-queues quorum_status"))
