"""A simulated operator that uses the CLI to receive stock and to release, cancel and refund orders."""

import subprocess
from collections import Counter
from itertools import count

from tests.kit.deployment.observer import Observer
from tests.kit.deployment.processes import CommandLine
from tests.kit.fork_server import Child

CONCURRENCY = 4
HOLDS_BEFORE_CANCEL = 3
FINAL_EXIT_CODES = {0, 3}  # exit codes for applied and too late
HELD = "SELECT order_id, position, holds[1] FROM order_summary_v1 WHERE stage = 'held' ORDER BY order_id"
SHORTAGES = "SELECT warehouse, sku FROM stock_levels_v1 WHERE on_hand - allocated < backordered"


class Operator:
    """Act on the read models, at most once per order position because they may lag."""

    def __init__(self, command_line: CommandLine, observer: Observer) -> None:
        self._command_line = command_line
        self._observer = observer
        self._handled_positions: dict[str, int] = {}
        self._released = Counter[str]()
        self._deliveries = count(1)

    def work(self) -> None:
        """Handle newly held orders and restock backordered SKUs."""
        held = self._observer.query(HELD) or []
        new = [row for row in held if self._handled_positions.get(row[0], 0) < row[1]]
        codes = self.run([self._decision(*row) for row in new])
        self._handled_positions.update(
            row[:2] for row, code in zip(new, codes, strict=True) if code in FINAL_EXIT_CODES
        )
        self.receive([(warehouse, sku, 100) for warehouse, sku in self._observer.query(SHORTAGES) or []])

    def receive(self, goods: list[tuple[str, str, int]]) -> None:
        """Receive stock, given as (warehouse, SKU, quantity)."""
        delivery = f"D-{next(self._deliveries)}"
        self.run([["stock", "receive", warehouse, sku, str(n), "--delivery", delivery] for warehouse, sku, n in goods])

    def cancel(self, order_id: str) -> None:
        """Request a customer cancellation, which may be too late."""
        self.run([["orders", "cancel", order_id, "--reason", "customer"]])

    def refund(self, order_ids: list[str]) -> int:
        """Request a full refund of each order twice with the same key. Return the number of orders refunded."""
        commands = [["payments", "refund", order_id, "--all", "--key", "all"] for order_id in order_ids]
        codes = self.run(commands)
        self.run(commands)
        return codes.count(0)

    def run(self, commands: list[list[str]]) -> list[int]:
        """Run the commands in concurrent batches and return their exit codes."""
        codes: list[int] = []
        for start in range(0, len(commands), CONCURRENCY):
            running = [self._command_line.start(*command) for command in commands[start : start + CONCURRENCY]]
            codes += [_wait(process) for process in running]
        return codes

    def _decision(self, order_id: str, position: int, reason: str) -> list[str]:
        self._released[order_id] += 1
        if self._released[order_id] % HOLDS_BEFORE_CANCEL == 0:
            return ["orders", "cancel", order_id, "--reason", "staff", "--note", "held repeatedly"]
        return ["orders", "release", order_id, "--reason", reason, "--note", "reviewed", "--key", f"at-{position}"]


def _wait(process: Child) -> int:
    try:
        return process.wait(60)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait(10)
        raise
