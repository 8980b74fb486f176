"""The previous release ignores that money was kept or repaid in part, but must see the same debt and send the same email."""

import json

import pytest

from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.kit.waiting import await_that
from tests.system.upgrade import unreadable
from tests.system.upgrade.installation import Installation
from tests.system.upgrade.record_surface import run_script
from tests.system.upgrade.releases import PREVIOUS_RELEASE, checkout_release

pytestmark = pytest.mark.process

PAID = {
    "lines": [{"sku": "CUP", "quantity": 3, "amount": 3333}],
    "shipping": 490,
    "total": 3823,
    "payment": None,
    "settled": [{"by": "Card in the storefront", "amount": 3823}],
    "email": "customer@example.com",
}


def balance(release, order_id):
    money = json.loads(release.run(f"orders show {order_id} -o json").out)["balance"]
    return money["returned"], money["owed"]


def test_the_previous_release_sees_no_debt_for_kept_money(empty_database, simulator, tmp_path):
    environment = {"DATABASE_URL": empty_database, "ORDERWRIGHT_GATEWAY_URL": simulator.url}
    old = Installation(checkout_release(PREVIOUS_RELEASE, tmp_path / "old", environment), empty_database)
    new = Installation(Program(tmp_path, environment), empty_database)
    new.run("migrate up")
    orders = [order_line(0, order_id=order_id, **PAID) for order_id in ("kept", "partial")]
    (tmp_path / "orders.jsonl").write_bytes(b"\n".join(orders))
    new.run("submit orders.jsonl")
    for order_id in ("kept", "partial"):
        new.run(f"orders cancel {order_id} --reason customer")
    with old.program.running("worker"):
        await_that(lambda: len(old.orders_with("OrderClosed")) == 2, within_s=60)
    new.run("attention settle kept outside-3823 --amount 33.33 --keep-rest --reason fee")
    new.run("attention settle partial outside-3823 --amount 33.33 --reason card")

    assert run_script(unreadable.__file__, old.program.source, empty_database) == []
    with old.program.running("worker"):
        await_that(lambda: not execute(empty_database, "SELECT 1 FROM step_runs WHERE step = 'notify'"), within_s=60)
    emails = simulator.rows("SELECT order_id FROM mails WHERE template = 'refunded'")
    assert sorted(emails) == [("kept",), ("partial",)]
    assert (balance(old, "kept"), balance(new, "kept")) == ((3823, 0), (3333, 0))
    assert balance(old, "partial") == balance(new, "partial") == (3333, 490)

    returned = "SELECT returned FROM order_summary_v1 WHERE order_id = 'kept'"
    old.run("replay")
    assert execute(empty_database, returned) == [(3823,)]
    new.run("replay")
    assert execute(empty_database, returned) == [(3333,)]
    old.run("attention settle partial outside-3823 --reason card")
    assert balance(new, "partial") == (3823, 0)
