"""A forked child neither stops its parent nor keeps the parent's ports, locks and connections."""

import socket
import subprocess
import sys
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection

import psycopg
import pytest

from orderwright import Client
from orderwright.application.pipeline.ports.messaging import INTAKE_QUEUE
from tests.kit.program import order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that
from tests.system.e2e.raw_clients import amqp_connection

pytestmark = pytest.mark.process

SESSIONS = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'orderwright%'"
FORKING_PRODUCER = """
import os, sys
if sys.argv[1] == "gevent":
    from gevent import monkey
    monkey.patch_all()
import socket
from orderwright import OrderProducer

with OrderProducer.connect("pgmq://") as producer:
    producer.submit(sys.argv[2])
    del os.environ["DATABASE_URL"]
    parent, child = socket.socketpair()
    if os.fork() == 0:
        parent.close()
        producer.submit(sys.argv[2])
        child.send(b"x")
        child.recv(1)
        sys.exit()
    child.close()
    assert parent.recv(1)
    for _ in range(20):
        producer.submit(sys.argv[2])
    parent.close()
    assert os.waitpid(-1, 0)[1] == 0
    producer.submit(sys.argv[2])
"""


@pytest.fixture
def query(database):
    with psycopg.connect(database, autocommit=True) as connection:
        yield lambda statement: connection.execute(statement).fetchall()


@pytest.fixture
def run_step(program, simulator, database):
    @contextmanager
    def run(step, port, **environment):
        """Start `run` and submit an order. Yield the process and an idle HTTP connection to it."""
        environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
        environment["ORDERWRIGHT_CUSTOM_STEPS"] = f"tests.system.e2e.forking_step:{step}"
        assert program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1").code == 0
        with (
            program.running("run", f"--port={port}", **environment) as process,
            closing(HTTPConnection("127.0.0.1", port, timeout=30)) as http,
        ):
            await_that(lambda: is_listening(port) and is_healthy(http), process.log.read_text, within_s=90)
            with Client.connect(database) as client:
                client.submit(order_line(1))
            yield process, http

    return run


def is_listening(port):
    with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def is_healthy(http):
    http.request("GET", "/healthz")
    with http.getresponse() as response:
        response.read()
        return response.status == 200


def test_a_step_terminates_its_children_without_stopping_the_process(run_step, query):
    with run_step("terminating", reserve_port()) as (process, _):
        closed = "SELECT 1 FROM events WHERE type = 'OrderClosed'"
        await_that(lambda: query(closed) or process.process.poll() is not None, process.log.read_text, within_s=60)
        assert process.process.poll() is None
        assert process.stop().code == 0


@pytest.mark.parametrize("broker", ["pgmq", "rabbitmq"])
def test_an_orphaned_child_keeps_only_the_sockets_of_the_shops_code(run_step, query, tmp_path, request, broker):
    url = request.getfixturevalue("rabbitmq") if broker == "rabbitmq" else "pgmq://"
    port = reserve_port()
    metrics_port = reserve_port()
    settings = {"ORDERWRIGHT_BROKER_URL": url, "ORDERWRIGHT_METRICS_ADDRESS": f"127.0.0.1:{metrics_port}"}
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        (tmp_path / "test.port").write_text(str(listener.getsockname()[1]))
        with run_step("leaving", port, **settings) as (process, http), listener.accept()[0] as child:
            assert is_alive(child)
            assert query(SESSIONS)

            process.process.kill()
            process.process.wait(30)

            assert not is_listening(port)
            assert not is_listening(metrics_port)
            assert http.sock.recv(1) == b""
            if broker == "rabbitmq":
                await_that(lambda: count_consumers(url) == 0, within_s=5)  # sooner than the heartbeat timeout
            await_that(lambda: not query(SESSIONS))
            assert is_alive(child)


def is_alive(child):
    child.sendall(b"x")
    return child.recv(1) == b"x"


def count_consumers(url):
    with amqp_connection(url) as connection:
        return connection.channel().queue_declare(INTAKE_QUEUE, passive=True).consumer_count


@pytest.mark.parametrize("concurrency", ["threads", "gevent"])
def test_a_child_uses_and_closes_a_producer_without_disturbing_its_parent(program, concurrency):
    command = [sys.executable, "-c", FORKING_PRODUCER, concurrency, order_line(1)]
    with program.running("intake"):
        subprocess.run(command, cwd=program.folder, env=program.environment, check=True, timeout=100)
