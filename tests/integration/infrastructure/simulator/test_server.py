"""The simulator server: durability, shutdown, startup errors, fault injection and request validation."""

import json
import socket
import subprocess
import sys
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest

from orderwright.domain.errors import Transient
from orderwright.domain.outside import LabelBought, PaymentAuthorized, PaymentCaptured
from tests.kit.contracts.gateways import authorization, capture, label
from tests.kit.paths import ROOT
from tests.kit.servers.http_gateways import http_gateways
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

TRANSIENT_FAULTS = (
    *("error_before", "unavailable", "drop_before", "reset"),
    *("error_after", "drop_after", "garbage", "huge"),
)


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "orderwright.infrastructure.simulator", *arguments],
        cwd=ROOT, capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip


def test_simulator_does_not_import_the_gateways_or_their_domain_types() -> None:
    program = """
import sys, orderwright.infrastructure.simulator, orderwright.infrastructure.simulator.__main__
print([name for name in sys.modules if name.endswith(('.domain.outside', '.infrastructure.gateways'))])
"""
    result = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, timeout=60, check=True
    )
    assert result.stdout.strip() == "[]"


def test_acknowledged_captures_survive_sigkill(simulator: Simulator) -> None:
    acknowledged: set[str] = set()
    with closing(http_gateways(simulator.url, threads=8, deadline_s=10)) as gateways:

        def work(thread: int) -> None:
            for number in range(10_000):
                order = f"o-{thread}-{number}"
                try:
                    authorized = gateways.payments.authorize(authorization(order, amount=100))
                    assert isinstance(authorized, PaymentAuthorized)
                    response = gateways.payments.capture(capture(authorized.reference, f"{order}:cap", 100))
                except Transient:
                    return
                assert isinstance(response, PaymentCaptured)
                acknowledged.add(f"{order}:cap")

        with ThreadPoolExecutor(8) as pool:
            futures = [pool.submit(work, thread) for thread in range(8)]
            await_that(lambda: len(acknowledged) > 300)
            simulator.kill()
            for future in futures:
                future.result(30)
    simulator.restart()
    keys = [key for (key,) in simulator.rows("SELECT key FROM captures")]
    assert acknowledged <= set(keys)
    assert len(keys) == len(set(keys))
    assert simulator.summary()["captured"]["EUR"] == 100 * len(keys)


def test_shutdown_finishes_in_flight_calls(simulator: Simulator) -> None:
    simulator.behave(latency={"fixed_ms": 400})
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways, ThreadPoolExecutor(1) as pool:
        response = pool.submit(gateways.payments.authorize, authorization("o-1"))
        await_that(lambda: simulator.rows("SELECT 1 FROM authorizations") != [])
        assert simulator.stop() == 0
        assert isinstance(response.result(10), PaymentAuthorized)


def test_locked_ledger_exits_without_a_traceback(simulator: Simulator) -> None:
    result = run("--ledger", str(simulator.ledger))
    assert result.returncode == 1
    assert "another simulator is running" in result.stderr
    assert "Traceback" not in result.stderr


def test_busy_port_exits_without_a_traceback(simulator: Simulator, tmp_path: Path) -> None:
    result = run("--ledger", str(tmp_path / "other.db"), "--port", str(simulator.port))
    assert result.returncode == 1
    assert "in use" in result.stderr
    assert "Traceback" not in result.stderr


@pytest.mark.parametrize(
    "config", ["{", "[]", '{"reject_share": 2}', '{"unknown": 1}', '{"faults": {"garbage": "yes"}}']
)
def test_invalid_config_exits_without_a_traceback(config: str, tmp_path: Path) -> None:
    result = run("--ledger", str(tmp_path / "ledger.db"), "--config", config)
    assert result.returncode == 2
    assert "--config" in result.stderr
    assert "Traceback" not in result.stderr


