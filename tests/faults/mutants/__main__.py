"""Command line of the mutation tests. Prints the invariants that detect each bug, and exits with 0 if all are caught.

    python -m tests.faults.mutants [NAME ...] [--quick] [--clean-only] [--run SCENARIO ...] [--jobs N] [--keep DIRECTORY]

A failed scenario is retried once on its own, because its waits may time out on a busy machine. `--run everything --keep
DIRECTORY` records a golden history in DIRECTORY/clean-everything/evidence.jsonl.
"""

import argparse
import sys
import time
from pathlib import Path

from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.patch import Mutant
from tests.faults.mutants.runner import ON_RABBITMQ, Outcome, Runner, open_runner

SLOW = {*ON_RABBITMQ, "outage"}


def main(arguments: list[str] | None = None) -> int:
    options = _parser().parse_args(arguments)
    chosen = [mutant for mutant in MUTANTS if not options.names or mutant.name in options.names]
    selected = [] if options.run else [mutant for mutant in chosen if not (options.quick and mutant.scenario in SLOW)]
    scenarios = dict.fromkeys(options.run or [mutant.scenario for mutant in selected])
    started = time.monotonic()
    with open_runner(options.keep, rabbitmq=bool(ON_RABBITMQ & scenarios.keys())) as runner:
        outcomes = _run_with_retry(runner, selected, list(scenarios), options)
    _print(f"{time.monotonic() - started:.0f} s in all")
    return _summarize(outcomes)


def _run_with_retry(
    runner: Runner, mutants: list[Mutant], scenarios: list[str], options: argparse.Namespace
) -> list[Outcome]:
    clean: list[tuple[str, Mutant | None]] = [(scenario, None) for scenario in scenarios]
    mutated: list[tuple[str, Mutant | None]] = [(mutant.scenario, mutant) for mutant in mutants]
    jobs = clean if options.clean_only else [*clean, *mutated]
    outcomes = runner.run_all(jobs, lambda outcome: _print(_format_outcome(outcome)), concurrency=options.concurrency)
    failed = [(outcome.scenario, outcome.mutant) for outcome in outcomes if not outcome.passed]
    if not failed:
        return outcomes
    _print(f"retrying sequentially: {len(failed)}")
    return [
        *(outcome for outcome in outcomes if outcome.passed),
        *runner.run_all(failed, lambda outcome: _print(_format_outcome(outcome)), concurrency=1),
    ]


def _format_outcome(outcome: Outcome) -> str:
    name = outcome.mutant.name if outcome.mutant else "clean"
    bug = outcome.mutant.bug if outcome.mutant else "no injected bug"
    missed = {True: "not caught" if outcome.mutant else "valid", None: "not judged"}
    found = (
        outcome.failure or ", ".join(outcome.caught_by) or missed[outcome.verdict.valid if outcome.verdict else None]
    )
    mark = "ok  " if outcome.passed else "FAIL"
    line = f"{mark:6}{name:7}{outcome.scenario:22}{outcome.seconds:5.1f} s  {bug:58.58}  {found}"
    return "\n".join([line, *(f"          {finding}" for finding in outcome.unexpected())])


def _summarize(outcomes: list[Outcome]) -> int:
    mutated = [outcome for outcome in outcomes if outcome.mutant]
    clean = [outcome for outcome in outcomes if not outcome.mutant]
    valid = {outcome.scenario for outcome in clean if outcome.passed}
    caught = [outcome for outcome in mutated if outcome.passed and outcome.scenario in valid]
    _print(f"{len(caught)} of {len(mutated)} bugs caught, {len(valid)} of {len(clean)} clean runs valid")
    return 0 if len(caught) == len(mutated) and len(valid) == len(clean) else 1


def _print(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="mutants", description="Inject bugs and verify that the checker finds them.")
    parser.add_argument("names", nargs="*", help="mutants to run, such as M2 (default: all)")
    parser.add_argument("--quick", action="store_true", help="skip scenarios that need RabbitMQ or a long outage")
    parser.add_argument("--clean-only", action="store_true", help="run the scenarios without injecting bugs")
    parser.add_argument("--run", nargs="*", help="run only these scenarios, without injecting bugs")
    parser.add_argument(
        "--jobs", "--at-once", dest="concurrency", type=int, default=4, help="scenarios to run in parallel (default: 4)"
    )
    parser.add_argument("--keep", type=Path, help="directory in which to keep logs, histories, ledgers and verdicts")
    return parser


if __name__ == "__main__":
    sys.exit(main())
