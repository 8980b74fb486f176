"""Measure replays and the movements report on the history of `benchmarks.replay.history`.

The parts are:

- custom: a projection with one row per order, with and without `batch.get`, and a bare read of the same events.
- loop: that projection, and a hand-written bulk loop over the `eventsourcing` library.
- runner: that projection, and the library's own runner.
- money: the manual's `DailyRevenue`, which handles `MoneyMoved`, and the same sums from stored events.
- built-in: the four built-in read models.
- movements: the rows that `report movements` receives, and the rows and index entries that PostgreSQL scans for it.
- growth: the built-in read models with a tenth of the orders, and with orders that never ship. It runs only on request.

The benchmark verifies that all tables with one row per order are identical. With `--compare`, another commit runs the
parts `built-in` and `movements` in its own database.

The cases alternate, and each run has a new process. Times exclude that process's imports. CPU time includes PostgreSQL.
CPU time and memory include a large replay's child process. Statements are those of the main process's cursors, without
BEGIN and COMMIT. A figure is the median of the rounds, and a ratio is the median of the ratios within each round.
"""

import argparse
import signal
import sys
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from benchmarks.machine import describe
from benchmarks.replay.installation import Figures, Installation, installation
from benchmarks.saved_results import Rounds, save_results

DEFAULT_PARTS = ("custom", "loop", "runner", "money", "built-in", "movements")
CUSTOM_CASES = {
    "loop": ("bulk_loop", "per_order"),
    "custom": ("per_order", "per_order_with_get", "bare_read"),
    "runner": ("per_order", "runner"),
}
LABELS = {
    "bare_read": "bare read and decoding",
    "per_order": "table per order",
    "per_order_with_get": "table per order with get",
    "bulk_loop": "eventsourcing bulk loop",
    "runner": "eventsourcing runner",
}
# Each comparison has a case, its baseline, and the aim for the ratio of their CPU times.
COMPARISONS = (
    ("per_order", "bare_read", None),
    ("per_order", "runner", None),
    ("per_order", "bulk_loop", None),
    ("per_order_with_get", "per_order", 1.25),
)
BUILT_IN_CPU_AIM = 0.9
BUILT_IN_MEMORY_AIM = 1.1
MOVEMENTS_AIM = 1.25
MONEY_AIM = 1.5


def compare_custom(ours: Installation, *, parts: Collection[str], orders: int, rounds: int) -> dict[str, Rounds]:
    """Print a table of the custom projections, and return the rounds of each."""
    runs = {case: list[Figures]() for part, cases in CUSTOM_CASES.items() if part in parts for case in cases}
    events = ours.count_events(handled_only=True)
    _print_header(f"{events:,} handled events")
    if "loop" in parts or "runner" in parts:
        ours.measure("copy_log")
    for _ in range(rounds):
        for case, results in runs.items():
            results.append(ours.measure(case))
        ours.require_identical([case for case in runs if case != "bare_read"], orders=orders)
    for case, results in runs.items():
        _print_row(LABELS[case], results)
    for case, baseline, aim in COMPARISONS:
        if case in runs and baseline in runs:
            ratios = [ratio.cpu_s for ratio in map(_ratios, runs[case], runs[baseline])]
            _print_ratio(f"CPU time, {LABELS[case]} / {LABELS[baseline]}", ratios, aim=aim)
    if "loop" in parts:
        speeds = [ratio.elapsed_s for ratio in map(_ratios, runs["bulk_loop"], runs["per_order"])]
        _print_ratio(f"elapsed time, {LABELS['bulk_loop']} / {LABELS['per_order']}", speeds)
    return {case: [{"events": events, **run._asdict()} for run in results] for case, results in runs.items()}


def compare_built_in(ours: Installation, *, other: Installation | None, rounds: int) -> None:
    _print_header(f"{ours.count_events():,} events")
    runs: list[Figures] = []
    baselines: list[Figures] = []
    for _ in range(rounds):
        runs.append(ours.measure("built_in"))
        if other:
            baselines.append(other.measure("built_in"))
    _print_row("built-in models", runs)
    if not other:
        print("Pass --compare COMMIT to measure the aims for the built-in models.")
        return
    _print_row("  other commit", baselines)
    ratios = list(map(_ratios, runs, baselines))
    _print_ratio("CPU time, built-in / other commit", [ratio.cpu_s for ratio in ratios], aim=BUILT_IN_CPU_AIM)
    _print_ratio("peak memory, built-in / other commit", [ratio.peak_mb for ratio in ratios], aim=BUILT_IN_MEMORY_AIM)


