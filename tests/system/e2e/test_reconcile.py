"""`orderwright reconcile` against modified gateway ledgers, statements and stock counts."""

import json
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from tests.kit.program import Program, order_file
from tests.kit.servers.simulator import Simulator
from tests.kit.waiting import await_that


def tamper(simulator: Simulator, *statements: str) -> None:
    with closing(sqlite3.connect(simulator.ledger)) as ledger, ledger:
        for statement in statements:
            ledger.execute(statement)


def process_orders(program: Program, simulator: Simulator, orders: int) -> None:
    program.call("stock", "receive", "MAIN", "TEA", "10", "--delivery", "D-1")
    order_file(program.folder / "o.jsonl", orders)
    with program.running("worker", "--gateway-url", simulator.url):
        assert program.call("submit", "o.jsonl").code == 0
        await_that(lambda: program.call("jobs", "list", "--json").json() == [])


def test_differences_are_listed_from_both_sides(program: Program, simulator: Simulator, tmp_path: Path) -> None:
    process_orders(program, simulator, 3)
    matching = program.call("reconcile", "--json", "--gateway-url", simulator.url)
    assert (matching.code, matching.json()) == (0, [])
    assert "capture: recorded EUR 15.00, at the gateway EUR 15.00" in matching.err

    lines = [
        {"key": key, "operation": operation, "reference": reference, "amount": 500, "currency": "EUR"}
        for operation, table in (("authorize", "authorizations"), ("capture", "captures"))
        for key, reference in simulator.rows(f"SELECT key, reference FROM {table} ORDER BY key")
    ]
    ledger = tmp_path / "books.jsonl"
    dated = [json.dumps({**line, "at": "2026-11-23T10:00:00Z"}) for line in lines]
    ledger.write_text("\n".join([*dated[:-1], dated[0]]))  # omit a capture, duplicate an authorization
    by_file = program.call("reconcile", "--json", "--statement", "books.jsonl").json()
    assert [(entry["kind"], entry["order_id"]) for entry in by_file] == [
        ("done twice", "A-0"),
        ("unknown there", "A-2"),
    ]

    tamper(
        simulator,
        "UPDATE captures SET amount = 499 WHERE order_id = 'A-1'",
        "DELETE FROM captures WHERE order_id = 'A-2'",
        "INSERT INTO captures SELECT 'cap_x', 'A-0+1:capture:2', authorization, order_id, amount, currency, at"
        " FROM captures WHERE order_id = 'A-0'",
    )
    (tmp_path / "count.csv").write_text("warehouse,sku,on_hand\nMAIN,TEA,6\n")
    mismatched = program.call("reconcile", "--json", "--gateway-url", simulator.url, "--count", "count.csv")
    kinds = [(entry["kind"], entry["order_id"]) for entry in mismatched.json()]
    assert kinds == [
        ("another amount or reference", "A-1"),
        ("unknown here", "A-0"),
        ("unknown there", "A-2"),
        ("count", ""),
    ]
    assert mismatched.code == 1

    command = ("reconcile", "--json", "--gateway-url", simulator.url, "--count", "count.csv", "--since")
    recent = program.call(*command, "3d")
    assert (recent.code, recent.json()) == (1, mismatched.json())
    assert "Not checked: older differences" in recent.err
    [(last_entry_ms,)] = simulator.rows("SELECT max(at) FROM captures")
    await_that(lambda: int(time.time()) > last_entry_ms // 1000)  # the gateway is asked for whole seconds
    assert [entry["kind"] for entry in program.call(*command, "0s").json()] == ["count"]
    assert program.call("reconcile", "--json", "--statement", "books.jsonl", "--since", "3d").json() == by_file
    assert [program.call(*command, *rest).code for rest in (["2999-01-01"], ["3d", "--days", "3"])] == [2, 2]


def test_an_export_of_payments_is_compared_by_the_gateways_references(
    program: Program, simulator: Simulator, tmp_path: Path
) -> None:
    process_orders(program, simulator, 3)
    paid = simulator.rows("SELECT reference, strftime('%Y-%m-%d %H:%M', at / 1000, 'unixepoch') FROM authorizations")
    rows = [f"{reference},{at},5.00,0.00,eur,Paid,true" for reference, at in paid]
    header = "id,Created (UTC),Amount,Amount Refunded,Currency,Status,Captured"
    (tmp_path / "payments.csv").write_text("\n".join([header, *rows]), encoding="utf-16")
    matching = program.call("reconcile", "--statement", "payments.csv", "--json")
    assert (matching.code, matching.json()) == (0, [])
    assert "3 payments of the export compared" in matching.err
    assert "payments sync" not in matching.err
    unknown_payment = rows[0].replace(paid[0][0], "ch_stranger")
    (tmp_path / "payments.csv").write_text(
        "\n".join([header, rows[0].replace("5.00", "4.00"), *rows[1:], unknown_payment])
    )
    assert "orderwright payments sync ORDER" in program.call("reconcile", "--statement", "payments.csv").err
    mismatched = program.call("reconcile", "--statement", "payments.csv", "--json")
    assert [(entry["kind"], entry["subject"]) for entry in mismatched.json()][1:] == [("unknown here", "ch_stranger")]
    assert (mismatched.code, mismatched.json()[0]["kind"]) == (1, "another amount")


def test_invalid_statement_or_count_reports_the_line(program: Program, tmp_path: Path) -> None:
    (tmp_path / "books.jsonl").write_text('\n{"key": "A-1:auth:1", "operation": "steal"}\n')
    (tmp_path / "count.csv").write_text("warehouse,sku,on_hand\nMAIN,TEA,many\n")
    assert "books.jsonl line 2: " in program.call("reconcile", "--statement", "books.jsonl").err
    (tmp_path / "books.jsonl").write_text("")
    result = program.call("reconcile", "--statement", "books.jsonl", "--count", "count.csv")
    assert (result.code, "count.csv line 2: quantity" in result.err) == (3, True)


def test_a_count_alone_needs_no_gateway(program: Program, tmp_path: Path) -> None:
    (tmp_path / "count.csv").write_text("warehouse;sku;on_hand\nMAIN;TEA;6\n")
    counted = program.call("reconcile", "--count", "count.csv", "--json")
    assert [(entry["kind"], entry["subject"]) for entry in counted.json()] == [("count", "stock-MAIN+TEA")]
    assert (counted.code, "comparing stock only" in counted.err) == (1, True)


def test_pending_operation_is_a_difference_only_after_the_timeout(program: Program, simulator: Simulator) -> None:
    simulator.behave(faults_of={"authorize": {"drop_after": 1.0}, "inquire": {"unavailable": 1.0}})
    order_file(program.folder / "o.jsonl", 1)
    with program.running("worker", "--gateway-url", simulator.url):
        assert program.call("submit", "o.jsonl").code == 0
        await_that(lambda: simulator.rows("SELECT count(*) FROM authorizations") == [(1,)])
    command = ("reconcile", "--json", "--gateway-url", simulator.url, "--timeout")
    within_timeout, past_timeout = program.call(*command, "300"), program.call(*command, "0")
    assert (within_timeout.code, within_timeout.json()) == (0, [])
    assert [(entry["kind"], entry["order_id"]) for entry in past_timeout.json()] == [("unanswered here", "A-0")]
    assert past_timeout.code == 1
