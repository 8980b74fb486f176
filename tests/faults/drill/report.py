"""Format the drill's results for the terminal and as Markdown."""

import sys
from collections.abc import Sequence

from tests.faults.drill.drill import FaultResult

PROBES = ("orders", "commits", "publishes", "puts", "read models")
HEADER = (
    f"{'fault':11}{'target':36}{'held':>7}{'resumed':>9}"
    + "".join(f"{name:>13}" for name in PROBES)
    + f"{'recovery':>13}  (longest time without progress, in seconds)"
)


def title(result: FaultResult) -> str:
    cluster_role = f" ({result.cluster_role})" if result.cluster_role else ""
    return f"{result.engine} {result.target}{cluster_role}".strip().removeprefix("roles ")


def gap(result: FaultResult, name: str) -> str:
    """Format a probe's longest gap, or "-" if the probe was not running."""
    return f"{result.gaps_s[name]:.1f}" if name in result.gaps_s else "-"


def line(result: FaultResult) -> str:
    gaps = "".join(f"{gap(result, name):>13}" for name in PROBES)
    return f"{result.kind:11}{title(result):36}{result.held_s:>7.1f}{result.resumed_s:>9.1f}{gaps}{result.recovery_s:>13.1f}"


def activity(result: FaultResult) -> str:
    """Format the number of events and orders processed during the fault."""
    events, placed, closed = result.activity
    return f"{result.kind:11}{title(result):36}{events:>9,} events {placed:>6} orders accepted {closed:>6} closed"


def print_line(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def markdown(results: Sequence[FaultResult]) -> str:
    """Format a table with one row per fault."""
    lines = [
        "| fault | target | lasted | resumed | " + " | ".join(PROBES) + " | recovery | during the fault |",
        "|---|---|--:|--:|" + "--:|" * (len(PROBES) + 1) + "---|",
    ]
    for result in results:
        gaps = " | ".join(gap(result, name) for name in PROBES)
        events, placed, closed = result.activity
        during = f"{events:,} events, {placed} accepted, {closed} closed"
        lines.append(
            f"| {result.kind} | {title(result)} | {result.held_s:.1f} | {result.resumed_s:.1f} "
            f"| {gaps} | {result.recovery_s:.1f} | {during} |"
        )
    return "\n".join(lines) + "\n"
