"""Show a progress bar. If the output is not a terminal, print a progress line every few seconds instead."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta

ProgressCallback = Callable[[int, int], None]

REPORT_INTERVAL_S = 5.0


@contextmanager
def progress(label: str) -> Iterator[ProgressCallback]:
    """Yield a callback that takes the completed and total counts."""
    if not sys.stderr.isatty():
        yield _line_reporter(label)
        return
    from rich.console import Console
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

    columns = (TextColumn(label), BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task(label, total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total)


def _line_reporter(label: str) -> ProgressCallback:
    next_at = time.monotonic() + REPORT_INTERVAL_S
    first: tuple[float, int] | None = None  # resumed work does not start at zero

    def show(done: int, total: int) -> None:
        nonlocal next_at, first
        now = time.monotonic()
        started_at, started_from = first = first or (now, done)
        if now >= next_at:
            next_at, eta = now + REPORT_INTERVAL_S, ""
            if started_from < done < total:
                eta = f", ETA {timedelta(seconds=round((total - done) * (now - started_at) / (done - started_from)))}"
            sys.stderr.write(f"{label}: {done} of {total}{eta}\n")

    return show
