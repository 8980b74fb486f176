"""Figures of several rounds, as a table for people, as JSON for programs, and as the table of `docs/reference/benchmarks.md`."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

PAGE = Path(__file__).parent.parent / "docs/reference/benchmarks.md"
PLACE = re.compile(r"(?<=<!-- figures -->\n).*(?=<!-- end of the figures -->)", re.DOTALL)


@dataclass(frozen=True, slots=True, kw_only=True)
class Figure:
    """What one round came to. `cost_us`: processor time an order, of the workers and of PostgreSQL."""

    name: str
    value: float
    unit: str
    cost_us: tuple[float, float] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """The medians of a figure, each by itself, and what they were taken from."""

    name: str
    unit: str
    value: float
    rounds: tuple[float, ...]
    worker_us: float | None = None
    postgres_us: float | None = None

    @property
    def spread(self) -> str:
        return f"{_short(min(self.rounds))} - {_short(max(self.rounds))}"

    @property
    def cost(self) -> str:
        if self.worker_us is None or self.postgres_us is None:
            return ""
        return f"{self.worker_us / 1000:.2f} + {self.postgres_us / 1000:.2f} ms"


def rows(found: Iterable[Figure]) -> list[Row]:
    """In the order in which the figures were first seen."""
    by_name: dict[str, list[Figure]] = {}
    for figure in found:
        by_name.setdefault(figure.name, []).append(figure)
    return [_row(figures) for figures in by_name.values()]


def text(found: Sequence[Row]) -> str:
    width = max((len(row.name) for row in found), default=0)
    lines = [f"{'':{width}}{'median':>10} {'':14}{'rounds':18}worker + PostgreSQL an order"]
    lines += [f"{row.name:{width}}{_short(row.value):>10} {row.unit:14}{row.spread:18}{row.cost}" for row in found]
    return "".join(f"{line.rstrip()}\n" for line in lines)


def renewed(page: str, machine: Sequence[str], found: Sequence[Row]) -> str:
    """The page with these figures in the place of those that are there."""
    lines = [
        "```text",
        *machine,
        "```",
        "",
        "| | median | | lowest - highest | processor time an order |",
        "|---|--:|---|---|--:|",
    ]
    lines += [f"| {row.name} | {_short(row.value)} | {row.unit} | {row.spread} | {row.cost} |" for row in found]
    new, count = PLACE.subn(lambda _: "\n" + "\n".join(lines) + "\n\n", page)
    assert count == 1, "the page has no place for the figures"
    return new


def _row(figures: Sequence[Figure]) -> Row:
    costs = [figure.cost_us for figure in figures if figure.cost_us]
    return Row(
        name=figures[0].name,
        unit=figures[0].unit,
        value=median(figure.value for figure in figures),
        rounds=tuple(figure.value for figure in figures),
        worker_us=median(worker for worker, _ in costs) if costs else None,
        postgres_us=median(postgres for _, postgres in costs) if costs else None,
    )


def _short(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
