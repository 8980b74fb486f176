"""Run many simulation seeds in parallel, with progress output and a summary.

Each process runs one chunk of seeds at a time. A failing seed is reported immediately, with the command to reproduce
it.
"""

import gc
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass, field

from tests.faults.simulation.run import Outcome, simulate
from tests.faults.simulation.scenario import Scenario, scenario_for
from tests.faults.simulation.step_scenarios import scenario_with_steps
from tests.faults.simulation.trace import print_line

_OPTIONS = {scenario_for: " --no-custom-steps", scenario_with_steps: " --custom-steps"}
CHUNK_SIZE = 20
MAX_REPORTED = 20
ScenarioFactory = Callable[[int], Scenario]


@dataclass(slots=True)
class Summary:
    """Totals over many simulation runs."""

    seeds: int = 0
    steps: int = 0
    events: int = 0
    days: float = 0.0
    faults: Counter[str] = field(default_factory=Counter)
    failures: list[Outcome] = field(default_factory=list)

    def add(self, outcome: Outcome) -> None:
        self.seeds += 1
        self.steps += outcome.steps
        self.events += outcome.events
        self.days += outcome.days
        self.faults.update(outcome.faults)
        if outcome.findings:
            self.failures.append(outcome)

    def text(self, seconds: float) -> str:
        faults = "\n".join(f"  {count:>12,}  {kind}" for kind, count in self.faults.most_common())
        return (
            f"{faults}\n{self.seeds:,} seeds in {seconds:,.0f} s ({self.seeds / max(seconds, 0.001):,.0f} per second): "
            f"{self.steps:,} steps, {self.events:,} events, {self.days:,.0f} simulated days, "
            f"{self.faults.total():,} faults; {self.seeds - len(self.failures):,} passed, {len(self.failures):,} failed"
        )


def run_chunk(first: int, count: int, factory: ScenarioFactory = scenario_for) -> list[Outcome]:
    """Run consecutive seeds. Traces are omitted from the outcomes because a run can be reproduced."""
    gc.disable()  # a run leaves only a few megabytes of garbage, so collecting once per chunk is faster
    try:
        return [_without_trace(simulate(factory(seed))) for seed in range(first, first + count)]
    finally:
        gc.enable()
        gc.collect()


def _without_trace(outcome: Outcome) -> Outcome:
    return Outcome(
        seed=outcome.seed,
        findings=outcome.findings,
        fingerprint=outcome.fingerprint,
        steps=outcome.steps,
        events=outcome.events,
        days=outcome.days,
        faults=outcome.faults,
    )


def run_seeds(first: int, count: int, *, jobs: int = 0, factory: ScenarioFactory = scenario_for) -> int:
    """Run the seeds and print a summary. Return 1 if any failed, otherwise 0."""
    summary, started = Summary(), time.monotonic()
    for outcomes in _chunks(first, count, jobs or os.cpu_count() or 1, factory):
        for outcome in outcomes:
            summary.add(outcome)
            if outcome.findings and len(summary.failures) <= MAX_REPORTED:
                _report_failure(outcome, _OPTIONS.get(factory, ""))
        _progress(summary, count, time.monotonic() - started)
    sys.stderr.write("\n")
    print_line(summary.text(time.monotonic() - started))
    return 1 if summary.failures else 0


def _chunks(first: int, count: int, jobs: int, factory: ScenarioFactory) -> Iterator[list[Outcome]]:
    starts = range(first, first + count, CHUNK_SIZE)
    with ProcessPoolExecutor(max_workers=jobs) as pool:
        running = [pool.submit(run_chunk, start, min(CHUNK_SIZE, first + count - start), factory) for start in starts]
        for done in as_completed(running):
            yield done.result()


def _report_failure(outcome: Outcome, options: str) -> None:
    subject, description = outcome.findings[0]
    command = f"python -m tests.faults.simulation{options} --seed {outcome.seed} --trace"
    print_line(f"\nseed {outcome.seed}: {subject}: {description}\n  {command}")


def _progress(summary: Summary, count: int, seconds: float) -> None:
    rate = summary.seeds / max(seconds, 0.001)
    sys.stderr.write(f"\r{summary.seeds:,} of {count:,} seeds, {rate:,.0f} per second, {len(summary.failures)} failed ")
    sys.stderr.flush()
