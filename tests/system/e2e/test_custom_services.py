"""The example custom services process orders and pass the conformance checks."""

import json
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from tests.kit.paths import ROOT
from tests.kit.program import Program
from tests.kit.servers.ports import reserve_port
from tests.kit.servers.simulator import Simulator
from tests.kit.servers.smtp import SHIP_FROM
from tests.kit.servers.smtp import smtp_server as postbox
from tests.kit.waiting import await_that
from tests.system.e2e.order_commands import order, place, receive

EXAMPLES = ROOT / "examples"
TOKEN = "shared with the warehouse"
BOX_CHECKS = ["The status of a pick lists every box that has left", "A cancellation lists the boxes that had left"]


def request_json(url: str, body: bytes | None = None, *, token: str = TOKEN) -> Any:
    with urlopen(Request(url, body, {"Authorization": f"Bearer {token}"}), timeout=10) as response:
        return json.load(response)


def is_reachable(url: str) -> bool:
    try:
        return bool(request_json(url))
    except OSError:
        return False


@contextmanager
def warehouse(program: Program, mode: str, **environment: str) -> Iterator[str]:
    """Run the example warehouse service and yield its URL."""
    port = reserve_port()
    with (program.folder / f"warehouse-{mode}.log").open("ab") as log:
        process = subprocess.Popen(
            [sys.executable, EXAMPLES / "warehouse_service.py", str(port), mode],
            cwd=program.folder,
            env={**program.environment, "ORDERWRIGHT_SERVICE_TOKEN": TOKEN, **environment},
            stdout=log,
            stderr=log,
        )
    try:
        await_that(lambda: is_reachable(f"http://127.0.0.1:{port}/healthz") or process.poll() is not None)
        yield f"http://127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait(20)


def conformance_issues(program: Program, *arguments: str, **environment: str) -> dict[str, list[str]]:
    """Run `services check` and return the checks that did not pass, by state."""
    result = program.call("services", "check", *arguments, "--json", **environment)
    issues: dict[str, list[str]] = {}
    for entry in result.json():
        issues.setdefault(entry["state"], []).append(entry["promise"])
    assert issues.pop("ok")
    assert result.code == (1 if "fail" in issues else 0)
    return issues


