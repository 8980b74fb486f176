"""CLI commands that receive stock, place an order and show it."""

from pathlib import Path
from typing import Any

from tests.kit.program import Program, order_line

LINES = [{"sku": "TEA", "quantity": 3, "amount": 1000}, {"sku": "CUP", "quantity": 1, "amount": 500}]


def order(program: Program, order_id: str = "A-1") -> Any:
    return program.call("orders", "show", order_id, "--json").json()


def place(program: Program, folder: Path, *numbers: int, **changes: object) -> None:
    fields = {"lines": LINES, "total": 1500, **changes}
    (folder / "o.jsonl").write_bytes(b"\n".join(order_line(number, **fields) for number in numbers))
    assert program.call("submit", "o.jsonl").code == 0


def receive(program: Program, sku: str, quantity: int, delivery: str = "D-1") -> None:
    assert program.call("stock", "receive", "MAIN", sku, str(quantity), "--delivery", delivery).code == 0
