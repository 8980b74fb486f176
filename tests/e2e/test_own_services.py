"""The examples of services of one's own carry orders to their end, and keep the promises that are asked of anybody."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from tests.e2e.program import ROOT, Program
from tests.e2e.test_set_right import order, place, receive
from tests.servers.ports import lasting_port
from tests.servers.postbox import postbox
from tests.servers.simulator import Simulator
from tests.waiting import await_that

pytestmark = pytest.mark.e2e

EXAMPLES = ROOT / "examples"
TOKEN = "shared with the warehouse"


def ask(url: str, body: bytes | None = None, *, token: str = TOKEN) -> Any:
    with urlopen(Request(url, body, {"Authorization": f"Bearer {token}"}), timeout=10) as answer:
        return json.load(answer)


def is_there(url: str) -> bool:
    try:
        return bool(ask(url))
    except OSError:
        return False


@contextmanager
def warehouse(program: Program, mode: str, **environment: str) -> Iterator[str]:
    """The example as a process; returns its address."""
    port = lasting_port()
    with (program.folder / f"warehouse-{mode}.log").open("ab") as log:
        process = subprocess.Popen(
            [sys.executable, EXAMPLES / "warehouse_service.py", str(port), mode],
            cwd=program.folder,
            env={**program.environment, "ORDERWRIGHT_SERVICE_TOKEN": TOKEN, **environment},
            stdout=log,
            stderr=log,
        )
    try:
        await_that(lambda: is_there(f"http://127.0.0.1:{port}/healthz") or process.poll() is not None)
        yield f"http://127.0.0.1:{port}"
    finally:
        process.kill()
        process.wait(20)


def broken(program: Program, *arguments: str, **environment: str) -> dict[str, list[str]]:
    """What the check finds, by state, but for what is well."""
    ended = program.call("services", "check", *arguments, "--json", **environment)
    found: dict[str, list[str]] = {}
    for one in ended.json():
        found.setdefault(one["state"], []).append(one["promise"])
    assert found.pop("ok")
    assert ended.code == (1 if "fail" in found else 0)
    return found


def test_a_warehouse_over_http_sends_what_its_people_scan(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    hooks = lasting_port()
    knows = {"ORDERWRIGHT_SERVICE_TOKEN": TOKEN}
    with (
        warehouse(program, "live", HOOK=f"http://127.0.0.1:{hooks}/webhooks/services") as url,
        program.running("web", "--serve", "hooks", "--port", str(hooks), **knows),
        program.running("worker", "--gateway-url", simulator.url, ORDERWRIGHT_WAREHOUSE_SERVICE=url, **knows),
    ):
        place(program, tmp_path, 1)
        await_that(lambda: ask(f"{url}/slips")["to_pick"])
        [(reference, slip)] = ask(f"{url}/slips")["to_pick"].items()
        assert [(one["sku"], one["quantity"]) for one in slip["units"]] == [("TEA", 3), ("CUP", 1)]
        await_that(lambda: listens(hooks))
        ask(f"{url}/scans/{reference}", b"")
        await_that(lambda: order(program)["outcome"] == "delivered")
        doctor = {one["check"]: one for one in program.call("doctor", "--json", **knows).json()}
        assert "1 in the last day" in doctor["hints"]["why"]
    assert simulator.summary()["captured"] == {"EUR": 1500}


def listens(port: int) -> bool:
    """Whether the role `web` listens."""
    try:
        with urlopen(f"http://127.0.0.1:{port}/healthz", timeout=10) as answer:
            return bool(answer.read())
    except OSError:
        return False


def test_the_warehouse_keeps_its_promises_and_knows_who_asks(program: Program) -> None:
    with warehouse(program, "test") as url:
        assert broken(program, "warehouse", url, ORDERWRIGHT_SERVICE_TOKEN=TOKEN) == {}
        with pytest.raises(HTTPError, match="401"):
            ask(f"{url}/slips", token="somebody else's")
        stranger = program.call("services", "check", "warehouse", url, ORDERWRIGHT_SERVICE_TOKEN="another one")
        assert (stranger.code, stranger.out) == (3, "")
        assert "rejected the token" in stranger.err
        doctor = program.call("doctor", "--json", ORDERWRIGHT_WAREHOUSE_SERVICE=url, ORDERWRIGHT_SERVICE_TOKEN=TOKEN)
        [service] = [one for one in doctor.json() if one["check"] == "warehouse service"]
        assert (service["state"], "test mode" in service["why"]) == ("ok", True)


def test_gift_cards_pay_for_an_order(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    books = {"GIFT_CARDS": str(tmp_path / "live.db"), "PYTHONPATH": f"{ROOT / 'src'}:{EXAMPLES}"}
    issue(program, "CARD-1", 2000, **books)
    ours = {**books, "ORDERWRIGHT_PAYMENT_SERVICE": "gift_cards:gateway"}
    with program.running("worker", "--gateway-url", simulator.url, **ours):
        place(program, tmp_path, 1, payment={"token": "CARD-1"})
        await_that(lambda: order(program)["outcome"] == "delivered")
        place(program, tmp_path, 2, payment={"token": "CARD-1"})
        await_that(lambda: order(program, "A-2")["holds"])
        refund = ("payments", "refund", "A-1", "--all")
        assert program.call(*refund).code == 0
        await_that(lambda: order(program)["payment"] == "refunded")
    assert simulator.summary()["captured"] == {}
    live = program.call("services", "check", "payment", **ours)
    assert (live.code, "live mode" in live.err) == (3, True)


def test_gift_cards_keep_their_promises(program: Program, tmp_path: Path) -> None:
    books = {"GIFT_CARDS": str(tmp_path / "test.db"), "PYTHONPATH": f"{ROOT / 'src'}:{EXAMPLES}"}
    issue(program, "CARD-1", 100_000, **books)
    cards = ("payment", "gift_cards:gateway", "--token", "CARD-1")
    assert broken(program, *cards, "--declined", "nobody's", **books) == {
        "skip": ["Requests with an invalid token are rejected"]
    }


def test_letters_are_sent_to_whom_the_check_names_and_only_if_that_is_meant(program: Program) -> None:
    with postbox() as box:
        ours = {
            "ORDERWRIGHT_MAIL_FROM": "Shop <orders@shop.example>",
            "ORDERWRIGHT_MAIL_SERVICE": f"smtp://127.0.0.1:{box.port}",
        }
        assert "pass --sandbox" in program.call("services", "check", "mail", **ours).err
        assert not box.taken
        found = broken(program, "mail", "--sandbox", "--email", "me@shop.example", **ours)
        assert found == {"skip": ["Requests with an invalid token are rejected"]}
        assert set(box.recipients) == {"me@shop.example"}


def issue(program: Program, card: str, balance: int, **environment: str) -> None:
    subprocess.run(
        [sys.executable, EXAMPLES / "gift_cards.py", card, str(balance), "EUR"],
        env={**program.environment, **environment},
        timeout=60,
        check=True,
    )
