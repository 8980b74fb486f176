"""A damaged order has one item, which ends with the repair that the runbook describes."""

import os
import subprocess
from contextlib import closing

import pytest

from orderwright import commands
from orderwright.application.back_office.orders.commands import AddComment
from orderwright.infrastructure.postgres.projections import PostgresProjector, verify
from tests.kit.docs.page import Page
from tests.kit.postgres.projections import catch_up, damaged_events, execute
from tests.kit.shop.pipeline import drive

EXPORT, WRITE_BACK = Page("docs/operations/runbook.md").shell_blocks_under("Repair a damaged order")
PLACED = "stream = 'order-bad' AND version = 1"


def listed(operator):
    return sorted(f"{item.order_id} {item.kind}" for item in operator.items())


def fail_jobs(shop, order_id):
    shop.wake(shop.worker(), order_id)
    drive(shop, lambda: bool(shop.store.dead_letters()))


@pytest.mark.parametrize(
    ("change", "condition"),
    [("data = '{}'", PLACED), ("meta = '[]'", PLACED), ("data = '[]'", "stream = 'process-bad'")],
)
def test_damage_that_a_worker_finds_is_one_item_until_the_repair(operator, shop, change, condition):
    shop.place("bad")
    shop.handler.execute(AddComment("bad", note="Hello"), actor="test")
    assert listed(operator) == []
    with damaged_events(operator.database, change, condition):
        fail_jobs(shop, "bad")
        [item] = operator.items()
        assert (item.order_id, item.kind) == ("bad", "damaged_order")
        assert "event at position" in item.problem
        assert operator.alerts() == {"damaged orders"}
        assert "bad" in operator.run("orders list --stuck").stdout
    assert listed(operator) == ["bad dead_letter"]
    assert verify(operator.database) == []


def test_a_replay_names_the_order_whose_item_replaces_its_others(operator):
    for order_id in ("bad", "good"):
        operator.place(order_id)
        operator.run(f"orders hold {order_id} --reason OTHER")
    assert listed(operator) == ["bad hold", "good hold"]
    with damaged_events(operator.database, "data = '{}'", PLACED):
        assert "order bad cannot be read" in operator.run("replay", 4).output
        assert listed(operator) == ["bad damaged_order", "good hold"]
        assert "order bad cannot be read" in operator.run("doctor --json", 1).stdout
    assert listed(operator) == ["bad hold", "good hold"]
    operator.run("replay --verify")


def test_a_repaired_order_does_not_bring_back_the_earlier_items_of_its_replacement(operator, shop):
    shop.receive("cup", 5)
    shop.place("bad")
    drive(shop, lambda: shop.closed("bad"), shop.worker(), wake_ready_jobs=True)
    shop.handler.execute(commands.ResolveParcel("bad", problem="damaged", resolution="replace"), actor="test")
    catch_up(operator.database)
    shop.handler.execute(AddComment("bad", note="Hello"), actor="test")
    [(position,)] = execute(operator.database, "SELECT max(position) FROM events")
    with closing(PostgresProjector(operator.database)) as projector:
        with damaged_events(operator.database, "data = '[]'", f"position = {position}"):
            projector.advance()
        operator.run("orders hold bad-R1 --reason OTHER")
        projector.advance()
    assert listed(operator) == ["bad-R1 hold"]


@pytest.mark.parametrize(
    "damage",
    [
        f"UPDATE events SET data = '{{}}' WHERE {PLACED}",
        "UPDATE person_keys SET wrapped = wrapped || 'x' WHERE owner <> 'index'",
    ],
)
def test_the_order_completes_after_the_repair_in_the_runbook(operator, shop, tmp_path, damage):
    def run(block):
        variables = {"SPARE_URL": database, "DATABASE_URL": database, "ORDER_ID": "bad", "KEY_ID": owner}
        subprocess.run(["bash", "-euc", block], cwd=tmp_path, env=os.environ | variables, check=True)

    database = operator.database
    shop.receive("cup")
    shop.receive("pot")
    operator.place("bad")
    owner = shop.view("bad").placed.person.owner
    run(EXPORT)
    execute(database, f"SET session_replication_role = replica; {damage}")
    operator.work()
    [item] = operator.items()
    assert (item.order_id, item.kind) == ("bad", "damaged_order")
    assert (owner if "person_keys" in damage else "event at position") in item.problem
    run(WRITE_BACK)
    operator.run("dlq retry --all-matching --reason repaired --yes")
    operator.work()
    assert shop.closed("bad")
    assert listed(operator) == []
    assert execute(database, "SELECT tgname FROM pg_trigger WHERE tgenabled = 'D'") == []
    operator.run("replay --verify")
