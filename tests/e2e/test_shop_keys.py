"""Orders and articles are called what the shop calls them, at every door; outside services know a repeat by a key that never changes."""

from pathlib import Path

import pytest

from tests.e2e.program import Program, order_line
from tests.servers.simulator import Simulator
from tests.waiting import await_that

pytestmark = pytest.mark.e2e

ARTICLES = {
    "#2047": "MUG-GR\u00dcN/L",
    "2026/0815": "PO EARTH 12",
    "A": "5901234123457",
    "A+1": "MUG-GRU\u0308N/L",
    "50%25": "TEA",
}
"""The third article has the number of a bar code; the fourth is the first one, its umlaut in two signs as a Mac writes it."""


def test_an_order_goes_all_the_way_under_the_shops_own_keys(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    for place, article in enumerate(ARTICLES.values()):
        assert program.call("stock", "receive", "MAIN", article, "10", "--delivery", f"Truck {place}/26").code == 0
    lines = [
        order_line(0, order_id=order, lines=[{"sku": article, "quantity": 1, "amount": 500}])
        for order, article in ARTICLES.items()
    ]
    (tmp_path / "o.jsonl").write_bytes(b"\n".join(lines))
    simulator.behave(faults_of={"capture": {"drop_after": 0.5}})  # then it is asked by the key what became of it
    with program.running("worker", "--gateway-url", simulator.url), program.running("projector"):
        submitted = program.call("submit", "o.jsonl", "--json")
        assert submitted.json()["accepted"] == len(ARTICLES), submitted.err
        listed = ("orders", "list", "--stage", "closed", "--json")
        await_that(lambda: len(program.call(*listed).json()) == len(ARTICLES), within_s=60)
        assert {row["order_id"] for row in program.call(*listed).json()} == set(ARTICLES)
        assert [row["order_id"] for row in program.call(*listed, "--prefix", "#").json()] == ["#2047"]
        stock = ("stock", "show", "--json")
        await_that(lambda: sum(row["shipped"] for row in program.call(*stock).json()) == len(ARTICLES))
        assert [row["shipped"] for row in program.call(*stock, "--sku", "MUG-GR\u00dcN/L").json()] == [2]

    shown = program.call("orders", "show", "A", "--json").json()
    assert {event["stream"] for event in shown["events"]} == {"order-A", "payment-A", "process-A", "fulfillment-A+1"}
    assert "fulfillment-#2047+1" in program.call("orders", "show", "#2047").out
    assert "1 x PO EARTH 12 from MAIN" in program.call("orders", "timeline", "2026/0815").out
    assert "there is no order #2048" in program.call("orders", "show", "#2048").err

    assert {name for (name,) in simulator.rows("SELECT order_id FROM captures")} == set(ARTICLES)
    assert {key for (key,) in simulator.rows("SELECT key FROM captures")} == {
        "%232047+1:capture:1",
        "2026%2F0815+1:capture:1",
        "A+1:capture:1",
        "A%2B1+1:capture:1",
        "50%2525+1:capture:1",
    }
    assert failures(program, simulator) == []
    (tmp_path / "count.csv").write_text("warehouse,sku,on_hand\nMAIN,PO EARTH 12,9\nMAIN,MUG-GR\u00dcN/L,17\n")
    differences = program.call("reconcile", "--json", "--gateway-url", simulator.url, "--count", "count.csv").json()
    assert [(one["kind"], one["subject"]) for one in differences] == [("count", "stock-MAIN+MUG-GR\u00dcN/L")]


def failures(program: Program, simulator: Simulator) -> list[dict[str, str]]:
    """Whatever the doctor finds wrong but P5: tests do not wait for the disk."""
    examined = program.call("doctor", "--verify-all", "--json", "--gateway-url", simulator.url).json()
    return [one for one in examined if one["state"] == "fail" and one["promise"] != "P5"]


def test_what_is_no_key_is_refused_in_the_same_words_at_every_door(program: Program, tmp_path: Path) -> None:
    rule = "must be 1 to 64 printable characters, without leading or trailing spaces"
    (tmp_path / "o.jsonl").write_bytes(order_line(0, lines=[{"sku": "CUP ", "quantity": 1, "amount": 500}]))
    assert f"lines[0].sku {rule}" in program.call("submit", "o.jsonl").err
    assert f"SKU: {rule}" in program.call("stock", "receive", "MAIN", "CUP ", "1", "--delivery", "D-1").err
    assert f"ORDER: {rule}" in program.call("orders", "hold", "x" * 65).err


def test_letters_of_an_order_are_found_by_its_own_key(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    simulator.behave(faults_of={"authorize": {"other_amount": 1.0}})
    (tmp_path / "o.jsonl").write_bytes(b"\n".join([order_line(0, order_id=key) for key in ("#2047", "B 23")]))
    with program.running("worker", "--gateway-url", simulator.url):
        program.call("submit", "o.jsonl")
        await_that(lambda: len(program.call("dlq", "list", "--json").json()) == 2)

    def found(*wanted: str) -> list[str]:
        return sorted(letter["order_id"] for letter in program.call("dlq", "list", "--json", *wanted).json())

    assert found() == ["#2047", "B 23"]
    assert found("order=#2047") == found("order=%232047") == found("order~#20") == ["#2047"]
    assert found("order~23") == found('order="B 23"') == ["B 23"]
    (letter,) = program.call("dlq", "list", "--json", "order=#2047").json()
    told = program.call("dlq", "show", str(letter["id"])).out
    assert "of order #2047 happened" in told
    assert "The idempotency key was %232047:auth:1" in told  # to look it up at the gateway
