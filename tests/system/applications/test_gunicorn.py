"""A module-level `Client` and `OrderProducer` work in the forked workers of a real gunicorn."""

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from urllib.request import urlopen

import psycopg
import pytest

from tests.kit.program import order_line
from tests.kit.waiting import await_that

pytestmark = pytest.mark.process

ORDERS = 24


@contextmanager
def gunicorn(program, worker, *, workers, producer_url=""):
    """Yield a function that posts an order to a path. Afterwards, require a clean shutdown."""
    log = program.folder / "gunicorn.log"
    shop = {"SHOP_WORKER": worker, "SHOP_PRODUCER_URL": producer_url, "SHOP_FIRST_ORDER": order_line(0).decode()}
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("wb") as output:
        port = listener.getsockname()[1]
        server = subprocess.Popen(
            [
                *(sys.executable, "-m", "gunicorn", "--preload", f"--bind=fd://{listener.fileno()}"),
                *(f"--workers={workers}", f"--worker-class={worker.partition('-')[0]}"),
                *(f"--pythonpath={Path(__file__).parent}", "gunicorn_application"),
            ],
            cwd=program.folder,
            env={**program.environment, **shop, "HOME": str(program.folder)},
            pass_fds=[listener.fileno()],
            stdout=output,
            stderr=output,
            start_new_session=True,
        )

    def post(path, number):
        with urlopen(f"http://127.0.0.1:{port}{path}", order_line(number), timeout=40) as response:
            return response.read().decode()

    try:
        yield post
        server.terminate()
        assert server.wait(60) == 0
        text = log.read_text()
        # A thread that gevent runs survives a fork, and `threading` raises a `KeyError` when it ends in the child.
        inherited_threads = text.count("del _active[") if worker == "gevent-patched-first" else 0
        assert text.count("Traceback") == inherited_threads
        assert "SIGKILL" not in text
    finally:
        with suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.wait()
        sys.stderr.write(log.read_text())


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("worker", ["sync", "gevent", "gevent-patched-first"])
@pytest.mark.parametrize("transport", ["database", "pgmq", "rabbitmq"])
def test_preloaded_clients_answer_concurrent_requests(program, request, worker, transport):
    url = {"database": "", "pgmq": "pgmq://"}.get(transport)
    if url is None:
        url = request.getfixturevalue("rabbitmq")
    numbers = range(1, ORDERS + 1)
    with (
        program.running("intake", ORDERWRIGHT_BROKER_URL=url) if url else nullcontext(),
        gunicorn(program, worker, workers=2, producer_url=url) as post,
        ThreadPoolExecutor(ORDERS) as threads,
    ):
        answers = list(threads.map(post, ["/client", "/producer"] * ORDERS, numbers))
        assert answers == [f"A-{number}" for number in numbers]


def test_a_gevent_worker_answers_while_another_request_waits_for_the_database(program, database):
    waiting = "SELECT 1 FROM pg_locks WHERE relation = 'events'::regclass AND NOT granted"
    with gunicorn(program, "gevent", workers=1) as post, ThreadPoolExecutor() as threads:
        assert post("/client", 1) == "A-1"
        with psycopg.connect(database) as connection:
            connection.execute("LOCK TABLE events")
            blocked = threads.submit(post, "/client", 2)
            await_that(lambda: connection.execute(waiting).fetchall())
            assert post("/ping", 0) == "pong"
            assert connection.execute(waiting).fetchall()
        assert blocked.result() == "A-2"
