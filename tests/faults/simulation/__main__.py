"""Run the deterministic simulation for one seed, or for many seeds in parallel.

--seed 123            print the result, and the end of the trace on failure
--seed 123 --trace    print every step
--seed 123 --minimize find the smallest scenario that still fails
--seeds 10000         run this many seeds, starting at --first (default: 1), and print a summary
--custom-steps        add random custom steps and address changes to each scenario, not only to every third
--no-custom-steps     add them to none
"""

import argparse
import sys
from collections.abc import Sequence

from tests.faults.simulation.minimize import describe, minimize
from tests.faults.simulation.parallel import run_seeds
from tests.faults.simulation.run import Outcome, simulate
from tests.faults.simulation.scenario import scenario_for
from tests.faults.simulation.step_scenarios import mixed_scenario, scenario_with_steps
from tests.faults.simulation.trace import print_line

TRACE_TAIL_LINES = 60


def run(arguments: Sequence[str] | None = None) -> int:
    """Run the command line. Return 0 if no invariant was violated."""
    parser = argparse.ArgumentParser(prog="python -m tests.faults.simulation", description=__doc__.partition("\n")[0])
    parser.add_argument("--seed", type=int)
    parser.add_argument("--trace", action="store_true")
    parser.add_argument("--minimize", action="store_true")
    parser.add_argument("--seeds", type=int, default=1000)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=0)
    parser.add_argument("--custom-steps", action=argparse.BooleanOptionalAction)
    options = parser.parse_args(arguments)
    factory = {True: scenario_with_steps, False: scenario_for, None: mixed_scenario}[options.custom_steps]
    if options.seed is None:
        return run_seeds(options.first, options.seeds, jobs=options.jobs, factory=factory)
    scenario = factory(options.seed)
    if options.minimize:
        scenario = minimize(scenario)
        print_line(describe(scenario))
    outcome = simulate(scenario, print_line if options.trace else None)
    if outcome.findings and not options.trace:
        print_line("\n".join(outcome.lines[-TRACE_TAIL_LINES:]))
    return _report(outcome)


def _report(outcome: Outcome) -> int:
    size = f"{outcome.steps} steps, {outcome.events} events, {outcome.days:.1f} days"
    print_line(f"seed {outcome.seed}: {size}, fingerprint {outcome.fingerprint}")
    for subject, description in outcome.findings:
        print_line(f"  {subject}: {description}")
    return 1 if outcome.findings else 0


if __name__ == "__main__":
    sys.exit(run())
