"""Search for sequences of payment actions that violate an invariant, or print the trace of one sequence."""

import argparse
import logging
import sys

import structlog

from tests.kit.payments.histories import generate, shrink, violation
from tests.kit.payments.scenario import run

MAX_SHRUNK = 20
"""Reducing a history takes seconds, so the search prints later failures in full."""

parser = argparse.ArgumentParser(prog="python -m tests.features.payments", description=__doc__)
parser.add_argument("history", nargs="?", help="print this history's actions, requests and events")
parser.add_argument("--seed", type=int, default=0, help="the first seed")
parser.add_argument("--count", type=int, default=1000, help="the number of seeds")
parser.add_argument("--edits", action="store_true", help="add order edits to the histories")
parser.add_argument("--clerk", action="store_true", help="add a clerk who follows the needs-attention list")
arguments = parser.parse_args()
structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))

if arguments.history:
    run(arguments.history, print)
else:
    failed = 0
    for seed in range(arguments.seed, arguments.seed + arguments.count):
        if violation(history := generate(seed, edits=arguments.edits, clerk=arguments.clerk)):
            failed += 1
            if failed <= MAX_SHRUNK:
                history = shrink(history)
            print(f"seed {seed}: {violation(history)}\n    {history}")
            sys.stdout.flush()
    print(f"{arguments.count - failed} seeds passed, {failed} failed")
    sys.exit(1 if failed else 0)
