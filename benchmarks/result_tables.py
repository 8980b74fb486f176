"""Aggregate benchmark rounds and format them for the terminal or for `docs/reference/benchmarks.md`."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

PAGE = Path(__file__).parent.parent / "docs/reference/benchmarks.md"
RESULTS_SECTION = re.compile(r"(?<=<!-- figures -->\n).*(?=<!-- end of the figures -->)", re.DOTALL)
# The page omits these diagnostic rows. Its figures for a whole deployment come from `benchmarks.deployed`.
NOT_ON_PAGE = re.compile(r"^(ceiling|idle|orders with|time to first|read models)|2 workers")


@dataclass(frozen=True, slots=True, kw_only=True)
class Figure:
    """One measurement from one round. `cost_us` is the CPU time per order of the workers and of PostgreSQL."""

    name: str
    value: float
    unit: str
    cost_us: tuple[float, float] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """The medians of one measurement, computed per field, and its value in each round."""

    name: str
    unit: str
    value: float
    rounds: tuple[float, ...]
    worker_us: float | None = None
    postgres_us: float | None = None

    @property
    def spread(self) -> str:
        """The lowest and highest value, or "" for a single round."""
        if len(self.rounds) == 1:
            return ""
        return f"{_format_number(min(self.rounds))} - {_format_number(max(self.rounds))}"

    @property
    def cost(self) -> str:
        if self.worker_us is None or self.postgres_us is None:
            return ""
        return f"{self.worker_us / 1000:.2f} + {self.postgres_us / 1000:.2f} ms"


def rows(results: Iterable[Figure]) -> list[Row]:
    """Aggregate figures by name, in order of first appearance."""
    by_name: dict[str, list[Figure]] = {}
    for figure in results:
        by_name.setdefault(figure.name, []).append(figure)
    return [_row(figures) for figures in by_name.values()]


def text(results: Sequence[Row]) -> str:
    width = max((len(row.name) for row in results), default=0)
    lines = [f"{'':{width}}{'median':>10} {'':14}{'rounds':18}worker + PostgreSQL per order"]
    lines += [
        f"{row.name:{width}}{_format_number(row.value):>10} {row.unit:14}{row.spread:18}{row.cost}" for row in results
    ]
    return "".join(f"{line.rstrip()}\n" for line in lines)


def update_page(page: str, machine: Sequence[str], results: Sequence[Row]) -> str:
    """Return the page with its results table replaced."""
    lines = ["```text", *machine, "```", "", "| Measurement | Result | CPU time per order |", "|---|--:|--:|"]
    lines += [f"| {row.name} | {_result(row)} | {row.cost} |" for row in results if not NOT_ON_PAGE.search(row.name)]
    new, count = RESULTS_SECTION.subn(lambda _: "\n" + "\n".join(lines) + "\n\n", page)
    assert count == 1, "the page lacks the <!-- figures --> and <!-- end of the figures --> markers"
    return new


def _result(row: Row) -> str:
    result = f"{_format_number(row.value)} {row.unit}"
    return f"{result} (median; range {row.spread})" if row.spread else result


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


def _format_number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
