"""Show the demo's progress as a live chart. If the output is not a terminal, print a line every few seconds instead."""

import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from rich.console import RenderableType

REPORT_INTERVAL_S = 5.0
BAR_WIDTH = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgressSnapshot:
    """The demo's progress at one point in time. `captured` is in US cents."""

    seconds: float
    orders: int
    ended: int
    stages: Mapping[str, int] = field(default_factory=dict)
    captured: int = 0
    processes: int = 0

    def line(self) -> str:
        """Format the snapshot as one line."""
        waiting = "".join(f", {self.stages[name]} {name}" for name in ("held", "backordered") if self.stages.get(name))
        return f"{f'{self.seconds:.0f} s':13}{self.ended}/{self.orders} orders finished{waiting}"


class Display:
    """Writes the demo's messages and progress lines to standard error."""

    _next_report_at = 0.0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        sys.stderr.flush()

    def echo(self, message: str) -> None:
        sys.stderr.write(f"{message}\n")

    def update(self, snapshot: ProgressSnapshot) -> None:
        """Print the snapshot, at most once per `REPORT_INTERVAL_S`."""
        if time.monotonic() >= self._next_report_at:
            self._next_report_at = time.monotonic() + REPORT_INTERVAL_S
            self.echo(snapshot.line())


class LiveDisplay(Display):
    """Redraws a progress chart in place, with messages above it."""

    def __init__(self) -> None:
        from rich.console import Console
        from rich.live import Live

        self._console = Console(stderr=True, highlight=False, markup=False)
        self._live = Live(console=self._console, refresh_per_second=5, transient=True)

    def __enter__(self) -> Self:
        self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._live.stop()

    def echo(self, message: str) -> None:
        self._console.print(message)

    def update(self, snapshot: ProgressSnapshot) -> None:
        self._live.update(_render(snapshot))


def _render(snapshot: ProgressSnapshot) -> "RenderableType":
    from rich.progress_bar import ProgressBar
    from rich.table import Table

    table = Table.grid(padding=(0, 2))
    table.add_column(justify="right", style="bold")
    table.add_column(justify="right")
    table.add_column()
    for stage, count in snapshot.stages.items():
        table.add_row(
            stage.replace("_", " "), str(count), ProgressBar(total=snapshot.orders, completed=count, width=BAR_WIDTH)
        )
    rate = snapshot.ended / max(snapshot.seconds, 0.001)
    table.add_row("", "", "")
    table.add_row("finished", f"{snapshot.ended}/{snapshot.orders}", f"{rate:.0f} orders/s, {snapshot.seconds:.0f} s")
    if snapshot.captured:
        table.add_row("captured", "USD", f"{snapshot.captured / 100:,.2f}")
    table.add_row("processes", str(snapshot.processes), "")
    return table
