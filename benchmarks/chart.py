"""Draw docs/pictures/benchmarks.svg from the saved results, and print its figures and their ratios.

It also updates the manual's tables of `benchmarks.peers` and `benchmarks.fleet`. These commands measure the results again:

    python -m benchmarks.peers --save benchmarks/results/peers.json
    python -m benchmarks.fleet --save benchmarks/results/fleet.json
    python -m benchmarks.replay --orders 100000 --parts custom loop --save benchmarks/results/replay.json
    python -m benchmarks.replay --save benchmarks/results/replay-runner.json

All panels show rates on a linear axis from zero, so a longer bar is always better. The picture has its own background,
which keeps it legible on light and dark pages. A printed ratio is the median of the ratios within each round.
"""

import argparse
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from html import escape
from itertools import product
from pathlib import Path
from statistics import median

from benchmarks.fleet import tables as fleet_tables
from benchmarks.peers import tables as peer_tables
from benchmarks.result_tables import median_and_range, ratios
from benchmarks.saved_results import SavedResults, load_results

RESULTS = Path(__file__).parent / "results"
PICTURE = Path(__file__).parents[1] / "docs" / "pictures" / "benchmarks.svg"
THROUGHPUT_CASES = {
    "8-clients": "8 clients",
    "8-clients-300ms": "8 clients, services respond in 300 ms",
    "1-client": "1 client",
}
TABLES = {"peers.json": peer_tables.updated_pages, "fleet.json": fleet_tables.updated_pages}
FLEET_CASES = {"2-workers": "2 workers", "8-workers": "8 workers", "24-workers": "24 workers"}
FLEET_SYSTEMS = {
    "orderwright-pgmq": "Orderwright on PGMQ",
    "orderwright-rabbitmq": "Orderwright on RabbitMQ",
    "celery": "Celery on RabbitMQ, only the call",
}
REPLAY_PEERS = {"replay.json": "bulk_loop", "replay-runner.json": "runner"}  # the runner is too slow for the large log
REPLAY_SYSTEMS = {
    "per_order": "Orderwright",
    "bulk_loop": "eventsourcing, hand-written loop",
    "runner": "eventsourcing, ProjectionRunner",
}

WIDTH = 780
MARGIN = 20
AXIS_X = 255
AXIS_WIDTH = 350
ROW_HEIGHT = 22
MAX_INTERVALS = 6
TEXT_COLOR = "#1f2328"
NOTE_COLOR = "#59636e"
GRID_COLOR = "#d8dee4"
OUR_COLOR = "#4493f8"
PEER_COLOR = "#b1bac4"


@dataclass(frozen=True, slots=True)
class Bar:
    label: str
    rounds: Sequence[float]

    @property
    def is_ours(self) -> bool:
        return self.label.startswith("Orderwright")


@dataclass(frozen=True, slots=True, kw_only=True)
class Panel:
    """Groups of bars on one axis. The bars of a group come from the same rounds."""

    title: str
    note: str
    groups: dict[str, list[Bar]]


def load_panels() -> list[Panel]:
    return [_throughput(load_results(RESULTS / "peers.json")), _fleet(load_results(RESULTS / "fleet.json")), _replay()]


def draw(panels: Sequence[Panel]) -> str:
    """Return an SVG document with the panels below one another."""
    canvas = _Canvas()
    for panel in panels:
        canvas.add_panel(panel)
    canvas.add_text("Longer is better. A bar shows the median, and its line the range of the rounds.", color=NOTE_COLOR)
    return canvas.document(title="; ".join(panel.title for panel in panels))


def summarize(panel: Panel) -> Iterator[str]:
    """Yield a line for each bar, and for each ratio of Orderwright's rate to another system's."""
    for heading, bars in panel.groups.items():
        yield f"\n{panel.title}; {heading}"
        for bar in bars:
            yield f"  {bar.label:56}{median_and_range(bar.rounds)}"
        for ours, peer in product(bars, bars):
            if ours.is_ours and not peer.is_ours:
                name = f"{ours.label} / {peer.label}"
                yield f"  {name:56}{median_and_range(ratios(ours.rounds, peer.rounds))}"


def _throughput(results: SavedResults) -> Panel:
    groups = {}
    for case, heading in THROUGHPUT_CASES.items():
        groups[heading] = [
            Bar(peer_tables.LABELS[name], [run["orders_per_s"] for run in rounds])
            for name, rounds in results.cases[case].items()
        ]
    note = "Orderwright, PGQueuer {pgqueuer}, Celery {celery} and DBOS {dbos} call the same simulated services."
    return Panel(title="Throughput in orders per second", note=note.format_map(results.versions), groups=groups)


def _fleet(results: SavedResults) -> Panel:
    groups = {}
    for case, workers in FLEET_CASES.items():
        systems = results.cases[case]
        orders = systems["celery"][0]["orders"]
        groups[f"{workers}, {orders:.0f} orders at once"] = [
            Bar(label, [run["orders"] / run["seconds"] for run in systems[name]])
            for name, label in FLEET_SYSTEMS.items()
        ]
    note = "A call takes 3 s, and a worker makes 16 at a time. Only Orderwright also runs the order workflow."
    return Panel(title="Slow calls per second with several workers", note=note, groups=groups)


