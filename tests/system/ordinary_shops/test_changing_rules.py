"""A shop adds, moves and removes business rules and custom steps, while its workers have different settings."""

import json
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest
from typer.testing import CliRunner

from orderwright import CustomStep
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process.core.attention_item import Kind
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.cli.exit_codes import REFUSED, USAGE
from orderwright.entrypoints.cli.registry import app
from tests.kit.docs.page import Page
from tests.kit.orders import order_document
from tests.system.ordinary_shops.installation import SINGLE_THREAD_SETTINGS

REMOVE = Page("docs/operations/deploy-a-step.md").blocks("sh")[-1].removeprefix("orderwright ")
APPROVAL = CustomStep("approval", before="authorize", timeout=timedelta(days=2))
HOLD = {"hold_rule": f"{__name__}:hold"}
STEP = {"custom_steps": [f"{__name__}:APPROVAL"]}
RANK = {"warehouse_rule": f"{__name__}:rank"}
CHANGES = {  # the settings, and the query that counts the orders to which they were applied
    "hold_rule": (HOLD, "type = 'HoldPlaced'"),
    "step:approval": (STEP, "type = 'CustomStepsPlanned'"),
    "warehouse_rule": (RANK, "type = 'FulfillmentCreated' AND data ->> 'warehouse' = 'SOUTH'"),
}


def hold(_order):
    return "Inspect"


def moved_hold(_order):
    return "Inspect"


def rank(_order, _warehouses):
    return ["SOUTH"]


class Team:
    """Starts and stops single workers. No time passes unless a test waits."""

    def __init__(self, shop, stack):
        self.shop = shop
        self.stack = stack
        self.orders = 0

    def start(self, settings, steps=tuple(Step)):
        runtime = self.stack.enter_context(Runtime(load(SINGLE_THREAD_SETTINGS | settings)[0]))
        worker = processes.step_worker(runtime, steps).worker
        self.stack.callback(worker.calls.close)
        self.shop.workers.append(worker)
        worker.loop.run_once()
        worker._report_registration()
        self.shop.work()
        return worker

    def stop(self, worker):
        worker.lease.release()
        self.shop.workers.remove(worker)

    def submit(self, count):
        numbers = range(self.orders, self.orders + count)
        self.orders += count
        cup = {"sku": "CUP", "quantity": 1, "amount": 995}
        Path("orders.jsonl").write_text("\n".join(json.dumps(order_document(f"A-{n}", cup)) for n in numbers))
        self.shop.run("submit orders.jsonl")

    def query(self, text):
        with psycopg.connect(self.shop.database_url) as connection:
            return connection.execute(text).fetchall()

    def count(self, condition):
        return self.query(f"SELECT count(*) FROM events WHERE {condition}")[0][0]

    def parcels(self):
        return self.count("type = 'FulfillmentCreated'")

    def state(self):
        findings = json.loads(CliRunner().invoke(app, ["doctor", "--json"]).stdout)
        return next((row["state"] for row in findings if row["check"] == "steps and rules"), None)

    def await_poll(self):
        """Let each worker's sweep interval end."""
        for worker in self.shop.workers:
            worker.loop._code_read_at = float("-inf")
        self.shop.work()


