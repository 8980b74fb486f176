"""The threads and the default socket timeout of the shop's code change neither a command's signals nor its exit."""

import socket
import sys
from pathlib import Path

import psycopg
import pytest

from orderwright import Client
from tests.kit.program import Program, order_line
from tests.kit.servers.ports import reserve_port
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

SHOP = """
import atexit, signal, socket, sys, threading
from concurrent.futures import ThreadPoolExecutor
from orderwright import CustomStep, Projection, StepResult, Table, events, handles
from orderwright.entrypoints.cli import process_exit

process_exit.EXIT_WAIT_S = 0.2
pool = ThreadPoolExecutor(thread_name_prefix="erp")

def run(order, key):
    return StepResult.done()

step = CustomStep("erp", before="allocate", run=lambda order, key: run(order, key))

class Orders(Projection):
    name = "placed_orders"
    version = 1
    orders = Table("placed_orders", {"id": "text"}, key=["id"])

    @handles(events.OrderPlaced)
    def placed(self, envelope, batch):
        pass

@atexit.register
def report():
    print("exit handler on", threading.current_thread().name)
"""
TIMER = """
timer = threading.Timer(3600, print)
timer.name = "refresh-token"
timer.daemon = False
timer.start()
"""
HUNG_CALL = """
def run(order, key):
    pool.submit(threading.Event().wait)
    return StepResult.done()
"""
SLOW_EXIT_HANDLER = """
threading.Thread(target=threading.main_thread().join, daemon=False).start()
atexit.register(threading.Event().wait, 3 * process_exit.EXIT_WAIT_S)
"""
OWN_ALARM = """
signal.signal(signal.SIGALRM, lambda *_: print("own alarm"))
atexit.register(signal.raise_signal, signal.SIGALRM)
"""
SOCKET_TIMEOUT = """
socket.setdefaulttimeout(1e-6)
atexit.register(lambda: print("default timeout", socket.getdefaulttimeout()))
"""
INTERRUPT = """
import psycopg

def interrupt_once(*arguments, execute=psycopg.Connection.execute, **options):
    for thread in threading.enumerate():
        if thread.name == "stopping":  # the replay has started
            psycopg.Connection.execute = execute
            signal.raise_signal(signal.SIGINT)
            thread.join(10)
    return execute(*arguments, **options)

psycopg.Connection.execute = interrupt_once
"""
INTERRUPT_IN_HANDLER = """
class Orders(Orders):
    def placed(self, envelope, batch):
        [stopping] = [thread for thread in threading.enumerate() if thread.name == "stopping"]
        signal.raise_signal(signal.SIGINT)
        stopping.join(10)
"""
MODULE = (sys.executable, "-m", "orderwright")
SCRIPT = (str(Path(sys.executable).with_name("orderwright")),)
HANDLER_OUTPUT = "exit handler on MainThread\n"
GEVENT_REMEDY = "remove the call of gevent.monkey"


@pytest.fixture
def shop(tmp_path, database):
    """Store an order, and return a function that writes the shop's module. Each command gets a new interpreter."""
    with Client.connect(database) as client:
        client.submit(order_line(1))

    def write(code, command=MODULE):
        (tmp_path / "shop.py").write_text(SHOP + code)
        (tmp_path / "orderwright.toml").write_text('custom_steps = ["shop:step"]\nprojections = ["shop:Orders"]')
        return Program(tmp_path, {"DATABASE_URL": database}, command=command)

    return write


@pytest.fixture
def await_label(program, simulator, database):
    assert program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1").code == 0
    labels = "SELECT 1 FROM events WHERE type = 'LabelPurchased'"
    with psycopg.connect(database, autocommit=True) as connection:
        yield lambda process: await_that(
            lambda: connection.execute(labels).fetchall(), process.log.read_text, within_s=60
        )


@pytest.mark.parametrize("command", [MODULE, SCRIPT], ids=["module", "script"])
def test_a_finished_command_exits_and_names_the_remaining_thread(shop, command):
    result = shop(TIMER, command).call("replay", "--changed")
    assert result.code == 0
    assert "refresh-token" in result.err
    assert "placed_orders" in result.out
    assert result.out.count(HANDLER_OUTPUT) == 1