def test_example_warehouse_ships_a_scanned_parcel(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    webhook_port = reserve_port()
    token_env = {"ORDERWRIGHT_SERVICE_TOKEN": TOKEN}
    with (
        warehouse(program, "test", HOOK=f"http://127.0.0.1:{webhook_port}/webhooks/services") as url,
        program.running("web", "--serve", "webhooks", "--port", str(webhook_port), **token_env),
        program.running("worker", "--gateway-url", simulator.url, ORDERWRIGHT_WAREHOUSE_SERVICE=url, **token_env),
    ):
        place(program, tmp_path, 1)
        await_that(lambda: request_json(f"{url}/slips")["to_pick"])
        [(reference, slip)] = request_json(f"{url}/slips")["to_pick"].items()
        assert [(entry["sku"], entry["quantity"]) for entry in slip["units"]] == [("TEA", 3), ("CUP", 1)]
        await_that(lambda: is_listening(webhook_port))
        request_json(f"{url}/scans/{reference}", b"")
        await_that(lambda: order(program)["outcome"] == "delivered")
        doctor = {entry["check"]: entry for entry in program.call("doctor", "--json", **token_env).json()}
        assert "1 webhook(s) received in the last day" in doctor["incoming webhooks"]["why"]
    assert simulator.summary()["captured"] == {"EUR": 1500}


def open_pick(url: str) -> tuple[str, Any]:
    """Wait for the example's only open pick, and return its reference and request."""
    await_that(lambda: request_json(f"{url}/slips")["to_pick"])
    [(reference, slip)] = request_json(f"{url}/slips")["to_pick"].items()
    return reference, slip


def staff(url: str, **body: object) -> Any:
    return request_json(url, json.dumps(body).encode())


@pytest.mark.parametrize("result", ["rejected", "on_hold"])
def test_example_warehouse_stops_a_pick_after_a_box_and_later_ships_the_rest(
    program: Program, simulator: Simulator, tmp_path: Path, result: str
) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    with (
        warehouse(program, "test") as url,
        program.running(
            *("worker", "--gateway-url", simulator.url),
            ORDERWRIGHT_WAREHOUSE_SERVICE=url,
            ORDERWRIGHT_SERVICE_TOKEN=TOKEN,
        ),
    ):
        place(program, tmp_path, 1, order_id="#2027/é 1")
        reference, slip = open_pick(url)
        assert slip["order_id"] == "#2027/é 1"
        staff(f"{url}/scans/{reference}", units=[{"sku": "CUP", "quantity": 1}], tracking="T-wrong", carrier="UPS")
        staff(f"{url}/labels/{reference}", id="1", tracking="T-1")
        staff(f"{url}/stops/{reference}", result=result, reason="damaged")
        assert request_json(f"{url}/warehouse/picks/{reference}")["boxes"][0]["tracking"] == "T-1"
        await_that(lambda: order(program, "#2027/é 1")["holds"] and simulator.summary()["captured"] == {"EUR": 500})
        assert program.call("orders", "release", "#2027/é 1").code == 0
        reference, slip = open_pick(url)
        assert [(entry["sku"], entry["quantity"]) for entry in slip["units"]] == [("TEA", 3)]
        staff(f"{url}/scans/{reference}")
        await_that(lambda: simulator.summary()["captured"] == {"EUR": 1500})


def test_example_warehouse_counts_its_stock_before_orderwright_learns_of_a_box(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 100)
    receive(program, "CUP", 1)
    port = reserve_port()
    api_token = program.call("tokens", "create", "warehouse", "--scope", "warehouse").out.strip()
    with (
        warehouse(program, "test", API=f"http://127.0.0.1:{port}/api/v1", API_TOKEN=api_token) as url,
        program.running("web", "--serve", "api", "--port", str(port)),
    ):
        settings = {"ORDERWRIGHT_WAREHOUSE_SERVICE": url, "ORDERWRIGHT_SERVICE_TOKEN": TOKEN}
        with program.running("worker", "--gateway-url", simulator.url, **settings) as worker:
            place(program, tmp_path, 1)
            reference, _ = open_pick(url)
            await_that(lambda: "PickAccepted" in {event["type"] for event in order(program)["events"]})
            worker.stop()
        staff(f"{url}/scans/{reference}")
        await_that(lambda: is_listening(port))
        staff(f"{url}/counts/TEA", warehouse="MAIN", quantity=97, confirm=True)
        with program.running("worker", "--gateway-url", simulator.url, **settings):
            await_that(lambda: order(program)["outcome"] == "delivered")
    (tmp_path / "count.csv").write_text("warehouse,sku,on_hand\nMAIN,TEA,97\nMAIN,CUP,0\n", encoding="utf-8")
    assert program.call("reconcile", "--count", "count.csv", "--json").json() == []


def is_listening(port: int) -> bool:
    """Return whether the web process responds to its health check."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/healthz", timeout=10) as response:
            return bool(response.read())
    except OSError:
        return False


def test_example_warehouse_conforms_and_requires_its_token(program: Program) -> None:
    with warehouse(program, "test") as url:
        ship = shlex.join([sys.executable, str(EXAMPLES / "warehouse_service.py"), url.rpartition(":")[2], "ship"])
        check = partial(conformance_issues, program, "warehouse", url, ORDERWRIGHT_SERVICE_TOKEN=TOKEN)
        assert check("--ship-command", ship, "--sku", "#CUP 1") == {}
        assert check() == {"skip": BOX_CHECKS}
        assert check("--ship-command", "true", "--timeout", "0.2") == {"fail": BOX_CHECKS}
        broken = program.call(
            "services", "check", "warehouse", url, "--ship-command", "false", ORDERWRIGHT_SERVICE_TOKEN=TOKEN
        )
        assert (broken.code, "--ship-command failed" in broken.err) == (3, True)
        with pytest.raises(HTTPError, match="401") as rejected:
            request_json(f"{url}/slips", token="somebody else's")
        rejected.value.close()
        unauthorized = program.call("services", "check", "warehouse", url, ORDERWRIGHT_SERVICE_TOKEN="another one")
        assert (unauthorized.code, unauthorized.out) == (3, "")
        assert "rejected the token" in unauthorized.err
        doctor = program.call("doctor", "--json", ORDERWRIGHT_WAREHOUSE_SERVICE=url, ORDERWRIGHT_SERVICE_TOKEN=TOKEN)
        [service] = [entry for entry in doctor.json() if entry["check"] == "warehouse service"]
        assert (service["state"], "test mode" in service["why"]) == ("ok", True)


def test_gift_cards_pay_for_an_order(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    card_env = {"GIFT_CARDS": str(tmp_path / "live.db"), "PYTHONPATH": f"{ROOT / 'src'}:{EXAMPLES}"}
    issue(program, "CARD-1", 2000, **card_env)
    service_env = {**card_env, "ORDERWRIGHT_PAYMENT_SERVICE": "gift_cards:gateway"}
    with program.running(
        "worker", "--gateway-url", simulator.url, ORDERWRIGHT_ALLOW_SIMULATED="carrier", **service_env
    ):
        place(program, tmp_path, 1, payment={"token": "CARD-1"})
        await_that(lambda: order(program)["outcome"] == "delivered")
        place(program, tmp_path, 2, payment={"token": "CARD-1"})
        await_that(lambda: order(program, "A-2")["holds"])
        refund = ("payments", "refund", "A-1", "--all")
        assert program.call(*refund).code == 0
        await_that(lambda: order(program)["payment"] == "refunded")
    assert simulator.summary()["captured"] == {}
    live = program.call("services", "check", "payment", **service_env)
    assert (live.code, "live mode" in live.err) == (3, True)


def test_gift_card_example_passes_the_conformance_checks(program: Program, tmp_path: Path) -> None:
    card_env = {"GIFT_CARDS": str(tmp_path / "test.db"), "PYTHONPATH": f"{ROOT / 'src'}:{EXAMPLES}"}
    issue(program, "CARD-1", 100_000, **card_env)
    cards = ("payment", "gift_cards:gateway", "--token", "CARD-1")
    assert conformance_issues(program, *cards, "--declined", "nobody's", **card_env) == {
        "skip": ["Requests with an invalid token are rejected"]
    }


def test_mail_check_requires_sandbox_and_emails_only_the_given_address(program: Program) -> None:
    with postbox() as smtp_server:
        service_env = {
            "ORDERWRIGHT_MAIL_FROM": "Shop <orders@shop.example>",
            "ORDERWRIGHT_SHIP_FROM": SHIP_FROM,
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{smtp_server.port}",
        }
        assert "pass --sandbox" in program.call("services", "check", "mail", **service_env).err
        assert not smtp_server.messages
        issues = conformance_issues(program, "mail", "--sandbox", "--email", "me@shop.example", **service_env)
        assert issues == {"skip": ["Requests with an invalid token are rejected"]}
        assert set(smtp_server.recipients) == {"me@shop.example"}


def issue(program: Program, card: str, balance: int, **environment: str) -> None:
    subprocess.run(
        [sys.executable, EXAMPLES / "gift_cards.py", card, str(balance), "EUR"],
        env={**program.environment, **environment},
        timeout=60,
        check=True,
    )