def compare_money(ours: Installation, *, rounds: int) -> None:
    _print_header("revenue per day")
    pairs = [(ours.measure("daily_revenue"), ours.measure("revenue_by_stored_events")) for _ in range(rounds)]
    for label, runs in zip(("MoneyMoved", "stored events"), zip(*pairs, strict=True), strict=True):
        _print_row(label, runs)
    ratios = [_ratios(*pair) for pair in pairs]
    _print_ratio("elapsed time, MoneyMoved / stored events", [ratio.elapsed_s for ratio in ratios], aim=MONEY_AIM)
    _print_ratio("CPU time, MoneyMoved / stored events", [ratio.cpu_s for ratio in ratios])


def compare_movements(ours: Installation, *, other: Installation | None) -> None:
    print()
    returned, scanned = (rows / ours.count_events() for rows in ours.movements_rows_read())
    _print_ratio("rows that the movements report reads / events in the log", [returned], aim=MOVEMENTS_AIM)
    _print_ratio("  entries that PostgreSQL scans for them", [scanned])
    if other:
        returned, scanned = (rows / other.count_events() for rows in other.movements_rows_read())
        _print_ratio("  other commit: rows", [returned])
        _print_ratio("  other commit: entries", [scanned])


def compare_sizes(orders: int) -> None:
    _print_header("built-in models, one round")
    for stay_open in (False, True):
        runs = []
        for size in (orders, orders // 10):
            with installation(size, stay_open=stay_open) as sized:
                runs.append(sized.measure("built_in"))
            _print_row(f"{size:,} {'open ' if stay_open else ''}orders", runs[-1:])
        _print_row("  ten times the orders", [_ratios(*runs)])


def _ratios(figures: Figures, baseline: Figures) -> Figures:
    return Figures(*(value / base if base else float("nan") for value, base in zip(figures, baseline, strict=True)))


def _print_header(title: str) -> None:
    print(f"\n{title:28}" + "".join(f"{name:>12}" for name in Figures._fields), flush=True)


def _print_row(label: str, runs: Sequence[Figures]) -> None:
    print(f"{label:28}" + "".join(f"{median(values):12.2f}" for values in zip(*runs, strict=True)), flush=True)


def _print_ratio(label: str, ratios: Sequence[float], *, aim: float | None = None) -> None:
    line = f"{label:58}{median(ratios):6.2f}"
    if len(ratios) > 1:
        line += f" ({min(ratios):.2f} to {max(ratios):.2f})"
    if aim:
        line += f"  aim: at most {aim}  {'ok' if median(ratios) <= aim else 'TOO HIGH'}"
    print(line, flush=True)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.replay", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--orders", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--parts", nargs="+", choices=[*DEFAULT_PARTS, "growth"], default=DEFAULT_PARTS)
    parser.add_argument("--compare", metavar="COMMIT", help="the commit to compare with; the aims refer to b423f0e2")
    parser.add_argument("--save", type=Path, metavar="FILE", help="save the rounds of the custom projections as JSON")
    options = parser.parse_args()
    parts = set(options.parts)
    if options.save and not parts & CUSTOM_CASES.keys():
        parser.error(f"--save needs one of the parts {', '.join(CUSTOM_CASES)}")
    with ExitStack() as stack:
        ours = stack.enter_context(installation(options.orders))
        machine = describe(ours.dsn)
        print(*machine, sep="\n")
        other = None
        if options.compare and parts & {"built-in", "movements"}:
            other = stack.enter_context(installation(options.orders, commit=options.compare))
        if "built-in" in parts:
            compare_built_in(ours, other=other, rounds=options.rounds)
        if "money" in parts:
            compare_money(ours, rounds=options.rounds)
        if "movements" in parts:
            compare_movements(ours, other=other)
        if parts & CUSTOM_CASES.keys():
            measured = compare_custom(ours, parts=parts, orders=options.orders, rounds=options.rounds)
            if options.save:
                save_results(options.save, machine=machine, cases={"custom": measured})
    if "growth" in parts:
        compare_sizes(options.orders)


if __name__ == "__main__":
    main()
