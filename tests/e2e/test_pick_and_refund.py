"""People as the warehouse, a service as the warehouse, and money that goes back: on real processes, with the gateway's books."""

from pathlib import Path

import pytest

from tests.e2e.program import Program
from tests.e2e.test_set_right import order, place, receive
from tests.servers.simulator import Simulator
from tests.waiting import await_that

pytestmark = pytest.mark.e2e


BY_HAND = {"ORDERWRIGHT_WAREHOUSE_SERVICE": "manual"}


def to_pick(program: Program) -> dict[int, dict[str, int]]:
    """What the list says: parcel, article, quantity."""
    rows = program.call("parcels", "list", "--json").json()
    return {row["parcel"]: {one["sku"]: one["quantity"] for one in row["goods"]} for row in rows}


def test_a_person_picks_ships_and_misses_and_the_customer_pays_for_what_came(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    simulator.behave(drop_offs=True)
    receive(program, "TEA", 9)
    receive(program, "CUP", 9)
    with program.running("worker", "--gateway-url", simulator.url, **BY_HAND), program.running("projector"):
        place(program, tmp_path, 1)
        await_that(lambda: to_pick(program) == {1: {"TEA": 3, "CUP": 1}})
        shown = program.call("parcels", "list").out
        assert "3 x TEA, 1 x CUP" in shown
        assert program.call("parcels", "short", "A-1", "--line", "1:4").code == 3
        assert program.call("parcels", "short", "A-1", "--line", "1:1").code == 0
        await_that(lambda: order(program)["units_backordered"] == 1)
        assert program.call("parcels", "shipped", "A-1", "--line", "2:1").code == 0
        await_that(lambda: to_pick(program) == {2: {"TEA": 2}})
        assert "parcels: specify which one" in program.call("parcels", "shipped", "A-1").err
        assert program.call("parcels", "shipped", "A-1", "--parcel", "2").code == 0
        assert "nothing to do" in program.call("parcels", "shipped", "A-1", "--parcel", "2").err
        receive(program, "TEA", 1, "D-2")
        await_that(lambda: to_pick(program) == {3: {"TEA": 1}})
        program.call("orders", "cancel", "A-1", "--wait")
        await_that(lambda: to_pick(program) == {})
        assert "not charged" in program.call("parcels", "shipped", "A-1", "--parcel", "3").err
        await_that(lambda: order(program)["outcome"] == "partially_delivered")
        await_that(lambda: "sent anyway" in {one["check"] for one in program.call("doctor", "--json").json()})
        assert program.call("orders", "parcel", "A-1", "3", "returned").code == 0
        await_that(lambda: "sent anyway" not in {one["check"] for one in program.call("doctor", "--json").json()})
    assert simulator.summary()["captured"] == {"EUR": 1166}
    assert program.call("reconcile", "--gateway-url", simulator.url).code == 0


def test_a_warehouse_service_sends_what_it_finds(program: Program, simulator: Simulator, tmp_path: Path) -> None:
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


def test_money_goes_back_once_and_what_the_gateway_refuses_is_for_a_person(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    receive(program, "TEA", 3)
    receive(program, "CUP", 1)
    with program.running("worker", "--gateway-url", simulator.url), program.running("projector"):
        place(program, tmp_path, 1)
        await_that(lambda: order(program)["outcome"] == "delivered")
        assert program.call("payments", "refund", "A-1").code == 2
        assert program.call("payments", "refund", "A-1", "--amount", "1,0").code == 3
        once = ("payments", "refund", "A-1", "--line", "1:1", "--reason", "returned", "--key", "ticket-1")
        assert "refund EUR 3.33" in program.call(*once).err
        assert "already refunded" in program.call(*once).err
        await_that(lambda: order(program)["refunded"] == 333)
        assert order(program)["payment"] == "partially_refunded"
        simulator.behave(refused_refund_share=1.0)
        assert program.call("payments", "refund", "A-1", "--all").code == 0
        await_that(lambda: program.call("dlq", "list", "--json").json())
        [letter] = program.call("dlq", "list", "--json").json()
        assert "The customer has not received this refund" in program.call("dlq", "show", str(letter["id"])).out
        simulator.behave(refused_refund_share=0.0)
        assert program.call("dlq", "retry", str(letter["id"]), "--reason", "they mended it").code == 0
        await_that(lambda: order(program)["payment"] == "refunded")
        [reference] = [
            event["data"]["reference"]
            for event in order(program)["events"]
            if event["type"] == "Refunded" and event["data"]["number"] == 2
        ]
        assert program.call("payments", "bounced", "A-1", reference, "--code", "closed_account").code == 0
        await_that(lambda: program.call("dlq", "list", "--json").json())
        [letter] = program.call("dlq", "list", "--json").json()
        paid = ("--happened", "--reference", "SEPA-17", "--reason", "bank transfer")
        assert program.call("dlq", "conclude", str(letter["id"]), *paid).code == 0
        assert order(program)["payment"] == "refunded"
        assert program.call("payments", "refund", "A-1", "--amount", "1").code == 3
    assert simulator.summary()["refunded"] == {"EUR": 1500}
