"""Registry of fault scenarios (the rows of the fault matrix).

A live row, registered with `@row`, injects a fault into real processes and then runs the checker. The live rows of a
group run in sequence on one deployment. A test-backed row runs the pytest tests that it names.

Level C runs on every commit, N on demand and R before a release.
"""

import importlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from tests.faults.chaos.run import Run

Level = Literal["C", "N", "R"]
Inject = Callable[["Run"], None]
MODULES = (
    "workers",
    "poison",
    "database",
    "database_refusals",
    "one_process",
    "network",
    "broker",
    "broker_outages",
    "gateway",
    "provider_changes",
    "low_traffic",
    "picks_and_refunds",
    "returns",
    "edits",
    "custom_steps",
    "services",
    "easypost",
    "projections",
    "intake",
    "outgoing_webhooks",
    "capacity",
    "machine",
    "coordination",
    "covered_by_tests",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One fault scenario.

    `errors` lists the log patterns that the fault may cause (see `tests.kit.checker.expect`). `outage_s` is the longest
    allowed time without progress. `attempts` and `backoff_cap_s` are the retry limits that the checker expects.
    """

    number: str
    fault: str
    level: Level
    group: str = ""
    inject: Inject | None = None
    tests: tuple[str, ...] = ()
    errors: tuple[str, ...] = ()
    outage_s: float = 30.0
    attempts: int = 8
    backoff_cap_s: float = 60.0
    letters: bool = False
    doubled_numbers: bool = False
    name: str = ""


class UnsupportedEnvironment(Exception):
    """This machine cannot run the group or row. The message gives the reason."""


MATRIX: dict[str, Row] = {}


@dataclass(slots=True)
class Outcome:
    """A row's result. `verdict` is valid, broken or unknown for a live row, and passed or failed for tests."""

    row: Row
    verdict: str = "not run"
    passed: bool = False
    tested: bool = True
    retryable: bool = False
    injected: int = 0
    counts: dict[str, int] = field(default_factory=dict)
    outage_s: float = 0.0
    took_s: float = 0.0
    notes: list[str] = field(default_factory=list)
    evidence: str = ""


def row(number: str, fault: str, *, group: str, level: Level = "C", **options: Any) -> Callable[[Inject], Inject]:
    """Register a live row."""

    def register(inject: Inject) -> Inject:
        _add(Row(number=number, fault=fault, level=level, group=group, inject=inject, name=inject.__name__, **options))
        return inject

    return register


def covered_by_tests(number: str, fault: str, *tests: str, level: Level = "C") -> None:
    """Register a row that is covered by pytest tests, each given as `path::name` without parameters."""
    _add(Row(number=number, fault=fault, level=level, tests=tests))


def load_rows() -> dict[str, Row]:
    """Import and return all rows, sorted by number."""
    for name in MODULES:
        importlib.import_module(f"tests.faults.chaos.rows.{name}")
    return {number: MATRIX[number] for number in sorted(MATRIX, key=sort_key)}


def sort_key(number: str) -> tuple[int, str]:
    """Return a key that sorts F2 before F10 and F31 before F31b."""
    digits = number[1:].rstrip("abcdefghijklmnopqrstuvwxyz")
    return int(digits), number


def select(rows: Sequence[Row], numbers: Sequence[str], levels: Sequence[Level]) -> list[Row]:
    """Select rows by number or, if no numbers are given, by level."""
    if numbers:
        return [entry for entry in rows if entry.number in numbers or entry.number.rstrip("abcdefgh") in numbers]
    return [entry for entry in rows if entry.level in levels]


def _add(entry: Row) -> None:
    assert entry.number not in MATRIX, f"{entry.number} is already registered"
    MATRIX[entry.number] = entry
