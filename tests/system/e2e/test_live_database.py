"""Real processes with simulated or test services, on a database that a live worker has used."""

import json
from threading import Thread
from types import SimpleNamespace

import psycopg
import pytest
from werkzeug import Request, Response
from werkzeug.serving import make_server

from orderwright.entrypoints.cli.exit_codes import REFUSED
from tests.kit.program import Program, order_file
from tests.kit.waiting import await_that

OFFLINE = {
    "ORDERWRIGHT_CARRIER_SERVICE": "manual",
    "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
    "ORDERWRIGHT_MAIL_SERVICE": "none",
    "ORDERWRIGHT_RISK_SERVICE": "none",
}
KEY = {"ORDERWRIGHT_MASTER_KEY": "a master key with more than 32 characters"}


@pytest.fixture
def gateway():
    """A payment gateway that answers only its health check, with `health`. None gives status 503."""
    gateway = SimpleNamespace(health={"mode": "live"}, calls=[])

    @Request.application
    def respond(request):
        if request.path != "/healthz":
            gateway.calls.append(request.path)
        is_up = request.path == "/healthz" and gateway.health is not None
        return Response(json.dumps(gateway.health), 200 if is_up else 503, content_type="application/json")

    with make_server("127.0.0.1", 0, respond, threaded=True) as server:
        Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        gateway.settings = OFFLINE | {"ORDERWRIGHT_PAYMENT_SERVICE": f"http://127.0.0.1:{server.port}"}
        yield gateway
        server.shutdown()


def run_briefly(program, settings):
    with program.running("worker", **settings) as worker:
        worker.await_output("registered")
        assert worker.stop().code == 0


def refusal(program, *command, **settings):
    with program.running(*command, **settings) as process:
        assert process.process.wait(30) == REFUSED
    return process.log.read_text()


def count(database, rows):
    with psycopg.connect(database) as connection:
        return connection.execute(f"SELECT count(*) FROM {rows}").fetchone()[0]


@pytest.mark.parametrize("health", [{"mode": "live"}, {}], ids=["live mode", "no mode"])
def test_dev_in_another_directory_refuses_a_live_database(program, database, gateway, tmp_path, health):
    gateway.health = health
    run_briefly(program, gateway.settings)
    program.call("submit", order_file(tmp_path / "orders.jsonl", 10))
    (tmp_path / "elsewhere").mkdir()
    elsewhere = Program(tmp_path / "elsewhere", program.environment)
    assert "this database is live" in refusal(elsewhere, "dev", ORDERWRIGHT_ALLOW_SIMULATED="payment,carrier")
    assert count(database, "events WHERE type <> 'OrderPlaced'") == 0
    assert not (elsewhere.folder / ".orderwright/dev-database").exists()


def test_no_simulated_or_test_service_succeeds_a_live_one(program, gateway, simulator):
    run_briefly(program, gateway.settings)
    simulated = {"ORDERWRIGHT_GATEWAY_URL": simulator.url}
    for command in (["worker"], ["run", "--port=0"], ["recover", "--yes"]):
        assert "add payment, carrier to `allow_simulated`" in refusal(program, *command, **simulated)
    findings = {row["check"]: row for row in program.call("doctor", "--json", **simulated).json()}
    assert findings["startup"]["state"] == "fail"
    assert "this database is live" in findings["startup"]["why"]
    gateway.health = {"mode": "test"}
    assert "add payment to `allow_simulated`" in refusal(program, "worker", **gateway.settings)
    run_briefly(program, gateway.settings | {"ORDERWRIGHT_ALLOW_SIMULATED": "payment"})


def test_a_confirmed_copy_needs_neither_live_services_nor_the_settings_file(program, gateway, simulator):
    (program.folder / "production.toml").write_text("return_window_days = 14")
    run_briefly(program, gateway.settings | {"ORDERWRIGHT_CONFIG": "production.toml"})
    assert program.call("resume", "--copy").code == 0
    run_briefly(program, {"ORDERWRIGHT_GATEWAY_URL": simulator.url})
    with program.running("dev", "--workers=1", "--port=0") as dev:
        dev.await_output("processes running")
        dev.stop()