def test_config_sets_the_initial_behavior(tmp_path: Path) -> None:
    simulator = Simulator(tmp_path, seed=3, hard_decline_share=0.25, latency={"fixed_ms": 2})
    try:
        assert simulator.rows("SELECT behaviour ->> 'hard_decline_share' FROM controls") == [(0.25,)]
    finally:
        simulator.kill()


def test_behavior_change_is_merged_and_logged(simulator: Simulator) -> None:
    simulator.behave(review_share=0.5)
    behavior = simulator.behave(transit_ms=7)
    assert (behavior["review_share"], behavior["transit_ms"]) == (0.5, 7)
    assert len(simulator.rows("SELECT 1 FROM controls")) == 3


@pytest.mark.parametrize("change", [{"reviewshare": 1}, {"review_share": "much"}, {"faults_of": {"bribe": {}}}])
def test_invalid_behavior_change_is_rejected(shared_simulator: Simulator, change: Any) -> None:
    with pytest.raises(HTTPError) as caught:
        shared_simulator.behave(**change)
    assert caught.value.code == 422
    caught.value.close()


def test_faults_can_target_one_operation_and_are_counted(shared_simulator: Simulator) -> None:
    shared_simulator.behave(faults_of={"capture": {"error_before": 1.0}})
    with closing(http_gateways(shared_simulator.url, threads=1, deadline_s=10)) as gateways:
        authorized = gateways.payments.authorize(authorization("counted"))
        assert isinstance(authorized, PaymentAuthorized)
        with pytest.raises(Transient):
            gateways.payments.capture(capture(authorized.reference, "counted:cap", 1))
    assert shared_simulator.summary()["faults"]["capture.error_before"] == 1


@pytest.mark.parametrize("fault", [*TRANSIENT_FAULTS, "drip"])
def test_faults_are_transient_and_retries_authorize_once(shared_simulator: Simulator, fault: str) -> None:
    shared_simulator.behave(faults={fault: 1.0}, drip_interval_ms=50)
    with closing(http_gateways(shared_simulator.url, threads=1, deadline_s=1.0)) as gateways:
        for _ in range(2):
            with pytest.raises(Transient):
                gateways.payments.authorize(authorization(fault))
        shared_simulator.reset()
        assert isinstance(gateways.payments.authorize(authorization(fault)), PaymentAuthorized)
    assert shared_simulator.rows("SELECT count(*) FROM authorizations WHERE order_id = ?", fault) == [(1,)]
    assert shared_simulator.rows("SELECT attempts FROM requests WHERE key = ?", f"{fault}:auth:1") == [(3,)]


def test_other_amount_fault_changes_only_the_response(shared_simulator: Simulator) -> None:
    shared_simulator.behave(faults={"other_amount": 1.0})
    with closing(http_gateways(shared_simulator.url, threads=1, deadline_s=10)) as gateways:
        authorized = gateways.payments.authorize(authorization("mistaken", amount=1000))
        assert isinstance(authorized, PaymentAuthorized)
        assert authorized.amount.amount == 1001
    assert shared_simulator.rows("SELECT amount FROM authorizations WHERE order_id = 'mistaken'") == [(1000,)]


def test_carrier_returns_an_incompressible_label_file_without_storing_it(simulator: Simulator) -> None:
    simulator.behave(label_bytes=26_000)
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        bought = gateways.carrier.buy_label(label("one"))
        assert gateways.carrier.inquire(label("one")) == bought
    assert isinstance(bought, LabelBought)
    assert bought.document is not None
    assert len(bought.document.content) == 26_000
    assert len(zlib.compress(bought.document.content)) >= 26_000
    assert simulator.rows("SELECT max(length(answer)) < 1000 FROM requests") == [(True,)]


def test_carrier_can_issue_a_duplicate_tracking_number(simulator: Simulator) -> None:
    simulator.behave(same_tracking_share=1.0)
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        one, two = (gateways.carrier.buy_label(label(order_id)) for order_id in ("one", "two"))
        assert isinstance(one, LabelBought)
        assert isinstance(two, LabelBought)
        assert one.tracking == two.tracking
        assert gateways.carrier.inquire(label("two")) == two
    assert simulator.rows("SELECT count(*) FROM labels") == [(1,)]


