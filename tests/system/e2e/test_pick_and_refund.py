"""Manual picking, a warehouse service and refunds, checked against the gateway's ledger."""

from pathlib import Path

from tests.kit.program import Program
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that
from tests.system.e2e.order_commands import order, place, receive

MANUAL_WAREHOUSE = {"ORDERWRIGHT_WAREHOUSE_SERVICE": "manual"}


def pick_list(program: Program) -> dict[int, dict[str, int]]:
    """Return the pick list as {parcel: {SKU: quantity}}."""
    rows = program.call("parcels", "list", "--json").json()
    return {row["parcel"]: {entry["sku"]: entry["quantity"] for entry in row["goods"]} for row in rows}


def test_manual_picking_charges_only_for_shipped_units(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 9)
    receive(program, "CUP", 9)
    with program.running("worker", "--gateway-url", simulator.url, **MANUAL_WAREHOUSE), program.running("projector"):
        place(program, tmp_path, 1)
        await_that(lambda: pick_list(program) == {1: {"TEA": 3, "CUP": 1}})
        shown = program.call("parcels", "list").out
        assert "3 x TEA, 1 x CUP" in shown
        assert program.call("parcels", "short", "A-1", "--line", "1:4").code == 3
        assert program.call("parcels", "short", "A-1", "--line", "1:1").code == 0
        await_that(lambda: order(program)["units_backordered"] == 1)
        assert program.call("parcels", "shipped", "A-1", "--line", "2:1").code == 0
        await_that(lambda: pick_list(program) == {2: {"TEA": 2}})
        assert "parcels: specify which one" in program.call("parcels", "shipped", "A-1").err
        assert program.call("parcels", "shipped", "A-1", "--parcel", "2").code == 0
        assert "nothing to do" in program.call("parcels", "shipped", "A-1", "--parcel", "2").err
        receive(program, "TEA", 1, "D-2")
        await_that(lambda: pick_list(program) == {3: {"TEA": 1}})
        program.call("orders", "cancel", "A-1", "--wait")
        await_that(lambda: pick_list(program) == {})
        assert "not charged" in program.call("parcels", "shipped", "A-1", "--parcel", "3", "--yes").err
        await_that(lambda: order(program)["outcome"] == "partially_delivered")
        await_that(
            lambda: (
                "shipped after cancellation" in {entry["check"] for entry in program.call("doctor", "--json").json()}
            )
        )
        assert program.call("orders", "parcel", "A-1", "3", "returned").code == 0
        assert program.call("returns", "create", "A-1", "--all", "--unbilled").code == 0
        await_that(
            lambda: (
                "shipped after cancellation"
                not in {entry["check"] for entry in program.call("doctor", "--json").json()}
            )
        )
    assert simulator.summary()["captured"] == {"EUR": 1166}
    assert program.call("reconcile", "--gateway-url", simulator.url).code == 0


def test_short_pick_is_backordered_and_shipped_after_restocking(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    simulator.behave(short_share=1.0)
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    with (
        program.running("worker", "--gateway-url", simulator.url, ORDERWRIGHT_WAREHOUSE_SERVICE=simulator.url),
        program.running("projector"),
    ):
        place(program, tmp_path, 1)
        await_that(lambda: order(program)["units_backordered"] >= 1)
        simulator.behave(short_share=0.0)
        await_that(lambda: order(program)["units_shipped"] + order(program)["units_backordered"] == 4)
        receive(program, "TEA", 3, "D-2")
        receive(program, "CUP", 1, "D-2")
        await_that(lambda: order(program)["outcome"] == "delivered")
    assert simulator.summary()["captured"] == {"EUR": 1500}


def test_refunds_are_idempotent_and_failures_become_dead_letters(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    with program.running("worker", "--gateway-url", simulator.url), program.running("projector"):
        place(program, tmp_path, 1)
        await_that(lambda: order(program)["outcome"] == "delivered")
        assert program.call("payments", "refund", "A-1").code == 2
        assert program.call("payments", "refund", "A-1", "--amount", "1,0").code == 2
        keyed_refund = ("payments", "refund", "A-1", "--line", "1:1", "--reason", "returned", "--key", "ticket-1")
        assert "refund EUR 3.33" in program.call(*keyed_refund).err
        assert "already refunded" in program.call(*keyed_refund).err
        await_that(lambda: order(program)["refunded"] == 333)
        assert order(program)["payment"] == "partially_refunded"
        simulator.behave(refused_refund_share=1.0)
        assert program.call("payments", "refund", "A-1", "--all").code == 0
        await_that(lambda: program.call("dlq", "list", "--json").json())
        [dead_letter] = program.call("dlq", "list", "--json").json()
        assert "The customer has not received this refund" in program.call("dlq", "show", str(dead_letter["id"])).out
        simulator.behave(refused_refund_share=0.0)
        assert program.call("dlq", "retry", str(dead_letter["id"]), "--reason", "fixed by the gateway").code == 0
        await_that(lambda: order(program)["payment"] == "refunded")
        [reference] = [
            event["data"]["reference"]
            for event in order(program)["events"]
            if event["type"] == "Refunded" and event["data"]["number"] == 2
        ]
        assert program.call("payments", "refund-failed", "A-1", reference, "--code", "closed_account").code == 0
        await_that(lambda: program.call("dlq", "list", "--json").json())
        [dead_letter] = program.call("dlq", "list", "--json").json()
        paid = ("--happened", "--reference", "SEPA-17", "--reason", "bank transfer")
        assert program.call("dlq", "resolve", str(dead_letter["id"]), *paid).code == 0
        assert order(program)["payment"] == "refunded"
        assert program.call("payments", "refund", "A-1", "--amount", "0.01").code == 3
    assert simulator.summary()["refunded"] == {"EUR": 1500}