def test_a_simulated_worker_exits_if_its_copy_replaces_the_original(program, gateway, simulator):
    run_briefly(program, gateway.settings)
    assert program.call("resume", "--copy").code == 0
    with program.running("worker", ORDERWRIGHT_GATEWAY_URL=simulator.url, ORDERWRIGHT_LEASE_S="6") as simulated:
        simulated.await_output("registered")
        assert program.call("resume", "--nothing-lost").code == 0
        assert simulated.process.wait(30) == REFUSED


def test_a_live_worker_starts_while_its_gateway_is_down(program, gateway, tmp_path):
    run_briefly(program, gateway.settings)
    gateway.health = None
    with program.running("worker", **gateway.settings):
        program.call("submit", order_file(tmp_path / "orders.jsonl", 1))
        await_that(lambda: gateway.calls, within_s=30)


def test_a_gateway_that_was_down_at_the_start_makes_the_database_live_before_its_first_call(
    program, database, gateway, tmp_path
):
    gateway.health = None
    with program.running("worker", **gateway.settings) as worker:
        worker.await_output("registered")
        assert count(database, "live_since") == 0
        gateway.health = {"mode": "live"}
        program.call("submit", order_file(tmp_path / "orders.jsonl", 1))
        await_that(lambda: gateway.calls, within_s=30)
        assert count(database, "live_since") == 1


def test_a_test_gateway_that_was_down_at_the_start_gets_no_call_from_a_live_database(program, gateway, tmp_path):
    run_briefly(program, gateway.settings)
    gateway.health = None
    with program.running("worker", **gateway.settings) as worker:
        worker.await_output("registered")
        gateway.health = {"mode": "test"}
        program.call("submit", order_file(tmp_path / "orders.jsonl", 1))
        assert worker.process.wait(30) == REFUSED
    assert gateway.calls == []


def test_a_running_simulated_worker_takes_no_order_once_the_database_is_live(
    program, database, gateway, simulator, tmp_path
):
    with program.running("worker", ORDERWRIGHT_GATEWAY_URL=simulator.url) as simulated:
        simulated.await_output("registered")
        run_briefly(program, gateway.settings)
        program.call("submit", order_file(tmp_path / "orders.jsonl", 10))
        assert simulated.process.wait(30) == REFUSED
        assert simulated.has_output("this database is live")
    assert count(database, "events WHERE type <> 'OrderPlaced'") == 0
    assert count(database, "step_runs WHERE state <> 'ready' OR crashes > 0") == 0


def test_a_live_service_needs_a_master_key_and_run_with_the_embedded_database(standalone, gateway):
    assert "`master_key` is required" in refusal(standalone, "run", "--port=0", **gateway.settings)
    assert "`dev` does not run with the live payment service" in refusal(standalone, "dev", **gateway.settings, **KEY)
    run_briefly(standalone, gateway.settings | KEY)
    assert "this database is live" in refusal(standalone, "dev", **KEY)
    assert "non-demo files" in refusal(standalone, "demo", "--data-dir=.orderwright")


def test_the_database_of_the_demo_cannot_become_live(standalone, gateway):
    (standalone.folder / ".orderwright").mkdir()
    (standalone.folder / ".orderwright/demo.lock").touch()
    assert "the next demo deletes" in refusal(standalone, "worker", **gateway.settings, **KEY)


def test_a_service_without_a_mode_does_not_make_a_development_database_live(standalone, gateway):
    gateway.health = {}
    run_briefly(standalone, gateway.settings)
    with standalone.running("dev", "--workers=1", "--port=0") as dev:
        dev.await_output("processes running")
        dev.stop()