def test_rates_report_calls_per_operation_and_second(simulator: Simulator) -> None:
    simulator.behave(faults_of={"authorize": {"unavailable": 1.0}})
    with closing(http_gateways(simulator.url, threads=1, deadline_s=10)) as gateways:
        for _ in range(3):
            with pytest.raises(Transient):
                gateways.payments.authorize(authorization("rated"))
        gateways.payments.inquire(authorization("rated"))
    rates = simulator.rates()
    count = {
        name: (sum(row["calls"] for row in rates if row["operation"] == name)) for name in ("authorize", "inquire")
    }
    assert count == {"authorize": 3, "inquire": 1}
    assert sum(row["spoiled"] for row in rates) == 3
    assert all(row["second"] > 1_700_000_000 for row in rates)


def test_pipelined_requests_are_served_in_order(shared_simulator: Simulator) -> None:
    shared_simulator.behave(latency_of={"inquire": {"fixed_ms": 30}})
    requests = (
        b"GET /payments/operations/nobody HTTP/1.1\r\nhost: x\r\n\r\n"
        b"GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n"
    )
    responses = send_raw(shared_simulator, requests)
    assert responses.index(b"unknown_key") < responses.index(b'"ok"')


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (b"nonsense\r\n\r\n", b"400"),
        (b"GET /" + b"x" * 40_000 + b" HTTP/1.1\r\n\r\n", b"400"),
        (b"POST /payments/voids HTTP/1.1\r\nhost: x\r\ncontent-length: 90000\r\n\r\n" + b"x" * 90_000, b"400"),
        (b"GET /nowhere HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", b"404"),
        (b"GET /payments/voids HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", b"405"),
        (b"DELETE /control HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", b"405"),
    ],
)
def test_invalid_http_request_is_rejected(shared_simulator: Simulator, request_: bytes, status: bytes) -> None:
    assert send_raw(shared_simulator, request_).split(b" ")[1] == status


VOID = {"authorization": "auth_1"}


@pytest.mark.parametrize(
    ("body", "headers", "status", "error"),
    [
        (VOID, {"idempotency-key": ""}, 400, "bad_key"),
        (VOID, {"idempotency-key": "a b"}, 400, "bad_key"),
        (VOID, {"content-type": "text/plain"}, 415, "not_json"),
        ("{", {}, 400, "invalid_json"),
        ("\ud800", {}, 400, "invalid_json"),
        ([VOID], {}, 422, "invalid"),
        ({}, {}, 422, "invalid"),
        ({**VOID, "more": 1}, {}, 422, "invalid"),
        ({"authorization": 7}, {}, 422, "invalid"),
        ({"authorization": "x" * 201}, {}, 422, "invalid"),
    ],
)
def test_invalid_body_or_header_returns_a_specific_error(
    shared_simulator: Simulator, body: Any, headers: dict[str, str], status: int, error: str
) -> None:
    data = body.encode("utf-8", "surrogatepass") if isinstance(body, str) else json.dumps(body).encode()
    fields = {"idempotency-key": "k", "content-type": "application/json", "content-length": str(len(data)), **headers}
    head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    request = f"POST /payments/voids HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{head}\r\n".encode() + data
    response_head, _, response_body = send_raw(shared_simulator, request).partition(b"\r\n\r\n")
    assert int(response_head.split(b" ")[1]) == status
    assert json.loads(response_body)["error"] == error


def send_raw(simulator: Simulator, request: bytes) -> bytes:
    """Send raw bytes and read until the simulator closes the connection."""
    with socket.create_connection(("127.0.0.1", simulator.port), timeout=10) as sock:
        with suppress(ConnectionError):  # the simulator may respond and close before the request is complete
            sock.sendall(request)
        return b"".join(iter(lambda: _receive(sock), b""))


def _receive(sock: socket.socket) -> bytes:
    try:
        return sock.recv(65_536)
    except ConnectionResetError:
        return b""
