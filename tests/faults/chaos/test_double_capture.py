"""No order is charged twice when workers crash between the gateway's response and the commit.

With a new idempotency key per attempt, every crash would cause a duplicate capture.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg

from orderwright.domain.process.core.jobs import Step
from tests.kit.deployment.processes import CommandLine, Role, Supervisor, environment_of
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.orders import BOSTON, order_document
from tests.kit.servers.postgres import ACCEPT_DATA_LOSS_ENV
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that

ORDERS = 300
KILLS = 10
SETTINGS = {
    "ORDERWRIGHT_IN_FLIGHT": "16",
    "ORDERWRIGHT_BATCH": "16",
    "ORDERWRIGHT_SWEEP_S": "0.2",
    "ORDERWRIGHT_LOG_FORMAT": "json",
    **ACCEPT_DATA_LOSS_ENV,
    **MASTER_KEY_ENV,
}
CRASH_ENV = {"ORDERWRIGHT_TEST_MODE": "1", "ORDERWRIGHT_FAILPOINTS": "after_call_before_commit:kill@28"}
OTHER_STEPS = ",".join(sorted({step.value for step in Step} - {"capture"}))
HEALTHY_WORKER = ["worker", "--steps", OTHER_STEPS]


def test_crashes_between_response_and_commit_never_capture_twice(
    tmp_path: Path, simulator: Simulator, database: str
) -> None:
    environment = environment_of(
        tmp_path, {**SETTINGS, "DATABASE_URL": database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    )
    command_line = CommandLine(environment, tmp_path)
    receive = ["stock", "receive", "MAIN", "TEA", str(ORDERS), "--delivery", "D-1"]
    assert command_line.run(*receive) == command_line.run("submit", str(_orders(tmp_path))) == 0
    with _roles(tmp_path, environment) as supervisor:
        await_that(lambda: _captures(simulator)[1] >= ORDERS, within_s=100)
        assert supervisor.restarts >= KILLS
        await_that(lambda: _all_captures_recorded(database), within_s=60)
    captures, orders = _captures(simulator)
    assert captures == orders == ORDERS


@contextmanager
def _roles(directory: Path, environment: dict[str, str]) -> Iterator[Supervisor]:
    """Run two capture workers that keep crashing, one worker for the other steps, and a relay."""
    crashing = [["worker", "--steps", "capture", "--name", f"crashing-{number}"] for number in (1, 2)]
    roles = [Role(command[-1], command, {**environment, **CRASH_ENV}, directory) for command in crashing]
    roles += [
        Role(name, command, environment, directory)
        for name, command in (("relay", ["relay"]), ("rest", HEALTHY_WORKER))
    ]
    for role in roles:
        role.start()
    supervisor = Supervisor(lambda: roles)
    try:
        yield supervisor
    finally:
        supervisor.close()
        for role in roles:
            role.kill()


def _all_captures_recorded(database: str) -> bool:
    with psycopg.connect(database) as connection:
        row = connection.execute("SELECT count(*) FROM events WHERE type = 'Captured'").fetchone()
    return row == (ORDERS,)


def _orders(directory: Path) -> Path:
    file = directory / "orders.jsonl"
    file.write_text("".join(json.dumps(_order(number)) + "\n" for number in range(ORDERS)), encoding="utf-8")
    return file


def _order(number: int) -> dict[str, object]:
    tea = {"sku": "TEA", "quantity": 1, "amount": 500, "name": "Tea"}
    return order_document(
        f"A-{number:03}",
        tea,
        shipping=490,
        customer_id="C-1",
        ship_to=BOSTON,
        token="tok_1",
        shipping_policy="ship-complete",
    )


def _captures(simulator: Simulator) -> tuple[int, int]:
    """Return the number of captures and of distinct captured orders in the gateway's ledger."""
    ((captures, orders),) = simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures")
    return captures, orders
