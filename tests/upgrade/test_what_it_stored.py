"""Whatever the first release has stored opens whole in this one, and the program that it gave away still runs."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.program import Program, order_line
from tests.servers.simulator import Simulator
from tests.upgrade.former import FIRST_RELEASE, former_release
from tests.waiting import await_that

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

ABROAD = {
    "name": "Jürgen Łęcki",
    "street": "Weg 1",
    "city": "Köln",
    "country": "DE",
    "region": "NRW",
    "postal_code": "50667",
}
ORDERS = {
    "A-0": {},
    "A-1": {"ship_to": ABROAD, "note": "Ring at the neighbour's", "customer_id": "C-2"},
    "A-2": {
        "shipping_policy": "ship-complete",
        "lines": [{"sku": "NONE", "quantity": 1, "amount": 500, "name": "Tea"}],
    },
}
MOVED = {"events", "stalled"}


@pytest.fixture
def environment(empty_database: str, simulator: Simulator) -> dict[str, str]:
    return {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}


def shown(program: Program) -> dict[str, Any]:
    """All that a person can see of the orders."""
    orders = {order_id: program.call("orders", "show", order_id, "--json").json() for order_id in ORDERS}
    events = [(event["type"], event["actor"]) for order in orders.values() for event in order["events"]]
    details = {order_id: {k: v for k, v in order.items() if k not in MOVED} for order_id, order in orders.items()}
    return {"orders": details, "events": events, "list": program.call("orders", "list", "--json").json()}


def lost(before: Any, now: Any, place: str = "") -> list[str]:
    """Where something is missing, or is another; a later release may say more."""
    if isinstance(before, dict) and isinstance(now, dict):
        return [
            wrong
            for name, value in before.items()
            for wrong in lost(value, now.get(name, "nothing"), f"{place}.{name}")
        ]
    if isinstance(before, list) and isinstance(now, list) and len(before) == len(now):
        return [wrong for n, value in enumerate(before) for wrong in lost(value, now[n], f"{place}[{n}]")]
    return [] if before == now else [f"{place} was {before!r} and is {now!r}"]


def test_orders_events_and_read_models_open_whole(environment: dict[str, str], tmp_path: Path) -> None:
    former, program = former_release(FIRST_RELEASE, tmp_path / "former", environment), Program(tmp_path, environment)
    orders = tmp_path / "orders.jsonl"
    orders.write_bytes(b"\n".join(order_line(int(name[2:]), **more) for name, more in ORDERS.items()))
    former.call("migrate", "up")
    former.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    assert former.call("submit", orders).code == 0
    assert former.call("orders", "hold", "A-1", "--note", "the customer calls back").code == 0
    with former.running("worker"), former.running("projector"):
        await_that(lambda: former.call("orders", "show", "A-0", "--json").json()["outcome"] == "delivered", within_s=60)
        await_that(
            lambda: [row["stage"] for row in former.call("orders", "list", "--json").json()].count("closed") == 1
        )
    before = shown(former)

    assert program.call("migrate", "up").code == 0
    assert lost(before, shown(program)) == []
    assert program.call("replay", "--verify").code == 0
    again = program.call("submit", orders, "--json").json()
    assert (again["already_known"], again["accepted"]) == (len(ORDERS), 0)


def test_the_program_that_it_gave_away_still_submits(database: str, tmp_path: Path) -> None:
    example = tmp_path / "submit_orders.py"
    example.write_bytes(subprocess.check_output(["git", "show", f"{FIRST_RELEASE}:examples/submit_orders.py"]))
    program = Program(tmp_path, {"DATABASE_URL": database})
    for _ in range(2):
        run = subprocess.run(
            [sys.executable, example], env=program.environment, capture_output=True, text=True, timeout=60, check=False
        )
        assert (run.stdout, run.stderr) == ("SHOP-2026-000123\n", "")
    stored = program.call("work", "list", "--json").json()
    assert [run["order_id"] for run in stored] == ["SHOP-2026-000123"]
