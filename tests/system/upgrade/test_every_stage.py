"""Upgrade a database in which release 0.2.0 left an order at every stage."""

from contextlib import closing

import pytest

from tests.kit.postgres.backups import execute, run
from tests.kit.program import Program, order_line
from tests.kit.servers.webhook_receiver import WebhookReceiver
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import STORED_FORMATS, checkout_release

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]  # about 30 commands run one after another

DELIVERED = ("RETURN", "REFUND", "DEAD")
ORDERS = (*DELIVERED, "HELD", "BACKORDERED", "LABEL", "PICKING", "SHIPPED")
WITHOUT_PICK_AND_DELIVER = "risk,authorize,allocate,label,ship,hand_over,capture,notify,refund"


class Installation:
    """A database with the CLI of one release."""

    def __init__(self, program):
        self.program = program
        self.dsn = program.environment["DATABASE_URL"]

    def run(self, command):
        return run(self.program, command)

    def submit(self, *order_ids):
        lines = [
            order_line(
                0,
                order_id=name,
                lines=[{"sku": "CUP" if name == "BACKORDERED" else "TEA", "quantity": 1, "amount": 500}],
            )
            for name in order_ids
        ]
        assert self.program.call("submit", "-", stdin=b"\n".join(lines)).code == 0

    def orders_with(self, event):
        streams = execute(self.dsn, f"SELECT stream FROM events WHERE type = '{event}'")
        return {name for name in ORDERS for (stream,) in streams if f"-{name}" in stream}

    def await_event(self, event, *order_ids):
        history = "SELECT stream, string_agg(type, ' ' ORDER BY position) FROM events GROUP BY stream"
        await_that(lambda: self.orders_with(event) >= set(order_ids), lambda: execute(self.dsn, history), within_s=90)

    def count(self, rows):
        return execute(self.dsn, f"SELECT count(*) FROM {rows}")[0][0]


def leave_orders_at_every_stage(old, simulator):
    old.run("stock receive MAIN TEA 10 --delivery D-1")
    old.submit(*DELIVERED, "HELD", "BACKORDERED", "PICKING", "SHIPPED")
    old.run("orders hold HELD --note callback")
    with old.program.running("worker") as worker:
        old.await_event("PickAccepted", *DELIVERED, "PICKING", "SHIPPED")
        for name in DELIVERED:
            old.run(f"parcels shipped {name}")
        old.await_event("OrderClosed", *DELIVERED)
        old.run("returns create RETURN --all")
        simulator.behave(refused_refund_share=1.0)
        old.run("payments refund DEAD --amount 100")
        await_that(
            lambda: old.count("dead_letters") and old.count("events WHERE type = 'StockBackordered'"), within_s=60
        )
        assert worker.stop().code == 0
    simulator.behave(refused_refund_share=0.0)

    old.submit("LABEL")
    old.run("parcels shipped SHIPPED")
    with old.program.running("worker", "--steps", WITHOUT_PICK_AND_DELIVER) as worker:
        old.await_event("LabelPurchased", "LABEL")
        old.await_event("Captured", "SHIPPED")
        simulator.behave(pending_share=1.0, pending_ms=15_000)
        old.run("payments refund REFUND --amount 200")
        await_that(lambda: len(simulator.rows("SELECT amount FROM refunds")) == 1, within_s=60)
        assert worker.stop().code == 0
    simulator.behave(pending_share=0.0)
    old.run("webhook-sender --until-idle")  # the receiver refuses connections


def test_orders_at_every_stage_finish_after_the_upgrade(empty_database, simulator, tmp_path):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
        "ORDERWRIGHT_WEBHOOK_ALLOWED_NETWORKS": "127.0.0.1",
    }
    old = Installation(checkout_release(STORED_FORMATS[7], tmp_path / "old", environment))
    new = Installation(Program(tmp_path, environment))
    simulator.behave(drop_offs=True)
    with closing(WebhookReceiver()) as receiver:
        old.run("migrate up")
        receiver.secret = old.run(f"webhooks add {receiver.url} --event order.* --json").json()["secret"]
        leave_orders_at_every_stage(old, simulator)
        assert old.orders_with("OrderClosed") == old.orders_with("Delivered") == set(DELIVERED)
        assert old.orders_with("LabelPurchased") - old.orders_with("PickAccepted") == {"LABEL"}
        assert old.orders_with("RefundStarted") - old.orders_with("Refunded") == {"REFUND", "DEAD"}
        assert old.run("webhooks deliveries --state pending --json").json()

        new.run("migrate up")
        [letter] = new.run("dlq list --json").json()
        new.run(f"dlq retry {letter['id']} --reason upgraded")
        new.run("orders release HELD --note confirmed")
        new.run("stock receive MAIN CUP 1 --delivery D-2")
        new.run("returns receive RETURN 1 --restock --refund")
        receiver.listen()
        with new.program.running("worker"), new.program.running("relay"), new.program.running("webhook-sender"):
            new.await_event("PickAccepted", *ORDERS)
            for name in ("HELD", "BACKORDERED", "LABEL", "PICKING"):
                new.run(f"parcels shipped {name}")
            new.await_event("OrderClosed", *ORDERS)
            new.await_event("Refunded", *DELIVERED)
            await_that(lambda: all("order.closed" in receiver.types(name) for name in ORDERS), within_s=90)
        assert {receiver.types(name)[0] for name in ORDERS} == {"order.accepted"}

    assert new.orders_with("Delivered") == set(ORDERS)
    assert simulator.rows("SELECT amount FROM captures") == [(500,)] * len(ORDERS)
    assert sorted(simulator.rows("SELECT amount FROM refunds")) == [(100,), (200,), (500,)]
    assert len(simulator.rows("SELECT key FROM labels")) == len(ORDERS)
    assert new.run("dlq list --json").json() == []
    new.run("reconcile")
    new.run("replay")
    [tea] = [row for row in new.run("stock show --json").json() if row["sku"] == "TEA"]
    assert (tea["on_hand"], tea["allocated"]) == (4, 0)  # 10 received, 7 shipped and 1 returned