def _replay() -> Panel:
    groups = {}
    for file, peer in REPLAY_PEERS.items():
        results = load_results(RESULTS / file)
        systems = results.cases["custom"]
        events = systems[peer][0]["events"]
        groups[f"{events:,.0f} events"] = [
            Bar(REPLAY_SYSTEMS[name], [run["events"] / run["cpu_s"] / 1000 for run in systems[name]])
            for name in ("per_order", peer)
        ]
    note = "Orderwright and eventsourcing {eventsourcing} build the same table. CPU time includes PostgreSQL."
    return Panel(
        title="Replay in thousands of events per CPU second",
        note=note.format_map(results.versions),
        groups=groups,
    )


def _ticks(highest: float) -> list[float]:
    """Return evenly spaced round numbers from zero to at least `highest`."""
    magnitude = 10.0 ** math.floor(math.log10(highest / MAX_INTERVALS))
    step = next(factor * magnitude for factor in (1, 2, 5, 10) if factor * magnitude * MAX_INTERVALS >= highest)
    return [number * step for number in range(math.ceil(highest / step) + 1)]


class _Canvas:
    """Collects SVG elements row by row. `_y` is the middle of the current row."""

    def __init__(self) -> None:
        self._elements: list[str] = []
        self._y = MARGIN + ROW_HEIGHT // 2

    def add_panel(self, panel: Panel) -> None:
        ticks = _ticks(max(max(bar.rounds) for bars in panel.groups.values() for bar in bars))
        scale = AXIS_WIDTH / ticks[-1]
        self.add_text(panel.title, style="font-size:17px;font-weight:600")
        self._y += ROW_HEIGHT
        self.add_text(panel.note, color=NOTE_COLOR)
        for heading, bars in panel.groups.items():
            self._y += ROW_HEIGHT + 8
            self.add_text(heading, style="font-weight:600")
            rounds = f"median (range), n = {len(bars[0].rounds)}"
            self.add_text(rounds, x=WIDTH - MARGIN, color=NOTE_COLOR, style="text-anchor:end")
            for tick in ticks:
                top = f"{AXIS_X + tick * scale:.1f} {self._y + ROW_HEIGHT // 2}"
                self._elements.append(f'<path d="M{top}v{len(bars) * ROW_HEIGHT}" stroke="{GRID_COLOR}"/>')
            for bar in bars:
                self._y += ROW_HEIGHT
                self._add_bar(bar, scale)
        self._y += ROW_HEIGHT
        for tick in ticks:
            self.add_text(f"{tick:g}", x=AXIS_X + tick * scale, color=NOTE_COLOR, style="text-anchor:middle")
        self._y += ROW_HEIGHT + 16

    def add_text(self, text: str, *, x: float = MARGIN, color: str = TEXT_COLOR, style: str = "") -> None:
        self._elements.append(f'<text x="{x:.1f}" y="{self._y + 4}" style="fill:{color};{style}">{escape(text)}</text>')

    def document(self, *, title: str) -> str:
        height = self._y + ROW_HEIGHT // 2 + MARGIN
        size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
        font = 'font-family="Helvetica, Arial, sans-serif" font-size="13"'
        lines = [
            f'<svg xmlns="http://www.w3.org/2000/svg" role="img" {size} {font}>',
            f"<title>{escape(title)}</title>",
            f'<rect width="100%" height="100%" rx="8" fill="white" stroke="{GRID_COLOR}"/>',
            *self._elements,
            "</svg>\n",
        ]
        return "\n".join(lines)

    def _add_bar(self, bar: Bar, scale: float) -> None:
        color = OUR_COLOR if bar.is_ours else PEER_COLOR
        width = median(bar.rounds) * scale
        left = AXIS_X + min(bar.rounds) * scale
        right = AXIS_X + max(bar.rounds) * scale
        error_bar = f"M{left:.1f} {self._y - 4}v8m0 -4H{right:.1f}m0 -4v8"
        self.add_text(bar.label)
        self._elements.append(f'<rect x="{AXIS_X}" y="{self._y - 8}" width="{width:.1f}" height="16" fill="{color}"/>')
        self._elements.append(f'<path d="{error_bar}" stroke="{TEXT_COLOR}"/>')
        self.add_text(median_and_range(bar.rounds), x=WIDTH - MARGIN, style="text-anchor:end")


def main() -> None:
    argparse.ArgumentParser(
        prog="python -m benchmarks.chart", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    ).parse_args()
    panels = load_panels()
    PICTURE.write_text(draw(panels), encoding="utf-8")
    for file, updated_pages in TABLES.items():
        for path, text in updated_pages(load_results(RESULTS / file)).items():
            path.write_text(text, encoding="utf-8")
    for panel in panels:
        print(*summarize(panel), sep="\n")


if __name__ == "__main__":
    main()