def test_an_exit_beside_a_thread_flushes_the_files_of_the_shop(shop, tmp_path):
    result = shop(TIMER + "audit = open('audit.log', 'w'); audit.write('line')").call("replay", "--changed")
    assert (result.code, (tmp_path / "audit.log").read_text()) == (0, "line")
    assert "Traceback" not in result.err


def test_a_command_that_cannot_listen_keeps_its_exit_code(shop, simulator):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        result = shop(TIMER).call("run", f"--port={port}", ORDERWRIGHT_GATEWAY_URL=simulator.url)
    assert result.code == 3
    assert "cannot listen" in result.err
    assert "refresh-token" in result.err


def test_a_drained_worker_exits_despite_a_hung_call_in_the_pool_of_a_step(await_label, shop, simulator):
    with shop(HUNG_CALL).running("worker", ORDERWRIGHT_GATEWAY_URL=simulator.url) as worker:
        await_label(worker)
        result = worker.stop()
    assert result.code == 0
    assert "erp_0" in result.err
    assert result.err.count(HANDLER_OUTPUT) == 1


def test_the_wait_for_threads_does_not_limit_an_exit_handler(shop):
    result = shop(SLOW_EXIT_HANDLER).call("replay", "--changed")
    assert result.code == 0
    assert "still running" not in result.err
    assert result.out.count(HANDLER_OUTPUT) == 1


def test_an_exit_handler_gets_the_alarm_handler_of_the_shop(shop):
    result = shop(TIMER + OWN_ALARM).call("replay", "--changed")
    assert (result.code, result.err.count("still running")) == (0, 1)
    assert "own alarm" in result.out


def test_ctrl_c_interrupts_a_replay_despite_a_default_socket_timeout(shop):
    result = shop(SOCKET_TIMEOUT + INTERRUPT).call("replay", "--changed")
    assert result.code == 130
    assert "default timeout 1e-06" in result.out


def test_ctrl_c_during_the_last_page_of_a_replay_switches_no_table(shop):
    program = shop(INTERRUPT_IN_HANDLER)
    assert program.call("replay", "--changed").code == 130
    status = program.call("projections", "status")
    assert "without switching the tables" in status.out + status.err


@pytest.mark.parametrize("broker", ["pgmq", pytest.param("rabbitmq", marks=pytest.mark.night)])
def test_run_works_and_stops_despite_a_default_socket_timeout(await_label, shop, simulator, request, broker):
    port = reserve_port()
    metrics_port = reserve_port()
    settings = {
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_BROKER_URL": request.getfixturevalue("rabbitmq") if broker == "rabbitmq" else "pgmq://",
        "ORDERWRIGHT_METRICS_ADDRESS": f"127.0.0.1:{metrics_port}",
    }
    with shop(SOCKET_TIMEOUT).running("run", f"--port={port}", **settings) as process:
        await_label(process)
        for address in [("127.0.0.1", port), ("127.0.0.1", metrics_port)]:
            # The server accepts the idle connection first, and so waits for it while it answers the other one.
            with socket.create_connection(address, 30) as idle, socket.create_connection(address, 30) as other:
                for connection in (other, idle):
                    connection.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
                    with connection.makefile("rb") as response:
                        assert response.read().startswith(b"HTTP/1.")
        assert process.stop().code == 0


def test_a_module_that_patches_threads_with_gevent_gets_the_remedy(shop, simulator):
    program = shop("from gevent import monkey; monkey.patch_all()")
    with program.running("run", "--port=0", ORDERWRIGHT_GATEWAY_URL=simulator.url) as process:
        process.await_output(GEVENT_REMEDY)
        if sys.version_info < (3, 12):  # later versions finish the import
            assert process.process.wait(60) == 3
            assert GEVENT_REMEDY in process.log.read_text().partition("cannot import shop:step")[2]


def test_a_worker_warns_about_the_patches_of_grequests_and_keeps_working(await_label, shop, simulator):
    program = shop("from gevent import monkey; monkey.patch_all(thread=False, select=False)")
    with program.running("worker", ORDERWRIGHT_GATEWAY_URL=simulator.url) as worker:
        await_label(worker)
        result = worker.stop()
    assert result.code == 0
    assert result.err.count(GEVENT_REMEDY) == 1


def test_a_process_that_gevent_patched_first_gets_no_warning(shop):
    result = shop("", (sys.executable, "-m", "gevent.monkey", "--module", "orderwright")).call("replay", "--changed")
    assert result.code == 0
    assert GEVENT_REMEDY not in result.err