@pytest.fixture
def team(shop, simulator):
    shop.init(
        f"--payment-service {simulator.url} --carrier-service manual --warehouse-service manual --risk-service none "
        "--mail-service none"
    )
    shop.configure('warehouses = "NORTH:NO;SOUTH:DE"')
    shop.start()
    for warehouse in ("NORTH", "SOUTH"):
        shop.run(f"stock receive {warehouse} CUP 100 --delivery d1")
    shop.workers[0]._report_registration()
    with ExitStack() as stack:
        yield Team(shop, stack)


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("name", CHANGES)
def test_a_running_worker_leaves_every_order_to_the_new_worker_that_has_the_rule(team, name):
    settings, applied = CHANGES[name]
    [old] = team.shop.workers
    team.start(settings)
    team.submit(30)
    assert team.count(applied) == 30
    assert team.query("SELECT FROM dead_letters") == []
    assert team.state() == "fail"
    team.stop(old)
    assert team.state() == "ok"


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("name", CHANGES)
def test_orders_wait_with_all_their_attempts_until_a_worker_with_the_rule_returns(team, name):
    settings, applied = CHANGES[name]
    team.stop(team.start(settings))
    team.submit(2)
    team.shop.start()  # a worker that starts alone
    team.submit(2)
    waiting = "SELECT state, attempts, crashes FROM step_runs WHERE step IN ('risk', 'allocate')"
    assert (team.parcels(), team.query(waiting)) == (0, [("ready", 0, 0)] * 4)
    team.start(settings)
    assert team.count(applied) == 4


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("name", CHANGES)
def test_a_waiting_order_and_home_name_what_a_rollback_has_removed(team, name):
    new = team.start(CHANGES[name][0])
    assert team.shop.open_items() == []  # during the deploy, one worker has it
    team.stop(new)
    team.submit(1)
    team.shop.wait(minutes=10)
    remedy = f"orderwright rules remove {name}"
    assert [(item.kind, item.key) for item in team.shop.open_items()] == [(Kind.MISSING_CODE, name)]
    assert remedy in team.shop.run("orders show A-0")
    browser = team.shop.dashboard()
    assert remedy in browser.get("/order/A-0").text
    assert remedy in browser.get("/attention").text
    team.shop.run(f"rules remove {name} --yes")
    team.await_poll()
    assert (team.shop.open_items(), team.parcels()) == ([], 1)


def test_a_rollback_needs_the_manuals_command_and_no_further_restart(team):
    new = team.start(HOLD | STEP)
    team.shop.run(REMOVE, code=REFUSED)
    team.stop(new)
    team.submit(2)
    team.shop.run(REMOVE.replace("--yes", "--dry-run"))
    team.shop.run(REMOVE.replace("--yes", ""), code=USAGE)
    team.shop.run(f"{REMOVE} step:unknown", code=REFUSED)
    team.await_poll()
    assert (team.parcels(), team.state()) == (0, "fail")
    team.shop.run(REMOVE)
    team.await_poll()
    assert (team.parcels(), team.state()) == (2, None)


def test_a_rule_can_move_to_another_function(team):
    team.stop(team.shop.workers[0])
    team.stop(team.start(HOLD))
    team.start({"hold_rule": f"{__name__}:moved_hold"})
    team.submit(1)
    assert (team.count("type = 'HoldPlaced'"), team.state()) == (1, "ok")


def test_a_worker_needs_only_the_rules_of_its_own_steps(team):
    team.stop(team.shop.workers[0])
    team.start(RANK, [Step.AUTHORIZE, Step.ALLOCATE])
    team.start({}, [Step.RISK])
    team.submit(2)
    assert (team.count(CHANGES["warehouse_rule"][1]), team.state()) == (2, "ok")


def test_a_new_lease_records_the_names_that_a_restore_has_lost(team):
    new = team.start(HOLD)
    team.query("DELETE FROM shop_code RETURNING name")
    team.query(f"UPDATE holders SET expires_at = '-infinity' WHERE id = {new.lease.current.id} RETURNING id")
    new.lease.renew()
    team.shop.work()
    team.submit(4)
    assert team.count("type = 'HoldPlaced'") == 4


def test_a_process_without_the_warehouse_rule_moves_no_parcel(team):
    team.stop(team.shop.workers[0])
    worker = team.start(RANK)
    team.submit(1)
    move = "parcels move A-0 NORTH"
    team.shop.run(move, code=REFUSED)
    team.stop(worker)
    team.shop.run("rules remove warehouse_rule --yes")
    team.shop.run(move)


@pytest.mark.parametrize("name", ["step:approval", "warehouse_rule"])
def test_recover_refuses_to_run_without_a_rule_or_step_that_it_would_skip(team, name):
    team.stop(team.start(CHANGES[name][0]))
    refused = CliRunner().invoke(app, ["recover", "--yes"])
    assert f"rules remove {name}" in refused.stderr
    assert team.query("SELECT at FROM restores") == []


def test_dev_keeps_the_record_of_a_database_that_it_does_not_own(team):
    team.stop(team.start(HOLD))
    with Runtime(load()[0]) as runtime:
        runtime.maintenance.remove_unused_shop_code()
    assert team.query("SELECT name FROM shop_code ORDER BY name") == [("hold_rule",), ("settings_file",)]
