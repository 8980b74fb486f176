"""Aggregate benchmark rounds and format them for the terminal."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from statistics import median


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


def median_and_range(values: Sequence[float]) -> str:
    """Format the values of several rounds, as in `200 (100 - 900)`. A single round has no range."""
    if not values:
        return "-"
    middle = _format_number(median(values))
    if len(values) == 1:
        return middle
    return f"{middle} ({_format_number(min(values))} - {_format_number(max(values))})"


def ratios(values: Sequence[float], baselines: Sequence[float]) -> list[float]:
    """Divide each round's value by the baseline of the same round, because the machine's speed varies."""
    return [value / baseline for value, baseline in zip(values, baselines, strict=False) if baseline]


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
