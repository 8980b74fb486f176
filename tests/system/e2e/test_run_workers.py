"""`orderwright run --workers N` forks its workers, replaces them, and reports on all of them."""

import os
import signal
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.kit.faults.signals import children_of, frozen
from tests.kit.postgres.projections import execute
from tests.kit.program import order_file
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.prometheus import scrape
from tests.kit.waiting import await_that
from tests.system.e2e.run_process import ready, status

pytestmark = [pytest.mark.process, pytest.mark.skipif(not Path("/proc/self/stat").exists(), reason="needs /proc")]

CLOSED = "SELECT count(*) FROM events WHERE type = 'OrderClosed'"
SHOP_CODE = """
import os, pathlib, threading
from orderwright import CustomStep, StepResult

importer, thread = os.getpid(), threading.Thread(target=threading.Event().wait, daemon=True)
thread.start()  # as Sentry does
pathlib.Path(f"imported-{importer}").touch()

def run(order, key):
    assert os.getpid() == importer and thread.is_alive()
    return StepResult.done()

check = CustomStep("check", before="authorize", run=run)
"""


@pytest.fixture
def program(program, simulator):
    program.environment["ORDERWRIGHT_GATEWAY_URL"] = simulator.url
    return program


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def heartbeat_pid(directory, name):
    try:
        return int((directory / f"{name}.heartbeat").read_text().split()[0])
    except FileNotFoundError:
        return None


def test_workers_are_replaced_reported_and_stopped_together(program, database, tmp_path):
    metrics_port, runtime_dir = reserve_port(), tmp_path / "runtime"
    (program.folder / "shop_code.py").write_text(SHOP_CODE)
    environment = {
        "ORDERWRIGHT_METRICS_ADDRESS": f"127.0.0.1:{metrics_port}",
        "ORDERWRIGHT_RUNTIME_DIR": str(runtime_dir),
        "ORDERWRIGHT_CUSTOM_STEPS": "shop_code:check",
    }

    def samples(name):
        families = text_string_to_metric_families(scrape(metrics_port))
        return [sample for family in families for sample in family.samples if sample.name == name]

    def readiness():
        found = samples("orderwright_process_ready")
        return {sample.labels.get("worker", "1"): sample.value for sample in found if sample.labels["role"] == "worker"}

    with ready(program, "--workers=3", **environment) as (process, url):
        parent = process.process.pid
        assert {path.name for path in program.folder.glob("imported-*")} == {
            f"imported-{pid}" for pid in children_of(parent)
        }
        await_that(lambda: readiness() == {"1": 1, "2": 1, "3": 1}, readiness, within_s=60)
        with frozen([heartbeat_pid(runtime_dir, "worker-3")]):
            assert readiness()["3"] == 0

        for name in ("worker-2", "worker"):
            killed = heartbeat_pid(runtime_dir, name)
            os.kill(killed, signal.SIGKILL)
            await_that(lambda: heartbeat_pid(runtime_dir, name) not in {None, killed}, within_s=60)  # noqa: B023
        await_that(lambda: status(f"{url}/healthz") == 200, within_s=60)
        await_that(lambda: program.call("health", "ready", "--runtime-dir", runtime_dir).code == 0, within_s=60)

        assert program.call("stock", "receive", "MAIN", "TEA", "1000", "--delivery", "D-1").code == 0
        order_file(program.folder / "orders.jsonl", 60)
        assert program.call("submit", "orders.jsonl").code == 0
        await_that(lambda: execute(database, CLOSED) == [(60,)], within_s=90)
        await_that(
            lambda: (
                sum(s.value for s in samples("orderwright_events_total") if s.labels["type"] == "OrderClosed") == 60
            ),
            within_s=60,
        )
        children = children_of(parent)
        assert len(children) == 3
        assert process.stop(signal.SIGINT).code == 0
    assert not any(map(is_running, children))
    assert not list(runtime_dir.glob("*.heartbeat"))


def test_the_workers_stop_if_their_parent_is_killed(program):
    with ready(program, "--workers=2") as (process, _):
        children = children_of(process.process.pid)
        process.process.kill()
        await_that(lambda: not any(map(is_running, children)), within_s=60)


def test_a_wrong_setting_ends_all_processes_with_its_exit_code(program):
    result = program.call("run", "--port=0", "--workers=2", ORDERWRIGHT_CUSTOM_STEPS="no_such_module:step")
    assert result.code == 3
    assert "no_such_module" in result.err


def test_a_worker_that_cannot_start_fails_the_health_check(program):
    fails_in_further_workers = (
        "import inspect\nassert '_run_further_worker' not in [f.function for f in inspect.stack(0)]\n"
    )
    (program.folder / "shop_code.py").write_text(fails_in_further_workers + SHOP_CODE)
    port = reserve_port()
    program.environment |= {"ORDERWRIGHT_CUSTOM_STEPS": "shop_code:check", "ORDERWRIGHT_RUNTIME_DIR": "runtime"}
    with program.running("run", f"--port={port}", "--workers=2") as process:
        await_that(lambda: process.log.read_text().count("replacing a worker process") >= 2, within_s=60)
        await_that(lambda: status(f"http://127.0.0.1:{port}/healthz/web") == 200, within_s=60)
        assert status(f"http://127.0.0.1:{port}/healthz") == 503
        assert program.call("health", "ready").code == 1
        process.stop()
