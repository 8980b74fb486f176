"""Load generator: submit random orders through the CLI and record the responses.

A submission is acknowledged, refused or unknown. A missing response always counts as unknown. Each history entry is
written before the next command starts, so the file is complete whenever it is read.
"""

import json
import threading
from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tests.kit.deployment.processes import CommandLine
from tests.kit.orders import BOSTON, order_document

SKUS = ("TEA", "CUP")
RARE = "RARE"
POLICIES = ("ship-partial", "ship-partial", "ship-complete", "cancel-remainder")
COUNTRIES = ("US", "CA", "DE", "FR", "NO")
Order = dict[str, Any]


def make_orders(count: int, *, prefix: str, rng: Random) -> list[Order]:
    return [_order(f"{prefix}-{number:05}", rng) for number in range(count)]


def _order(order_id: str, chance: Random) -> Order:
    skus = chance.sample([*SKUS, RARE], k=chance.choice((1, 1, 2, 3)))
    lines = [_line(sku, chance) for sku in skus]
    shipping = chance.choice((0, 490, 1290)) if any(line["amount"] for line in lines) else 490
    return order_document(
        order_id,
        *lines,
        shipping=shipping,
        customer_id=f"CUSTOMER-{chance.randrange(500)}",  # long enough not to occur in ciphertext by chance
        currency=chance.choice(("EUR", "USD", "JPY")),
        ship_to=BOSTON | {"country": chance.choice(COUNTRIES)},
        token="tok_1",
        shipping_policy=chance.choice(POLICIES),
    )


def _line(sku: str, chance: Random) -> dict[str, Any]:
    """Build an order line. Amounts include 0, 1 and values that force rounding when the line is split."""
    quantity, amount = chance.randint(1, 4), chance.choice((0, 1, *[chance.randint(100, 9_999)] * 8))
    return {"sku": sku, "quantity": quantity, "amount": amount, "name": sku.title()}


class History:
    """A JSON Lines log of what the client observed, read by the checker."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._lock = threading.Lock()
        path.touch()

    def record(self, orders: Sequence[Order], outcome: str) -> None:
        self._write([{"order_id": order["order_id"], "outcome": outcome, "order": order} for order in orders])

    def mark(self, name: str, at: str) -> None:
        """Record a named timestamp."""
        self._write([{"mark": name, "at": at}])

    def expect_dead_letter(self, order_id: str) -> None:
        """Declare that this order is expected to produce a dead letter."""
        self._write([{"planted": {"order_id": order_id}}])

    def sample(self, sample: dict[str, Any] | None) -> None:
        if sample is not None:
            self._write([{"sample": sample}])

    def _write(self, lines: Sequence[dict[str, Any]]) -> None:
        with self._lock, self.path.open("a", encoding="utf-8") as file:
            file.write("".join(json.dumps(line) + "\n" for line in lines))


RESPONSE_TIMEOUT_S = 90.0


class Submission:
    """A running `submit` command, limited to `rate` orders per second so that it overlaps with the fault."""

    def __init__(
        self,
        command_line: CommandLine,
        history: History,
        orders: list[Order],
        folder: Path,
        *,
        rate: float = 0,
        **extra_env: str,
    ) -> None:
        self._extra_env = extra_env
        self._command_line = command_line
        self._history = history
        self._orders = orders
        self._file = folder / f"{orders[0]['order_id']}.jsonl"
        self._file.write_text("".join(json.dumps(order) + "\n" for order in orders), encoding="utf-8")
        pace = int(rate or max(20, len(orders)))
        self._timeout_s = RESPONSE_TIMEOUT_S + 2 * len(orders) / pace
        self._process = self._start(rate=pace)

    def kill(self) -> None:
        """Kill the client, record the outcome as unknown and resubmit."""
        self._process.kill()
        self._process.wait(30)
        self._history.record(self._orders, "unknown")
        self._process = self._start(rate=0)

    def code(self) -> int:
        """Wait for the current attempt and return its exit code."""
        return int(self._process.wait(60))

    def finish(self, tries: int = 20) -> None:
        """Wait until the orders are acknowledged, resubmitting after each failure."""
        for _ in range(tries):
            if self._process.wait(self._timeout_s) == 0:
                self._history.record(self._orders, "acknowledged")
                return
            self._history.record(self._orders, "unknown")
            self._process = self._start(rate=0)
        pytest.fail("the orders were never accepted; see commands.log")

    def _start(self, *, rate: int) -> Any:
        pace = ["--rate", str(rate), "--batch", "10"] if rate else []
        extra_env, self._extra_env = self._extra_env, {}
        return self._command_line.start("submit", str(self._file), *pace, **extra_env)
